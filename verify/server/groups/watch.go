package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// watch checks a host's status while it runs, and resumes the replicas that have failed, as an operator would.
func (f *fleet) watch(h *host) {
	p := h.p
	defer p.Enter()()
	for sleep(p.Running(), 400*time.Millisecond) {
		for _, name := range f.allNames() {
			f.noteReplica(h, name)
		}

		var st multiraft.Status
		lost := f.rolledBack(h)
		p.Bounded("Status", time.Second, func(ctx context.Context) { st = h.Status(ctx) })
		for _, m := range lost {
			f.checkReported(h, m, st)
		}
		for _, problem := range st.Attention {
			name := f.named(problem.Group)
			if name != nil && p.Running().Err() == nil {
				f.judgeProblem(h, name, problem)
			}
		}
	}
}

// rolledBack returns the running members on a host which know that they have lost acknowledged data.
func (f *fleet) rolledBack(h *host) (lost []*sequence) {
	if !mayBeOutdated(h.p.Node) {
		return nil
	}
	for _, name := range f.allNames() {
		m := f.running(h, name)
		if m == nil || m.env.Seat.Retired.Load() || m.env.Seat.Replica.View().Committed.Retired(m.r.Config.ID) {
			continue
		}
		if st, err := m.r.Peek(); (err == nil && st.Lost) || m.env.Seat.Outdated.Load() {
			lost = append(lost, m)
		}
	}
	return lost
}

// checkReported reports a violation if a status does not ask for the rebuild of a replica that has been rolled back throughout.
func (f *fleet) checkReported(h *host, m *sequence, st multiraft.Status) {
	// A status has only the most serious problem of each group, and a contest outranks a failure.
	reports := func(p multiraft.Problem) bool {
		return p.Group == m.g.name.text && (p.Kind == "contested" || p.Kind == "failed" || p.Kind == "stalled")
	}
	if !slices.ContainsFunc(st.Attention, reports) && slices.Contains(f.rolledBack(h), m) && h.p.Alive() {
		f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has lost acknowledged data, and its host reports %+v", m.r, st.Attention))
	}
}

// judgeProblem reports a violation if a replica has failed or diverged without a cause, and resumes one that has failed.
func (f *fleet) judgeProblem(h *host, name *groupName, problem multiraft.Problem) {
	p := h.p
	var void, corrupted, halting bool
	f.locked(func() {
		// A start can fail before the host has opened a state machine, and then it may belong to any incarnation.
		suspects := name.incarnations
		if m := name.opened[p.Slot]; m != nil && m.r.Process == p {
			suspects = []*group{m.g}
		}
		void = slices.ContainsFunc(suspects, func(g *group) bool { return g.void })
		corrupted = slices.ContainsFunc(suspects, func(g *group) bool { return len(g.corrupted) > 0 })
		halting = name.halts > 0
	})
	if problem.Kind == "diverged" && !void {
		if !corrupted {
			f.Fail(plan.Agreement, fmt.Sprintf("%v reports %+v", p, problem))
		}
		p.Justify(plan.Agreement, serversim.Divergence, "%v reports %+v", p, problem)
	}

	// The status is from an earlier instant, and has only a text. So the verdict rests on this error alone.
	_, err := h.Group(name.text)
	if problem.Kind != "failed" || cause.Of(err) == "" || !p.Alive() { // every operation of a killed process fails
		return
	}

	_, started := errors.AsType[*replica.HaltError](err)
	c := serversim.CauseOf(err, started)
	if !void {
		f.noteRemoval(h, name)
		p.Justify(plan.NoHalt, c, "%v reports that its replica of %v has failed: %v", p, name, err)
	}

	// The other causes need a rebuild or another build.
	transient := c == serversim.Halted || c == serversim.StartFailed || c == serversim.MachineError
	lasting := halting || errors.Is(err, errRefused)
	if transient && !lasting {
		p.Bounded("Resume", time.Second, func(ctx context.Context) {
			f.Logf("%v resumes %v: %v", p, name, f.resume(ctx, h, name))
		})
	}
}

// noteRemoval records whether a group has committed the removal of the replica that a host has last opened.
func (f *fleet) noteRemoval(h *host, name *groupName) {
	m := f.readName(name).opened[h.p.Slot]
	if m != nil && f.membership(m.g).Retired(m.r.Config.ID) {
		h.p.Damage.Note(damage.Removed)
	}
}
