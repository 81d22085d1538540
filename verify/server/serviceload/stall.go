package serviceload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
)

var _ serversim.Stallable = (*workload)(nil)

// Reads implements serversim.Stallable.
func (*workload) Reads(*serversim.Cluster) serversim.Reads {
	return serversim.Reads{Stream: "/v1/streams/changes", Path: "/v1/call/read", Redis: "CALL read"}
}

// Writers implements serversim.Stallable.
func (l *workload) Writers(p *serversim.Process) []serversim.Writer {
	u := l.newUser(l.historyOf(p.Cluster), fmt.Sprint("a healthy client of ", p))
	u.Patient = true
	unanswered := answer{outcome: refused, text: serversim.Unanswered}

	overHTTP := func(ctx context.Context, argument string) answer {
		r, err := u.Send(ctx, p.Slot, http.MethodPost, "/v1/call/append", argument)
		if err != nil {
			return unanswered
		}
		return u.result(r, nil)
	}

	overRedis := func(ctx context.Context, argument string) answer {
		send := u.CallAt
		if u.Random.IntN(2) == 0 {
			send = u.PipelineAt
		}
		reply := send(ctx, p.Slot, "CALL", "append", argument)
		if reply == lost {
			return unanswered
		}
		return u.redisResult(reply)
	}
	return []serversim.Writer{u.writer(overHTTP), u.writer(overRedis)}
}

// writer returns a Writer that appends through a protocol.
func (u *user) writer(send func(ctx context.Context, argument string) answer) serversim.Writer {
	return func(ctx context.Context, bytes int) (uint64, error) {
		w := u.newWrite()
		w.order.Note = strings.Repeat("n", bytes)
		u.finish(w, send(ctx, string(u.encode(w.order))))
		if w.outcome != acknowledged {
			return 0, errors.New(w.String())
		}
		return w.receipt.Entry.Index, nil
	}
}
