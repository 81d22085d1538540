package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/web"
)

// writeTime is how long a reader may take for a part of a backup.
const writeTime = time.Minute

// snapshot has this replica save its state now, and cut its log.
func (h *Handler) snapshot(q *web.Request) error {
	ctx, cancel := patient(q)
	defer cancel()
	saved, err := h.service.Snapshot(ctx)
	return respond(h, q, saved, err)
}

// backup answers with the whole state, as kvd restore takes it.
func (h *Handler) backup(q *web.Request) error {
	ctx, cancel := patient(q)
	defer cancel()
	out := &begun{ResponseWriter: q.W}
	index, err := h.service.Server.Backup(ctx, out)
	if err == nil {
		h.service.Logger.Info("a client has made a backup", "index", index, "client", web.Client(q.Request))
	} else if out.is {
		panic(http.ErrAbortHandler) // so that the client does not take it for complete
	}
	return err
}

// patient returns a context for what may take longer than other requests. It ends no sooner if the client goes.
func patient(q *web.Request) (context.Context, context.CancelFunc) {
	_ = http.NewResponseController(q.W).SetWriteDeadline(time.Time{}) // in a test there is none
	return context.WithTimeout(context.WithoutCancel(q.Context()), service.SnapshotTime)
}

// begun knows whether an answer has begun.
type begun struct {
	http.ResponseWriter
	is bool
}

// Write implements io.Writer.
func (b *begun) Write(p []byte) (int, error) {
	if !b.is {
		b.is = true
		b.Header().Set("Content-Type", "application/octet-stream")
	}
	// One who stops reading does not keep the snapshot open forever.
	_ = http.NewResponseController(b.ResponseWriter).SetWriteDeadline(time.Now().Add(writeTime))
	return b.ResponseWriter.Write(p)
}
