package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// An operation is a procedure on one name, or on all. While it is alone, it must succeed, with exactly the intended result.
// Two that run at once on the same name may contradict each other: each then only tries for a while, and leaves the rest to
// fleet.repair. Such operations remain unfinished until then, because their calls may still take effect.
type operation struct {
	*fleet
	name      *groupName // nil if it concerns all
	undisturb func()

	// The fleet's lock guards the following fields.
	overlapped bool
	rescued    []*group // become void if the operation is overlapped
}

// begin begins an operation on a name, or on all if that is nil. The caller must end it.
func (s *step) begin(name *groupName) *operation {
	f := s.fleet
	o := &operation{fleet: f, name: name, undisturb: f.DisturbAll()}
	for {
		var waits bool
		f.locked(func() {
			waits = f.exclusive
			if waits {
				return
			}
			for _, other := range f.operations {
				if name == nil || other.name == nil || other.name == name {
					o.overlap()
					other.overlap()
				}
			}
			f.operations = append(f.operations, o)
		})
		if !waits || !sleep(f.Context(), serversim.RestartDelay) {
			return o
		}
	}
}

// overlap needs the fleet's lock.
func (o *operation) overlap() {
	o.overlapped = true
	for _, g := range o.rescued {
		g.makeVoid()
	}
}

// end finishes an operation that is alone, once its names are healthy. It then has no bearing on later ones.
func (o *operation) end() {
	// The replicas that a rescue has left out may still run, and only the final repair deals with them.
	var finished bool
	o.locked(func() { finished = !o.overlapped && len(o.rescued) == 0 })
	if finished {
		o.awaitConvergence(o.name)
	}

	o.locked(func() {
		if o.overlapped {
			o.unrepaired.Add(o.undisturb)
			return
		}
		o.undisturb()
		if finished {
			o.operations = slices.DeleteFunc(o.operations, func(other *operation) bool { return other == o })
		}
	})
}

func (o *operation) alone() (alone bool) {
	o.locked(func() { alone = !o.overlapped })
	return alone
}

// contended reports whether any unfinished operations have overlapped.
func (f *fleet) contended() (contended bool) {
	f.locked(func() {
		contended = slices.ContainsFunc(f.operations, func(o *operation) bool { return o.overlapped })
	})
	return contended
}

// selectedName returns the name that a step selects.
func (s *step) selectedName() *groupName {
	live := s.fleet.live()
	return live[max(s.Target, 0)%len(live)].name
}

// patience is how long an operation that is not alone repeats an attempt.
const patience = 3 * time.Second

// await is like World.await while the operation is alone. Otherwise it may give up, and then returns false.
func (o *operation) await(what string, attempt func(context.Context) error) (ok bool) {
	began := o.Now()
	o.World.Await(what, func(ctx context.Context) error {
		err := attempt(ctx)
		ok = err == nil
		if !ok && !o.alone() && o.Now()-began >= patience {
			o.Logf("operator: %s is given up: %q", what, err)
			return nil
		}
		return err
	})
	return ok
}

// awaitCalm is like awaitLastFault, but ends early if the operation is not alone. It reports whether it is.
func (o *operation) awaitCalm() bool {
	for o.alone() && o.FaultsRemain() && sleep(o.Context(), serversim.RestartDelay) {
	}
	return o.alone() && sleep(o.Context(), time.Second) && o.alone()
}

// moment draws a time after which a call is given up in the middle.
func (f *fleet) moment(roundTripsMax int) time.Duration {
	return time.Duration(f.IntN(roundTripsMax)) * (f.Plan.Latency + f.Plan.SyncTime)
}

// callAt makes an administrative call as a part of a node's process, and logs the result.
func (f *fleet) callAt(n *node, what string, timeout time.Duration, do func(context.Context, *host) error) error {
	h := f.host(n)
	if h == nil {
		return fmt.Errorf("%v is down", n)
	}
	err := h.call(what, timeout, func(ctx context.Context) error { return do(ctx, h) })
	f.Logf("%s at %v returns %q", what, n, fmt.Sprint(err))
	return err
}

