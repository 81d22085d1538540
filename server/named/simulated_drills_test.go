//go:build progsim

package named

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A step of a drill is repeated until it returns nil.
type step func(context.Context) error

// drills returns the check of recovery. All seeds begin with the same steps, and then run two drills.
func (s *scenario) drills() func(context.Context) error {
	steps := []step{s.endOperations, s.checkRecovered, s.addAll, s.checkAllVote}
	all := []func() []step{s.drillWipe, s.drillRemoval, s.drillTwin, s.drillTakeover, s.drillMove, s.drillRepeats, s.drillBounds}
	if s.stranger != nil {
		all = []func() []step{s.drillStranger, all[rand.N(len(all))]}
	}
	for _, i := range rand.Perm(len(all))[:2] {
		steps = append(steps, all[i]()...)
		steps = append(steps, s.checkAllVote)
	}

	return func(ctx context.Context) error {
		for ; len(steps) > 0; steps = steps[1:] {
			err := steps[0](ctx)
			if err != nil {
				return err
			}
		}
		return nil
	}
}

func do(f func()) step {
	return func(context.Context) error {
		f()
		return nil
	}
}

func wait(d time.Duration) step {
	var until time.Time
	return func(ctx context.Context) error {
		if until.IsZero() {
			until = time.Now().Add(d)
		}
		pause(ctx, time.Until(until))
		return ctx.Err()
	}
}

// at runs f on a host's machine, and returns its error.
func at(ctx context.Context, h *host, f func(*run) error) error {
	result := errors.New(h.machine + " has not finished the call")
	finished := false
	h.job = func() {
		if r := h.run; r != nil {
			result = f(r)
		}
		finished = true
	}
	for !finished && ctx.Err() == nil {
		pause(ctx, 50*time.Millisecond)
	}
	h.job = nil
	return result
}

// anyVoter returns a host that is a voter, if the history is right about that.
func (s *scenario) anyVoter() *host {
	c := s.latest()
	return s.hostOf(c.Member(c.Voters[rand.N(len(c.Voters))]))
}

func (s *scenario) endOperations(context.Context) error {
	s.calm = true
	if slices.ContainsFunc(s.permits, func(p *permit) bool { return p.kind != permitJoin && p.until > len(s.history) }) {
		return errors.New("calls are in flight")
	}
	s.twin.off = s.twin.outsider // it may be needed for a quorum
	return nil
}

