package kvload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

// embedded is a client within a replica's process, which calls the methods of its server.Server.
type embedded struct {
	*user
	process *serversim.Process
}

// anyProcess returns the process of a random member, or nil.
func (u *user) anyProcess() *serversim.Process {
	all := u.history.cluster.Processes()
	if len(all) == 0 {
		return nil
	}
	return all[u.Random.IntN(len(all))]
}

func (u *user) embeddedRequest() {
	p := u.anyProcess()
	if p == nil {
		return
	}
	u.Name = fmt.Sprint("a caller within ", p)
	e := embedded{u, p}
	switch level := server.Level(u.Random.IntN(3)); u.Random.IntN(10) {
	case 0, 1:
		e.write(false)
	case 2, 3:
		e.write(true)
	case 4:
		e.proposeAsync()
	case 5:
		e.proposeBatch()
	case 6:
		e.readAsync(level)
	case 7:
		e.readState()
	default:
		e.read(level, &read{request: u.begin(), key: u.register()})
	}
}

// newCommand returns a write to a register or the counter, with its encoding.
func (e embedded) newCommand() (*write, []byte) {
	c := &kv.Command{Op: kv.OpPut, Key: []byte(e.register()), Quota: e.world.Plan.QuotaBytes}
	if e.Random.IntN(3) == 0 {
		c.Op, c.Key = kv.OpIncrement, []byte(e.counter())
	}
	w := e.newPaddedWrite(0, string(c.Key))
	c.Value, c.Delta = []byte(w.value), int64(w.number)
	if c.Op == kv.OpPut && e.Random.IntN(3) == 0 { // limits are powers of two
		size := 128<<e.Random.IntN(4) + e.Random.IntN(3) - 1
		for padding, tries := 0, 0; tries < 4; tries++ { // the lengths of the lengths change too
			padding += size - len(kv.AppendCommand(nil, c))
			w.value = newValue(w.number, max(padding, 0))
			c.Value = []byte(w.value)
		}
	}
	return w, kv.AppendCommand(nil, c)
}

// write calls Propose or Submit. Some callers have given up before the call, or do so in the middle of it.
func (e embedded) write(submit bool) {
	call, timeout := e.process.Server.Propose, e.Timeout()
	if submit {
		call = e.process.Server.Submit
	}
	if e.Random.IntN(5) == 0 {
		timeout = time.Duration(e.Random.Int64N(3)) * (e.world.Plan.Latency + e.world.Plan.SyncTime) / 2
	}
	w, command := e.newCommand()
	e.process.Bounded("a proposal", timeout, func(ctx context.Context) {
		result, err := call(ctx, command)
		clear(command)
		if (timeout == 0 && (err == nil || errors.Is(err, server.ErrUnknown))) || (!submit && result.Forwarded != "") {
			e.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\nwith a timeout of %v, the result is %+v, %v", w, timeout, result, err))
		}
		e.finishProposal(w, result, err)
	})
	if !submit && w.outcome == acknowledged { // this replica has applied it
		e.read(server.Stale, &read{request: e.begin(), key: w.keys[0], after: w})
	}
}

// finishProposal records the outcome of a write. It does not block.
func (e embedded) finishProposal(w *write, result server.Result, err error) {
	var reply kv.Reply
	switch {
	case errors.Is(err, server.ErrUnknown):
		e.finish(w, unknown, err.Error())
	case err != nil:
		e.checkRefusal(w, err)
		e.finish(w, refused, err.Error())
	case !e.process.Alive():
		e.finish(w, unknown, "the process was killed")
	case kv.DecodeReply(result.Reply, &reply) != nil || result.Index == 0 || (reply.Status != kv.StatusOK && reply.Status != kv.StatusFull):
		e.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\nthe command is valid, and its result is %+v", w, result))
	case reply.Status == kv.StatusFull:
		w.overQuota = true
		e.finish(w, refused, reply.Status.String())
	default:
		w.index, w.version, w.sum = uint64(result.Index), reply.Version, reply.Number
		e.finish(w, acknowledged, fmt.Sprint("index ", w.index, ", version ", w.version))
	}
}

// checkRefusal checks that a valid request has failed with one of the documented errors.
func (e embedded) checkRefusal(request fmt.Stringer, err error) {
	refusal, _ := errors.AsType[*server.RefusedError](err)
	documented := []error{server.ErrNotLeader, server.ErrBusy, server.ErrClosed, server.ErrRemoved, server.ErrDisputed,
		context.Canceled, context.DeadlineExceeded}
	_, isRead := request.(*read)
	if errors.Is(err, server.ErrUnknown) || (!slices.ContainsFunc(documented, func(d error) bool { return errors.Is(err, d) }) &&
		!(isRead && refusal != nil && refusal.Reason == core.RefusedTimeout)) {
		e.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\nthe request is valid, but has failed with: %v", request, err))
	}
}

// callback is the function done of an asynchronous call. It must be called once if the call returns nil, and otherwise never.
type callback struct {
	what  string
	calls atomic.Int32
	// The workload's lock guards accepted.
	accepted bool
}

func (e embedded) newCallback(request fmt.Stringer) *callback {
	c := &callback{what: request.String()}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.callbacks = append(e.callbacks, c)
	return c
}

