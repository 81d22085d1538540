package serversim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Faults explain almost anything, and the operator's retries hide the rest. So every long run ends in calm. Each quantity that
// adapts to faults must return to its normal range, and the earlier facts then stop permitting failures. After that,
// requests and one more procedure must succeed.

// endInCalm follows the recovery from the last step.
func (w *World) endInCalm() {
	if w.hasUserWorkload() { // its state machine may be slow, and its calls may fail by themselves
		return
	}

	if !w.awaitNormal() {
		return
	}

	w.Logf("all is calm")
	w.damage.Calm()
	for _, set := range w.deployment.Sets() {
		w.serveInCalm(set)
	}
	if w.Context().Err() == nil {
		w.deployment.Conclude()
	}
}

// awaitNormal waits until no member shows the effects of a fault, and reports whether that has happened.
func (w *World) awaitNormal() bool {
	return w.Await("the return to normal", func(ctx context.Context) error {
		for _, set := range w.deployment.Sets() {
			if err := w.isNormal(ctx, set); err != nil {
				return err
			}
		}
		return nil
	})
}

// Some quantities recover with work, and not with time.
var (
	errNeedsWrites = errors.New("further writes have not helped")
	// The log keeps obsolete segments for reuse, and measures the free space rarely, until an operator takes a snapshot.
	errNeedsSnapshot = errors.New("snapshots have not helped")
)

// patienceTimeouts is the number of election timeouts in which package patience forgets the longest pause.
const patienceTimeouts = 9 * 4

// isNormal returns nil if no member of a set still shows the effects of a fault.
func (w *World) isNormal(ctx context.Context, set ReplicaSet) error {
	for _, n := range set.Members() {
		r := set.ReplicaAt(n)
		if r == nil {
			return fmt.Errorf("%v is down", n)
		}

		err := r.isNormal(ctx)
		if errors.Is(err, errNeedsWrites) {
			const writes = 8 // in each attempt, so that the largest window can reopen within the bound
			for range writes {
				r.writeOnce()
			}
		}
		if errors.Is(err, errNeedsSnapshot) {
			r.reclaimSpace(ctx)
		}
		if err != nil {
			return fmt.Errorf("%v: %w", r, err)
		}
	}
	return nil
}

// reclaimSpace takes a snapshot that may return obsolete segments. Snapshot does that only if it has to save something.
func (r *Replica) reclaimSpace(ctx context.Context) {
	// Small trailing entries keep their segments, so one large entry displaces them.
	_ = r.Set.Fill(ctx, r, int(r.loosest().TrailingBytes)+1) // the next attempt repeats it

	// With a fixed number of writes, an automatic snapshot could cover the last one in every attempt.
	for range 1 + r.world.IntN(4) {
		r.writeOnce()
	}
	r.Attempt((*Replica).TakeSnapshot)
}

func (r *Replica) isNormal(ctx context.Context) error {
	st, err := r.Server.Status(ctx)
	if err != nil {
		return err
	}

	switch g := r.trail.Gauges(); {
	case st.Leader == 0 || st.Successor != 0 || st.Silence > r.electionTimeout():
		return fmt.Errorf("it has no steady leader: %+v, silent for %v", st.SoftState, st.Silence)
	case g.PatienceTicks > 0:
		err := fmt.Errorf("its election timeout is still longer by %d ticks", g.PatienceTicks)
		return Delayed(err, patienceTimeouts*r.electionTimeout())
	case g.LogCapped:
		return fmt.Errorf("its log still expects a lack of space: %w", errNeedsSnapshot)
	case g.LogFull || g.HeldProposals > 0 || g.Throttled > 0:
		return fmt.Errorf("it still holds writes back: %+v", g)
	case g.Narrowed > 0:
		// The window grows by one message for each acknowledged append.
		err := fmt.Errorf("the windows of %d followers are still narrowed: %w", g.Narrowed, errNeedsWrites)
		return Delayed(err, time.Duration(r.loosest().InflightMessages)*r.world.CommitTime())
	case g.Declining > 0:
		err := fmt.Errorf("%d followers still decline leadership: %w", g.Declining, errNeedsWrites)
		return Delayed(err, UnfitDelay(ctx, r.Server))
	}
	return errors.Join(r.peersAreNormal(&st), r.diskUseIsNormal(&st))
}

// closingTime is how long after a membership change a replica may keep a connection to a removed member, or to an old
// address. One check of its connections retires that, and the next closes it. A host checks once a second, and a single
// server more often.
const closingTime = 2 * time.Second

