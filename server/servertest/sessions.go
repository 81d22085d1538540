package servertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/session/once"
	"github.com/seaworthy-raft/seaworthy/server"
)

// clientSession is what a client keeps for Server.SubmitOnce. No run is long enough for a session to end.
type clientSession struct{ id, serial uint64 }

// submitOnce submits a command in a client's session, and repeats it if the outcome is unknown, or by chance.
func (l *workload) submitOnce(ctx context.Context, c *serversim.Cluster, own *clientSession, r *rand.Rand, input []byte) ([]byte, error) {
	if own.id == 0 {
		_, err := atAnyReplica(c, r, func(s *server.Server) (_ server.Result, err error) {
			own.id, err = s.OpenSession(ctx)
			return server.Result{}, err
		})
		if err != nil {
			own.id = 0
			return nil, errors.New("the command was not submitted, because no session could be opened")
		}
	}

	own.serial++
	submit := func(s *server.Server) (server.Result, error) { return s.SubmitOnce(ctx, own.id, own.serial, input) }
	first, err := atAnyReplica(c, r, submit)
	if !errors.Is(err, server.ErrUnknown) && r.IntN(4) > 0 {
		return first, err
	}

	again, retryErr := atAnyReplica(c, r, submit)
	if err == nil && retryErr == nil && !bytes.Equal(first, again) {
		l.world.Fail(plan.ExactlyOnce, fmt.Sprintf("%q has the reply %q, and its retry %q", input, first, again))
	}

	// A refusal of the retry says nothing about the first call.
	if err == nil || (retryErr != nil && !errors.Is(retryErr, server.ErrUnknown)) {
		return first, err
	}
	return again, retryErr
}

// unwrap replaces the data of an entry by the command that the state machine gets, and reports whether it gets one.
func (l *commandLog) unwrap(e *core.Entry) bool {
	if l.serials == nil {
		return true
	}
	call := once.Parse(e.Data)
	if call.Opens || (call.Session != 0 && call.Serial <= l.serials[call.Session]) {
		return false
	}
	l.serials[call.Session] = call.Serial
	e.Data = call.Command
	return true
}