// insist repeats a call at the given hosts until it succeeds, as await does. Some calls are given up after moments, and
// some are made at two hosts at once.
func (o *operation) insist(what string, at []*node, do func(context.Context, *host) error) bool {
	return o.await(what, func(context.Context) error {
		errs := make([]error, 1+o.IntN(3)/2)
		var calls sync.WaitGroup
		for i := range errs {
			n, timeout := o.pick(at), 8*time.Second
			if o.IntN(3) == 0 {
				timeout = o.moment(30)
			} else if !o.alone() {
				timeout = patience
			}
			calls.Go(func() { errs[i] = o.callAt(n, what, timeout, do) })
		}
		calls.Wait()

		if slices.Contains(errs, nil) {
			return nil
		}
		return errors.Join(errs...)
	})
}

// isPermanent reports whether an error ends a call.
func isPermanent(err error) bool {
	permanent := []error{multiraft.ErrExists, multiraft.ErrRemoved, multiraft.ErrFull, multiraft.ErrInvalid}
	return slices.ContainsFunc(permanent, func(p error) bool { return errors.Is(err, p) })
}

// accepted reports a violation if a host has refused a valid call of an operation that is alone. It returns err.
func (o *operation) accepted(h *host, err error) error {
	if isPermanent(err) && o.alone() && h.p.Alive() {
		o.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has refused a valid call: %v", h.p, err))
	}
	return err
}

// acceptedReplica is like accepted, for a call that gives a host a new replica. The host may have a cause to decline it.
func (o *operation) acceptedReplica(h *host, err error) error {
	if errors.Is(err, multiraft.ErrInvalid) && h.p.Permits(serversim.HostDeclines) {
		return err
	}
	return o.accepted(h, err)
}

// awaitConvergence waits until a name is healthy, or all are if it is nil.
func (o *operation) awaitConvergence(name *groupName) bool {
	if name == nil {
		return o.await("convergence", o.converged)
	}

	began := o.Now()
	return o.await(fmt.Sprint("the convergence of ", name), func(ctx context.Context) error {
		err := o.nameConverged(ctx, name)
		if errors.Is(err, errNameReturned) && o.Now()-began > patience { // the manual's way to free the name
			o.insistOnRestore(restoration{name, o.latestBackup(name), o.pickSome(o.nodes, o.Plan.Replicas), true})
			o.removeForGood(name)
		}
		return err
	})
}

// problems returns what the nodes report about a name.
func (f *fleet) problems(ctx context.Context, name string, at []*node) (all []multiraft.Problem) {
	for _, n := range at {
		if h := f.host(n); h != nil {
			all = append(all, h.Status(ctx).Attention...)
		}
	}
	return slices.DeleteFunc(all, func(p multiraft.Problem) bool { return p.Group != name })
}

// reported returns nil if one of the nodes reports a name with one of the kinds of problem.
func (f *fleet) reported(ctx context.Context, name string, at []*node, kinds ...string) error {
	all := f.problems(ctx, name, at)
	if slices.ContainsFunc(all, func(p multiraft.Problem) bool { return slices.Contains(kinds, p.Kind) }) {
		return nil
	}
	return fmt.Errorf("%v report %+v", at, all)
}

// awaitReport waits until one of the nodes reports a name with one of the kinds of problem.
func (o *operation) awaitReport(name string, at []*node, kinds ...string) {
	o.await(fmt.Sprintf("a report of %v as %v", name, kinds), func(ctx context.Context) error {
		if !o.alone() {
			return nil
		}
		return o.reported(ctx, name, at, kinds...)
	})
}

// introduce has every host meet all others. Hosts that have never met are separate clusters.
func (o *operation) introduce() {
	var calls sync.WaitGroup
	for _, n := range o.nodes {
		calls.Go(func() {
			o.insist("Placement", []*node{n}, func(ctx context.Context, h *host) error {
				others := addresses(without(o.nodes, n))
				if _, err := h.Placement(ctx, others...); err != nil {
					return err
				}

				links := h.Status(ctx).Links
				for _, address := range others {
					peer, _ := server.SplitAddress(address)
					if !slices.ContainsFunc(links, func(k multiraft.Link) bool { return k.Address == peer && k.Connected }) {
						return fmt.Errorf("it has not reached %s", peer)
					}
				}
				return nil
			})
		})
	}
	calls.Wait()
}
