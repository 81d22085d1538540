package serversim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// IsTransient reports whether an error says nothing about the request itself.
func IsTransient(err error) bool {
	return slices.ContainsFunc([]error{server.ErrNotLeader, server.ErrBusy, server.ErrUnknown, server.ErrClosed, server.ErrRemoved,
		server.ErrDisputed, context.Canceled, context.DeadlineExceeded}, func(t error) bool { return errors.Is(err, t) })
}

// invalidRequests makes invalid calls at a member. Each must fail for the right reason, and change nothing.
func (s *Step) invalidRequests() {
	w := s.world
	if !w.Await("convergence before invalid requests", s.set.Converged) {
		return
	}
	r := s.replica()
	if r == nil {
		return
	}
	st, err := r.Peek()
	if err != nil {
		return
	}
	// expect makes a call that must be refused for a reason or, if that is RefusedNone, with ErrAddress.
	expect := func(what string, reason core.RefusalReason, call func(context.Context) error) {
		r.Bounded(what, AttemptTimeout/4, func(ctx context.Context) {
			err := call(ctx)
			refusal, _ := errors.AsType[*server.RefusedError](err)
			switch {
			case refusal != nil && refusal.Leader != 0 && refusal.Address != st.Configuration.Member(refusal.Leader).Address && r.Alive():
				w.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has answered %s with a wrong address: %v", r, what, err))
			case IsTransient(err), reason == core.RefusedNone && errors.Is(err, server.ErrAddress), refusal != nil && refusal.Reason == reason:
			default:
				w.Fail(plan.Refusals, fmt.Sprintf("%v has answered %s with the error %v", r, what, err))
			}
		})
	}
	for _, bad := range w.invalidChanges(&st.Configuration) {
		expect(bad.what, bad.reason, func(ctx context.Context) error {
			if w.IntN(3) == 0 {
				return r.Server.Change(ctx, bad.Change)
			}
			_, err := r.Server.SubmitChange(ctx, bad.Change)
			return err
		})
	}
	stranger := st.Configuration.HighestID() + 50
	expect("a transfer to a stranger", core.RefusedNoTarget, func(ctx context.Context) error { return r.Server.Transfer(ctx, stranger) })
	expect("a transfer to a stranger", core.RefusedNoTarget, func(ctx context.Context) error {
		_, err := r.Server.SubmitTransfer(ctx, stranger)
		return err
	})
	if w.IntN(3) == 0 {
		expect("an oversized command", core.RefusedTooLarge, func(ctx context.Context) error {
			_, err := r.Server.Submit(ctx, make([]byte, r.Config.Limits.EntryBytes+1))
			return err
		})
	}
	r.configureWrongly()
	s.set.CallWrongly(r)
}

func (c *Cluster) CallWrongly(r *Replica) {
	r.tuneWrongly()
	r.Process.checkConfigs()
	c.foundWrongly(r.Process.Node)
}

func (r *Replica) tuneWrongly() {
	before := r.Server.Tuning()
	wrong := before
	wrong.SnapshotBytes++
	wrong.SnapshotInterval = -1
	if err := r.Server.Tune(wrong); err == nil || r.Server.Tuning() != before {
		r.world.Fail(plan.Refusals, fmt.Sprintf("%v has answered %+v with %v, and now has %+v", r, wrong, err, r.Server.Tuning()))
	}
}

type invalidChange struct {
	what   string
	reason core.RefusalReason
	core.Change
}

func (w *World) invalidChanges(now *core.Configuration) []invalidChange {
	voter, stranger, free := now.Voters[w.IntN(len(now.Voters))], now.HighestID()+50, w.NewPeerAddress()
	change := func(ops ...core.Operation) core.Change { return core.Change{Operations: ops} }
	add := func(id core.ReplicaID, address string) core.Operation {
		return core.Operation{Kind: confchange.AddLearner, ID: id, Address: address}
	}
	var everyone, crowd []core.Operation
	now.Each(func(id core.ReplicaID) { everyone = append(everyone, core.Operation{Kind: confchange.Remove, ID: id}) })
	for i := range core.ReplicaID([...]int{80, 300}[w.IntN(2)]) {
		crowd = append(crowd, add(stranger+i, ""))
	}
	moved := core.EntryID{Index: 1 << 60, Term: 1}
	return []invalidChange{
		{"an empty change", core.RefusedNoChange, change()},
		{"a second member with one ID", core.RefusedUsedID, change(add(voter, free))},
		{"the removal of a stranger", core.RefusedNoMember, change(core.Operation{Kind: confchange.Remove, ID: stranger})},
		{"a change that names a replica twice", core.RefusedTwice, change(add(stranger, ""), add(stranger, ""))},
		{"the removal of all members", core.RefusedNoVoters, change(everyone...)},
		{"too many members", core.RefusedTooManyMembers, change(crowd...)},
		{"a change of another configuration", core.RefusedConfigurationMoved,
			core.Change{Operations: []core.Operation{add(stranger, free)}, IfSet: true, If: moved}},
		{"a replacement at one address, in another configuration", core.RefusedConfigurationMoved, core.Change{IfSet: true, If: moved,
			Operations: []core.Operation{{Kind: confchange.Remove, ID: voter}, add(stranger, now.Member(voter).Address)}}},
		{"a second member at one address", core.RefusedNone, change(add(stranger, now.Member(voter).Address))},
		{"two new members at one address", core.RefusedNone, change(add(stranger, free), add(stranger+1, free))},
		{"a wildcard address", core.RefusedNone, change(add(stranger, "0.0.0.0:7000"))},
		{"a move to a malformed address", core.RefusedNone, change(core.Operation{Kind: confchange.Update, ID: voter, Address: "a\tb:1"})},
	}
}

