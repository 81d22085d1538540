package kvload

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

var _ serversim.Stallable = (*workload)(nil)

// Reads implements serversim.Stallable.
func (*workload) Reads(*serversim.Cluster) serversim.Reads {
	return serversim.Reads{Stream: "/v1/watch?key=" + firstKey, Path: "/v1/kv/" + firstKey, Redis: "GET " + firstKey}
}

// Writers implements serversim.Stallable.
func (l *workload) Writers(p *serversim.Process) []serversim.Writer {
	u := l.newPatientUser(p, fmt.Sprint("a healthy client of ", p))
	overHTTP := func(ctx context.Context, bytes int) (uint64, error) {
		c, r := u.putFirstKey(ctx, bytes)
		if r == nil {
			c.forbid(serversim.Unanswered)
			return 0, c.failure()
		}
		index, _ := strconv.ParseUint(r.Header.Get("Index"), 10, 64) // an error has none
		return index, c.failure()
	}

	overRedis := func(ctx context.Context, bytes int) (uint64, error) {
		command := newRedisCommand("SET", firstKey, u.padded(bytes))
		c := &connection{user: u, slot: p.Slot}
		r := c.beginRedis(command, nil)
		reply := pick(u.Random, u.CallAt, u.PipelineAt)(ctx, p.Slot, command.words...)
		if reply == respclient.Lost {
			r.finish(refused, serversim.Unanswered)
		} else {
			c.finishRedis(r, command, &respclient.Reply{Raw: reply, Text: reply[1:]})
		}
		return 0, r.failure()
	}
	return []serversim.Writer{overHTTP, overRedis}
}

// newPatientUser returns a client of one process, which never asks that to give up early.
func (l *workload) newPatientUser(p *serversim.Process, name string) *user {
	u := l.newUser(l.historyOf(p.Cluster), nil, name)
	u.Patient = true
	u.slot = p.Slot
	return u
}

// putFirstKey writes a unique value of at least a length over HTTP. The response is nil if there is none.
func (u *user) putFirstKey(ctx context.Context, bytes int) (*commandCall, *caller.Response) {
	value := u.padded(bytes)
	c := u.beginCommand("", kv.Command{Op: kv.OpPut, Key: []byte(firstKey), Value: []byte(value)})
	_, r := u.exchange(ctx, c, httpRequest{method: http.MethodPut, path: "/v1/kv/" + firstKey, body: value})
	return c, r
}
