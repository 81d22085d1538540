package admin

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/server"
)

// backupWriteTimeout is how long a client may take to read one chunk of a backup.
const backupWriteTimeout = time.Minute

// snapshot takes a snapshot and compacts the log.
func (h *Handler) snapshot(q *web.Request) error {
	ctx, cancel := snapshotContext(q)
	defer cancel()
	saved, err := h.node.Snapshot(ctx)
	return respond(q, saved, err)
}

// backup streams a backup, in the format that server.Restore reads.
func (h *Handler) backup(q *web.Request) error {
	ctx, cancel := snapshotContext(q)
	defer cancel()
	out := &backupWriter{ResponseWriter: q.W, server: h.node.Server}
	index, err := h.node.Server.Backup(ctx, out)
	if err == nil {
		_, err = q.W.Write(out.last)
	}
	if err == nil {
		h.node.Logger.Info("a client has made a backup", "index", index, "client", q.RemoteAddr,
			"disputed", q.W.Header().Get(kvapi.WarningHeader) != "")
	} else if out.started {
		panic(http.ErrAbortHandler) // so that the client sees that the backup is incomplete
	}
	return err
}

// snapshotContext returns a context with the long timeout of snapshots. It is not canceled when the client disconnects.
func snapshotContext(q *web.Request) (context.Context, context.CancelFunc) {
	_ = http.NewResponseController(q.W).SetWriteDeadline(time.Time{}) // not supported by test recorders
	return context.WithTimeout(context.WithoutCancel(q.Context()), node.SnapshotTime)
}

// backupWriter records whether the response has started. It announces the backup's length, because HTTP/1.0, which proxies
// speak, has no other way to show that a response was cut short.
type backupWriter struct {
	http.ResponseWriter
	server  *server.Server
	started bool
	left    int64  // of the announced length
	last    []byte // the last byte is held back, because a storage may report corruption only at the end
}

// Write implements io.Writer.
func (b *backupWriter) Write(p []byte) (int, error) {
	if !b.started {
		b.started = true
		b.Header().Set("Content-Type", "application/octet-stream")
		if length, ok := kvapi.BackupLength(p); ok { // the header is written in one piece
			b.left = length
			b.Header().Set("Content-Length", strconv.FormatInt(length, 10))
		}
		if d := b.server.Divergence(); d.InDoubt || len(d.Disputed) > 0 {
			b.Header().Set(kvapi.WarningHeader, kvapi.DisputedBackup)
		}
	}
	// A client that stops reading must not keep the snapshot open forever.
	_ = http.NewResponseController(b.ResponseWriter).SetWriteDeadline(time.Now().Add(backupWriteTimeout))

	b.left -= int64(len(p))
	if b.left == 0 && len(p) > 0 {
		b.last = []byte{p[len(p)-1]}
		n, err := b.ResponseWriter.Write(p[:len(p)-1])
		return n + 1, err
	}
	return b.ResponseWriter.Write(p)
}