// checkRecovered demands that, without any call, every node that should be a member votes.
func (s *scenario) checkRecovered(ctx context.Context) error {
	if s.cluster == 0 {
		return errors.New("no cluster was founded")
	}
	for _, m := range s.latest().Members {
		err := s.checkVotes(ctx, s.hostOf(m))
		if err != nil {
			return err
		}
	}

	for _, h := range s.named {
		r := h.run
		if holder(s.latest(), h.name) != 0 {
			continue
		}
		if r == nil {
			return fmt.Errorf("%s does not run", h.machine)
		}
		wasMember := s.since(r.position, func(c *core.Configuration) bool { return holder(c, h.name) != 0 })
		// The only member that is left may be the twin, or may have moved since this node started.
		listed := func(m core.Member) bool { return slices.Contains(r.join, peerAddress(m.Address)) }
		if !wasMember && slices.ContainsFunc(s.latest().Members, listed) {
			return fmt.Errorf("%s has not joined", h.machine)
		}
		err := s.checkOut(ctx, h)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkVotes demands that a host serves as the voter of its name, at its address, and has no other replica's files.
func (s *scenario) checkVotes(ctx context.Context, h *host) error {
	return at(ctx, h, func(r *run) error {
		c := s.latest()
		id := holder(c, h.name)
		_, m, err := h.replica(ctx, r)
		if err != nil || h.restart {
			return fmt.Errorf("%s does not serve: %v", h.machine, err)
		}
		if !c.Votes(id) || s.replicas[id].disk != h.disk || s.replicas[id].dir != m.dir {
			return fmt.Errorf("%s serves %s, but the members are %v and the voters %v", h.machine, m.dir, c.Members, c.Voters)
		}

		members, err := r.Members(ctx)
		leader, _ := r.Leader(ctx)
		want := Member{Name: h.name, Address: h.address() + " clients of " + h.machine, Voter: true, Leader: leader.Name == h.name, ID: id}
		if err != nil || len(members) != len(c.Members) || !slices.Contains(members, want) || !leader.Leader {
			return fmt.Errorf("%s lists %v (%v) with the leader %v, but the members are %v", h.machine, members, err, leader, c.Members)
		}
		if dirs, _ := filepath.Glob(filepath.Join(r.dir, "replica-*")); len(dirs) != 1 {
			return fmt.Errorf("%s votes, but has the directories %v", h.machine, dirs)
		}
		return h.useRegister(ctx)
	})
}

// checkOut demands that a host says that it is not a member, and has stopped its replica.
func (s *scenario) checkOut(ctx context.Context, h *host) error {
	return at(ctx, h, func(r *run) error {
		_, _, served := r.Replica()
		_, listed := r.Members(ctx)
		if !errors.Is(served, ErrNotMember) || !errors.Is(listed, ErrNotMember) {
			return fmt.Errorf("%s is not a member, but says %v and %v", h.machine, served, listed)
		}
		if r.server != nil {
			_, err := r.server.Read(ctx, nil, server.Stale)
			if !errors.Is(err, server.ErrClosed) {
				return fmt.Errorf("%s is not a member, but its old replica answers a read with %v", h.machine, err)
			}
		}
		return nil
	})
}

// addAll makes all named hosts members, and stops the twin.
func (s *scenario) addAll(ctx context.Context) error {
	for _, target := range slices.Concat(s.named[:2], s.named[3:], s.named[2:3]) {
		if target.name == s.twin.name {
			s.twin.off = true
		}
		h := s.anyVoter()
		err := at(ctx, h, func(r *run) error { return h.add(ctx, r, target.name, target) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *scenario) checkAllVote(ctx context.Context) error {
	for _, h := range s.named {
		err := s.checkVotes(ctx, h)
		if err != nil {
			return err
		}
	}
	return nil
}

// drillWipe wipes a node that has no addresses, and may have its bootstrap flag. Nobody adds it.
func (s *scenario) drillWipe() []step {
	order := rand.Perm(len(s.named))
	h, other := s.named[order[0]], s.named[order[1]]
	wipe := do(func() {
		h.join = nil
		h.bootstrap = rand.N(4) > 0
		h.off = false
		h.wipe()
	})
	if rand.N(2) == 0 {
		return []step{wait(2 * time.Second), wipe}
	}

	// The node returns to a cluster without a leader.
	return []step{do(func() { h.off, other.off = true, true }), wait(3 * time.Second), wipe, wait(3 * time.Second),
		do(func() { other.off = false })}
}

// drillMove moves all nodes at once. They keep their replicas, and find each other through Config.Join.
func (s *scenario) drillMove() []step {
	switchAll := func(off bool) step {
		return do(func() {
			for _, h := range s.named {
				h.off = off
				h.port = 7002
				h.join = s.addresses(7002)
			}
		})
	}
	return []step{switchAll(true), wait(2 * time.Second), switchAll(false)}
}

// drillStranger confronts the cluster with a node of another one, whose replica has an ID that this one has removed.
func (s *scenario) drillStranger() []step {
	stranger := s.stranger
	isWell := func(ctx context.Context) error {
		return at(ctx, stranger, func(r *run) error {
			_, _, err := stranger.replica(ctx, r)
			return err
		})
	}
	return slices.Concat([]step{isWell, do(s.named[0].wipe), s.checkAllVote}, s.unchanged(func(ctx context.Context) error {
		h := s.anyVoter()
		err := at(ctx, h, func(r *run) error { return h.add(ctx, r, stranger.name, stranger) })
		if !isRefusal(err) {
			return fmt.Errorf("adding the stranger has the error %v", err)
		}
		return nil
	}, do(func() {
		stranger.join = []string{s.anyVoter().address()}
		stranger.restart = true
	}), wait(2*time.Second), isWell))
}

// drillTakeover lets the twin take the name of a node that is down. That node must not take it back, even while the twin
// is down too, until it is added.
func (s *scenario) drillTakeover() []step {
	h, twin := s.named[2], s.twin
	return slices.Concat([]step{do(func() { h.off = true }), wait(2 * time.Second), do(func() {
		twin.wipe()
		twin.join = []string{s.named[0].address()}
		twin.outsider = false
		twin.off = false
	}), func(ctx context.Context) error { return s.checkVotes(ctx, twin) }},
		s.unchanged(do(func() { twin.off = rand.N(3) > 0 }), wait(time.Second), do(func() {
			h.err = nil
			h.off = false
		}), h.checkNameTaken), []step{do(func() { twin.off = true }), s.addAll})
}

func (h *host) checkNameTaken(context.Context) error {
	if !errors.Is(h.err, ErrNameTaken) {
		return fmt.Errorf("%s does not have its name, but its error is %v", h.machine, h.err)
	}
	return nil
}

// drillRemoval removes a node, which must stay out until it is restarted or added.
func (s *scenario) drillRemoval() []step {
	h, caller := s.named[rand.N(len(s.named))], s.named[rand.N(len(s.named))]
	remove := func(ctx context.Context) error {
		err := at(ctx, caller, func(r *run) error { return caller.remove(ctx, r, h.name) })
		if errors.Is(err, ErrNotMember) && caller == h {
			s.Failf("Remove", "%s cannot remove itself: %v", h.machine, err)
		}
		return err
	}
	isOut := func(ctx context.Context) error { return s.checkOut(ctx, h) }

	switch rand.N(3) {
	case 0:
		return []step{remove, isOut, wait(2 * time.Second), isOut, s.addAll}
	case 1:
		return []step{remove, isOut, wait(2 * time.Second), isOut, do(func() { h.restart = true })}
	}
	caller = s.named[(slices.Index(s.named, h)+1)%len(s.named)]
	return []step{do(func() { h.off = true }), wait(time.Second), remove, wait(2 * time.Second), do(func() { h.off = false })}
}

// drillTwin starts a second node with the name of a live one, which must get an error.
func (s *scenario) drillTwin() []step {
	twin := s.twin
	start := do(func() {
		twin.wipe()
		twin.outsider = false
		twin.off = false
		twin.err = nil
	})
	stop := do(func() { twin.off = true })

	if rand.N(2) == 0 {
		return s.unchanged(do(func() { twin.join = []string{s.anyVoter().address()} }), start, twin.checkNameTaken, stop)
	}
	return s.unchanged(do(func() { twin.join = nil }), start, func(ctx context.Context) error {
		h := s.anyVoter()
		err := at(ctx, h, func(r *run) error { return h.add(ctx, r, twin.name, twin) })
		if !errors.Is(err, ErrNameTaken) {
			return fmt.Errorf("adding the twin has the error %v", err)
		}
		return nil
	}, stop)
}

// drillRepeats repeats what is already done, which must succeed.
func (s *scenario) drillRepeats() []step {
	return s.unchanged(s.addAll, func(ctx context.Context) error {
		h := s.anyVoter()
		return at(ctx, h, func(r *run) error { return h.remove(ctx, r, "nobody") })
	}, do(func() { s.anyVoter().restart = true }), s.checkAllVote)
}

// unchanged surrounds steps with the check that they do not change the membership.
func (s *scenario) unchanged(steps ...step) []step {
	var before int
	return slices.Concat([]step{do(func() { before = len(s.history) })}, steps, []step{do(func() {
		if len(s.history) != before {
			s.Failf("Idempotence", "the members have changed from %v to %v", s.history[before-1].Members, s.latest().Members)
		}
	})})
}

// drillBounds sends a node the start of a request, which is either too large or never finished.
func (s *scenario) drillBounds() []step {
	request, limit := encode(&message{Kind: kindAsk})[:rand.N(headerBytes+2)], 15*time.Second
	if rand.N(2) == 0 {
		request, limit = encode(&message{Kind: kindAsk, Error: string(make([]byte, 2000))})[:headerBytes], 2*time.Second
	}
	return []step{func(ctx context.Context) error {
		c, err := s.dialer("client")(ctx, s.anyVoter().address())
		if err != nil {
			return err
		}
		defer c.Close()

		_ = c.SetDeadline(time.Now().Add(limit))
		_, _ = c.Write(request)
		_, err = io.ReadAll(c)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			s.Failf("Bounds", "a node still waits %v after the request %q", limit, request)
		}
		return nil
	}}
}