func (e embedded) accept(c *callback) {
	e.mu.Lock()
	defer e.mu.Unlock()
	c.accepted = true
}

// checkCallbacks returns an error unless each callback has been called as often as it must. The caller holds the lock.
func (l *workload) checkCallbacks() error {
	for _, c := range l.callbacks {
		if n := c.calls.Load(); n > 1 || (n == 1) != c.accepted {
			return fmt.Errorf("the callback of the %s was called %d times; the call was accepted: %t", c.what, n, c.accepted)
		}
	}
	return nil
}

// proposeAsync proposes a command, whose callback may in turn start a read.
func (e embedded) proposeAsync() {
	w, command := e.newCommand()
	c, chained := e.newCallback(w), e.Random.IntN(2) == 0
	later := embedded{&user{workload: e.workload, history: e.history, Client: &simclient.Client{Name: e.Name}}, e.process} // e moves on
	err := e.process.Server.ProposeAsync(command, func(result server.Result, err error) {
		if c.calls.Add(1) > 1 {
			return
		}
		later.finishProposal(w, result, err)
		if chained && w.outcome == acknowledged {
			later.startRead(server.Lease, &read{request: later.begin(), key: w.keys[0], after: w})
		}
	})
	clear(command)
	if err != nil {
		e.checkRefusal(w, err)
		e.finish(w, refused, err.Error())
		return
	}
	e.accept(c)
}

func (e embedded) proposeBatch() {
	size := e.Random.IntN(5)
	if e.world.Plan.Dense {
		size *= 5
	}
	writes, commands, callbacks := make([]*write, size), make([][]byte, size), make([]*callback, size)
	for i := range size {
		writes[i], commands[i] = e.newCommand()
		callbacks[i] = e.newCallback(writes[i])
		if i > 0 {
			writes[i].after = writes[i-1]
		}
	}
	err := e.process.Server.ProposeBatch(commands, func(i int, result server.Result, err error) {
		if callbacks[i].calls.Add(1) == 1 {
			e.finishProposal(writes[i], result, err)
		}
	})
	refusal, _ := errors.AsType[*server.RefusedError](err)
	for i, w := range writes {
		clear(commands[i])
		if err == nil {
			e.accept(callbacks[i])
			continue
		}
		if refusal == nil || refusal.Reason != core.RefusedTooLarge || size == 1 || !e.world.Plan.Tight { // for the queue
			e.checkRefusal(w, err)
		}
		e.finish(w, refused, err.Error())
	}
}

func getQuery(key string) []byte {
	return kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: []byte(key)})
}

func (e embedded) read(level server.Level, r *read) {
	e.process.Bounded("a read", e.Timeout(), func(ctx context.Context) {
		query, drifts := getQuery(r.key), level == server.Lease && e.process.Drifts()
		result, err := e.process.Server.Read(ctx, query, level)
		clear(query)
		if drifts && err == nil && result.Level == server.Lease && e.process.Drifts() {
			e.world.Fail(plan.TimeBounds, fmt.Sprintf("%v\nit has used a lease, although the replica reports too much drift", r))
		}
		e.finishRead(r, level, result, err)
	})
}

// readAsync starts more reads than tight limits allow.
func (e embedded) readAsync(level server.Level) {
	for range 1 + e.Random.IntN(6) {
		e.startRead(level, &read{request: e.begin(), key: e.register()})
	}
}

func (e embedded) startRead(level server.Level, r *read) {
	c, query := e.newCallback(r), getQuery(r.key)
	err := e.process.Server.ReadAsync(query, level, func(result server.Result, err error) {
		if c.calls.Add(1) == 1 {
			e.finishRead(r, level, result, err)
		}
	})
	clear(query)
	if err != nil {
		e.checkRefusal(r, err)
		return
	}
	e.accept(c)
}

// finishRead records the outcome of a read. It does not block.
func (e embedded) finishRead(r *read, asked server.Level, result server.Result, err error) {
	var reply kv.Reply
	switch {
	case err != nil:
		e.checkRefusal(r, err)
	case !e.process.Alive():
	case kv.DecodeReply(result.Reply, &reply) != nil || result.Level > asked || result.Age < 0 ||
		(reply.Status != kv.StatusOK && reply.Status != kv.StatusNotFound):
		e.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\nthe %v read is valid, and its result is %+v", r, asked, result))
	default:
		r.index, r.version = uint64(result.Index), reply.Version
		if result.Level == server.Stale {
			r.age = min(result.Age, ageUnknown)
		}
		e.record(r, string(reply.Value))
	}
}

// readState reads a key from the state machine itself, after a barrier.
func (e embedded) readState() {
	r := &read{request: e.begin(), key: e.register()}
	e.process.Bounded("a barrier", e.Timeout(), func(ctx context.Context) {
		replies := make(chan []byte, 1)
		var result server.Result
		err := e.process.Server.Barrier(ctx)
		if err == nil {
			err = e.process.Server.State(ctx, func(m replica.StateMachine) { replies <- m.Query(getQuery(r.key), nil) })
		}
		if err == nil && len(replies) > 0 {
			result.Reply = <-replies
		}
		e.finishRead(r, server.Linearizable, result, err)
	})
}