// configure changes a replica's settings, and checks that they have changed if and only if Configure has succeeded.
func (r *Replica) configure(ctx context.Context, change func(*core.Settings)) error {
	before, err := r.Server.Settings(ctx)
	if err != nil {
		return err
	}
	want := before
	change(&want)
	if want.Limits.MessageBytes > r.Config.Limits.MessageBytes {
		r.loosened.Store(true)
	}
	if err = r.Server.Configure(ctx, want); IsTransient(err) {
		return err
	} else if err != nil {
		want = before
	}
	if got, failed := r.Server.Settings(ctx); failed == nil && (got.Limits != want.Limits || got.HeartbeatTicks != want.HeartbeatTicks) {
		r.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has the settings %+v instead of %+v, after Configure has returned %v", r, got, want, err))
	}
	return err
}

func (r *Replica) configureWrongly() {
	r.Bounded("Configure", AttemptTimeout, func(ctx context.Context) {
		if r.configure(ctx, func(s *core.Settings) { s.HeartbeatTicks, s.Limits.Reads = s.ElectionTicks, 7 }) == nil {
			r.world.Fail(plan.Refusals, fmt.Sprintf("%v has accepted a heartbeat interval as long as its election timeout", r))
		}
	})
}

// checkConfigs checks that the process's configuration is refused with any one mistake.
func (p *Process) checkConfigs() {
	for i, spoil := range []func(*server.Config){
		func(c *server.Config) { c.ID, c.Founding = 0, nil },
		func(c *server.Config) { c.Cluster = 0 },
		func(c *server.Config) { c.Dir = "" },
		func(c *server.Config) { c.Machine = nil },
		func(c *server.Config) { c.Listener = nil },
		func(c *server.Config) { c.Tick = -1 },
		func(c *server.Config) { c.SnapshotInterval = -1 },
		func(c *server.Config) { c.SegmentBytes = 64<<10 - 1 },
		func(c *server.Config) { c.RetainSnapshots = -1 },
		func(c *server.Config) { c.LogMemoryBytes = LogMemoryBytes - 1 },
		func(c *server.Config) { c.Address = string(make([]byte, confchange.AddressBytesMax+1)) },
		func(c *server.Config) { c.Founding = []core.Member{{ID: c.ID + 1}} },
	} {
		c := p.Config
		spoil(&c)
		if c.Check() == nil {
			p.world.Fail(plan.Refusals, fmt.Sprintf("a configuration with mistake %d has passed Config.Check", i))
		}
	}
}

// foundWrongly starts a replica of an unrelated cluster, either with founding forbidden or with two founders at one
// address.
func (c *Cluster) foundWrongly(beside *Node) {
	w := c.world
	n := w.newCluster(Unrelated, nil, c.id+2000).newNode(beside.Slot)
	n.disk = w.newSpareDisk()
	forbidden := w.IntN(2) == 0
	n.founding = []core.Member{n.member()}
	want := server.ErrDirectory
	if !forbidden {
		n.founding, want = append(n.founding, core.Member{ID: n.id + 1, Address: n.peerAddress}), server.ErrAddress
	}
	_, err := n.runOnce(func(c *server.Config) { c.ForbidFounding = forbidden })
	if !errors.Is(err, want) && w.Context().Err() == nil {
		w.Fail(plan.Refusals, fmt.Sprintf("a start with the founders %v, and founding forbidden: %t, has returned %v", n.founding, forbidden, err))
	}
}

// checkClosed checks that a closed replica refuses every call at once, as having had no effect.
func (p *Process) checkClosed() {
	s, w := p.Server, p.world
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute) // longer than any pause
	defer cancel()
	began := w.Now()
	unexpected := func(server.Result, error) {
		w.Fail(plan.ExactlyOnce, fmt.Sprintf("%v has called back after it was closed", p))
	}
	var errs [10]error
	_, errs[0] = s.Propose(ctx, nil)
	_, errs[1] = s.Submit(ctx, nil)
	_, errs[2] = s.Read(ctx, nil, server.Stale)
	_, errs[3] = s.Status(ctx)
	_, errs[4] = s.Backup(ctx, io.Discard)
	_, errs[5] = s.Snapshot(ctx)
	errs[6] = s.State(ctx, func(replica.StateMachine) { unexpected(server.Result{}, nil) })
	errs[7] = s.ProposeAsync(nil, unexpected)
	errs[8] = s.ReadAsync(nil, server.Lease, unexpected)
	errs[9] = s.ProposeBatch([][]byte{nil}, func(_ int, r server.Result, err error) { unexpected(r, err) })
	for i, err := range errs {
		if !errors.Is(err, server.ErrClosed) {
			w.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v is closed, and has answered call %d with the error %v", p, i, err))
		}
	}
	if _, open := <-s.Events(ctx); open || ctx.Err() != nil || errors.Join(s.Resign(ctx), s.Close()) != nil {
		w.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v is closed, but Events, Resign or a second Close does not say so", p))
	}
	if took := w.Now() - began; took >= time.Second && !w.Plan.Pauses() {
		w.Fail(plan.Deadlines, fmt.Sprintf("%v is closed, and has taken %v to refuse calls", p, took))
	}
}
