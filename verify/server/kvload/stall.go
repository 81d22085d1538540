package kvload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

var _ serversim.Stallable = (*workload)(nil)

// Reads implements serversim.Stallable.
func (*workload) Reads(c *serversim.Cluster) serversim.Reads {
	key := firstRegister(c)
	return serversim.Reads{Stream: "/v1/watch?key=" + key, Path: "/v1/kv/" + key, Redis: "GET " + key}
}

func firstRegister(c *serversim.Cluster) string { return c.Name + registers + "0" }

// Writers implements serversim.Stallable.
func (l *workload) Writers(p *serversim.Process) []serversim.Writer {
	key := firstRegister(p.Cluster)
	u := l.newUser(l.historyOf(p.Cluster), fmt.Sprint("a healthy client of ", p))
	u.Patient = true

	overHTTP := func(ctx context.Context, bytes int) (uint64, error) {
		w := u.newPaddedWrite(bytes, key)
		r, err := u.Send(ctx, p.Slot, http.MethodPut, "/v1/kv/"+key, w.value)
		if err != nil {
			u.finish(w, refused, serversim.Unanswered)
			return 0, err
		}

		outcome, answer := caller.OfHTTP(r, nil)
		w.overQuota = fieldsOf(r).Code == quotaCode
		w.index, _ = strconv.ParseUint(r.Header.Get("Index"), 10, 64) // an error has none
		u.finish(w, outcome, answer)
		return w.index, w.failure()
	}

	overRedis := func(ctx context.Context, bytes int) (uint64, error) {
		w := u.newPaddedWrite(bytes, key)
		send := u.CallAt
		if u.Random.IntN(2) == 0 {
			send = u.PipelineAt
		}
		reply := send(ctx, p.Slot, "SET", key, w.value)
		if reply == respclient.Lost {
			u.finish(w, refused, serversim.Unanswered)
		} else {
			u.redisFinish(w, reply)
		}
		return 0, w.failure()
	}
	return []serversim.Writer{overHTTP, overRedis}
}

// failure returns nil if the write has been served.
func (w *write) failure() error {
	if w.outcome == acknowledged || w.overQuota {
		return nil
	}
	return errors.New(w.String())
}