// peersAreNormal considers only voters, because a learner may never have started.
func (r *Replica) peersAreNormal(st *server.Status) error {
	// The network's slowest message takes fifteen times the mean latency.
	roundTripMax := 2*15*r.world.Plan.Latency + r.Server.Tick()
	if since := r.world.Now() - time.Duration(r.reconfigured.Load()); since <= closingTime+roundTripMax {
		return fmt.Errorf("its membership has changed %v ago, so it may still close connections", since)
	}

	for _, k := range st.Links {
		normal := k.State == server.LinkConnected && k.ElectionTicksWanted == 0 && k.RoundTrip <= roundTripMax
		if st.Configuration.Votes(k.Peer) && !normal {
			return fmt.Errorf("it has the link %+v", k)
		}
	}

	for _, f := range st.Followers {
		normal := f.State == core.ProgressReplicate.String() && f.Match >= st.Commit && !f.Outpaced
		if st.Configuration.Votes(f.Replica) && !normal {
			return fmt.Errorf("it has committed %d entries, and has the follower %+v", st.Commit, f)
		}
	}
	return nil
}

const (
	// snapshotsMax is the latest snapshot, and the latest with data.
	snapshotsMax = 2
	// spareSegments are the one in which the log begins, the one in which it ends, and the one that is prepared.
	spareSegments = 3
)

// diskUseIsNormal checks the bounds that Config.SnapshotBytes and Config.LogMemoryBytes document. No follower lags, so the
// log has no backlog.
func (r *Replica) diskUseIsNormal(st *server.Status) error {
	p := r.Process
	segments, snapshots := p.disk.Usage(strings.TrimPrefix(r.Config.Dir, p.Dir()))
	due := max(int64(r.Server.Tuning().SnapshotBytes), 2*st.Disk.SnapshotBytes)
	limit := due + LogMemoryBytes + spareSegments*p.System.SegmentBytes()
	if r.world.Plan.Options.OwnStorage { // the server cannot make it return the segments that it keeps for reuse
		segments = 0
	}
	if segments > limit || snapshots > snapshotsMax {
		return fmt.Errorf("it keeps %d snapshots and %d bytes of log; the bounds are %d and %d: %w",
			snapshots, segments, snapshotsMax, limit, errNeedsSnapshot)
	}
	return nil
}

// serveInCalm checks that a member serves, and that its state is fresh.
func (w *World) serveInCalm(set ReplicaSet) {
	r := set.ReplicaAt(AnyOf(w, set.Members()))
	if r == nil {
		w.Fail(plan.Calm, fmt.Sprintf("one of the members %v has stopped", set.Members()))
		return
	}

	r.mustSucceed("a request", func(ctx context.Context) error { return set.Probe(ctx, r) })
	r.mustSucceed("a stale read", func(ctx context.Context) error {
		result, err := r.Server.Read(ctx, nil, server.Stale)
		if err == nil && result.Age > r.electionTimeout()+w.CommitTime() {
			err = fmt.Errorf("just after a write, its age is %v", result.Age)
		}
		return err
	})
}

// calmTimeout is how long a call may take in calm. It allows for a snapshot on the slowest disk, and for the slowest messages.
const calmTimeout = 5 * time.Second

// mustSucceed makes one call in calm. Tight limits can refuse any request, so with those it may take several attempts.
func (r *Replica) mustSucceed(what string, call func(context.Context) error) {
	w := r.world
	if w.Plan.Tight {
		w.Await(fmt.Sprint(what, " at ", r), func(context.Context) (err error) {
			r.Bounded(what, calmTimeout, func(ctx context.Context) { err = call(ctx) })
			return err
		})
		return
	}

	r.Bounded(what, calmTimeout, func(ctx context.Context) {
		err := call(ctx)
		if err != nil && w.Context().Err() == nil {
			w.Fail(plan.Calm, fmt.Sprintf("%s at %v has failed, although all is calm: %v", what, r, err))
		}
	})
}

// Conclude carries out one procedure at any member.
func (w standalone) Conclude() {
	c := w.current()
	p, other := AnyOf(w.World, c.Processes()), AnyOf(w.World, c.Members())

	switch w.IntN(3) {
	case 0:
		p.mustSucceed(fmt.Sprint("a transfer to ", other), func(ctx context.Context) error {
			return p.transferTo(ctx, other.id)
		})
	case 1:
		p.mustSucceed("a backup", p.backUpToFile)
	default:
		learner := c.newNode(0).member()
		for _, op := range []core.Operation{
			{Kind: confchange.AddLearner, ID: learner.ID, Address: w.NewPeerAddress()},
			{Kind: confchange.Remove, ID: learner.ID},
		} {
			p.mustSucceed(fmt.Sprint("the change ", op.Kind), func(ctx context.Context) error {
				return direct{}.Change(ctx, p, op)
			})
		}
	}
}
