package service

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// execute makes one attempt at a call, and measures it. On success, the Reply is the encoded result.
//
// No label holds text from a client or from an error's message, so the number of series is bounded.
func (r *Replica) execute(ctx context.Context, c *machine.Call, level server.Level, share *node.Share) (server.Result, error) {
	began := time.Now()
	result, err := r.attempt(ctx, c, level, share)
	operation, code, reason := c.Name, "ok", ""
	if _, known := r.ops[c.Name]; !known {
		operation = "(unknown)"
	}
	if err != nil && ctx.Err() == context.Canceled {
		code = "canceled"
	} else if err != nil {
		e := node.ErrorOf(err)
		code, reason = e.Code, e.Reason
	}
	r.calls.WithLabelValues(operation, code, reason).Observe(time.Since(began).Seconds())
	return result, err
}
