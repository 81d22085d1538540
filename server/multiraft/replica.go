package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cause"
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/internal/resources"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/trash"
)

// group is what a host has of one group. An operation changes a copy, and publishes it; see Host.exclusively.
type group struct {
	name string
	record
	run     *run  // or nil
	err     error // why the replica has failed, once run is nil
	retired bool  // see isLeaving, once run is nil

	refused     error // why the directory of a group without a replica is not taken in
	starting    bool  // Start has not reached it yet
	unjournaled bool  // see separateCopies
	// createdAt is when a replica was last created here. If that fails, the next one waits for backoff.
	createdAt time.Time
	backoff   time.Duration
}

// run is a replica from its start until it is closed.
type run struct {
	*server.Server
	name    string
	id      core.ReplicaID
	seat    hosting.Seat
	machine io.Closer // or nil

	closing  atomic.Bool
	aborted  atomic.Pointer[error] // why the host has failed it
	closed   chan struct{}         // closed once the server and the state machine are
	closeErr error                 // valid from then on

	mu       sync.Mutex
	samples  [2]sample      // of the last two examinations, the older first
	refusals map[string]int // by a host, since it last accepted a stream
}

// beginClose closes the replica in the background. Host.stop waits for that.
func (r *run) beginClose() {
	if r.closing.Swap(true) {
		return
	}
	go func() {
		defer close(r.closed)
		r.closeErr = r.Close()
		if r.machine != nil {
			r.closeErr = errors.Join(r.closeErr, r.machine.Close())
		}
	}()
}

// abort makes the replica fail.
func (r *run) abort(why error) {
	r.aborted.CompareAndSwap(nil, &why)
	r.beginClose()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (g *group) runs() bool {
	return g.run != nil && !g.isTombstone() && !g.run.closing.Load() && !isClosed(g.run.Done())
}

// failure returns why a replica that should run does not, or nil.
func (g *group) failure() error {
	if g.run == nil {
		return g.err
	}
	if why := g.run.aborted.Load(); why != nil {
		return *why
	}
	return g.run.Err()
}

// isLeaving reports whether the replica has heard that it is no longer a member. The catalog has to confirm that.
func (g *group) isLeaving() bool {
	if g.run == nil {
		return g.retired
	}
	v := g.run.seat.Replica.View()
	return v.Committed.Retired(g.ID) || g.run.seat.Retired.Load() && (v.Leader == 0 || !g.runs())
}

// noteMembers brings the record up to date with the replica.
func (g *group) noteMembers() { g.Hosts, g.Voters = g.hosts(), g.voters() }

func (g *group) whyNotRunning() error {
	switch {
	case g.State == stateRemoved:
		return ErrRemoved
	case !g.hasReplica() || g.isLeaving():
		return errors.New("Placement tells which hosts have one")
	case g.failure() != nil:
		return cause.ReplicaFailed.Mark(g.failure())
	}
	return errors.New("it is stopped, or still starting")
}

func (h *Host) publish(g *group) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if old := h.groups[g.name]; old.hasReplica() {
		h.replicas--
	}
	if g.hasReplica() {
		h.replicas++
	}
	h.groups[g.name] = *g
	if g.State == "" && g.refused == nil {
		delete(h.groups, g.name)
	}
}

// A replica holds five descriptors, and more while it rotates its log or moves a snapshot. descriptorsSpare are left for
// the trunks and the application.
const (
	descriptorsPerGroup = 7
	descriptorsSpare    = 128
)

// reserve counts a replica that is about to be created, until unreserve.
func (h *Host) reserve() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.replicas >= GroupsMax {
		return fmt.Errorf("%w: %s holds %d groups, which is the limit; add a host, or remove groups", ErrFull,
			h.address, GroupsMax)
	}
	if need, limit := (h.replicas+1)*descriptorsPerGroup+descriptorsSpare, resources.DescriptorsMax(); need > limit {
		return fmt.Errorf("%w: %s needs %d file descriptors for another group, and may open %d; raise that limit (ulimit -n)",
			ErrFull, h.address, need, limit)
	}
	h.replicas++
	return nil
}

func (h *Host) unreserve() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.replicas--
}

// recover continues with a group whose record has just been read.
func (h *Host) recover(g group) (err error) {
	g.starting = false
	h.publish(&g)
	if g.run == nil && (g.State == stateNew || g.State == stateRunning) {
		err = h.start(&g)
	}
	return errors.Join(err, h.eraseIfObsolete(&g), h.finishErase(&g))
}

// trailingBytes is the default of core.Limits.TrailingBytes. A leader keeps more for followers that are catching up.
const trailingBytes = hosting.LogBytesMin / 8

// configure returns the settings of a replica. founds says that the replica would found its group.
func (h *Host) configure(g *group, founds bool) (*server.Config, error) {
	c := &server.Config{Tick: 50 * time.Millisecond, ElectionTicks: 30, HeartbeatTicks: 5, Limits: core.DefaultLimits(),
		Logger: h.config.Logger.With("group", g.name)}
	c.Limits.TrailingBytes = trailingBytes
	fix := func() {
		c.ID, c.Cluster, c.Dir, c.Founding, c.Address = g.ID, g.Cluster, h.dataDir(g.name), g.Founding, h.config.Address
		c.Listener, c.Dial, c.ForbidFounding = h.config.Listener, nil, false // launch replaces the first two
	}
	fix()
	c.Listener = nil

	h.mu.Lock()
	h.configuring[g.name] = time.Now()
	h.mu.Unlock()
	err := h.config.Configure(g.name, c)
	h.mu.Lock()
	delete(h.configuring, g.name)
	h.mu.Unlock()

	// The server would also refuse a founder that joins late, so the host applies ForbidFounding itself.
	var forbidden error
	if founds && c.ForbidFounding {
		forbidden = refusef("founding is forbidden. For a new group, allow it once. If the group has run before, start " +
			"the hosts that have it, or restore a backup")
	}
	fix()
	if err == nil {
		if err = cmp.Or(forbidden, c.Check()); err != nil {
			err = errors.Join(err, closeMachine(c))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: Configure at %s, for group %q: %w", ErrInvalid, h.address, g.name, err)
	}
	return c, nil
}

func closeMachine(c *server.Config) error {
	if machine, ok := c.Machine.(io.Closer); ok {
		return machine.Close()
	}
	return nil
}

// start starts the replica that a record describes.
func (h *Host) start(g *group) error {
	isNew := g.State == stateNew || g.State == stateHeld
	if _, err := datadir.ReadIdentity(h.dataDir(g.name)); errors.Is(err, fs.ErrNotExist) && !isNew {
		return h.fail(g, refusef("%s is gone, and with it the replica's votes. Put it back", h.dataDir(g.name)))
	}
	if err := h.checkOriginal(g); err != nil {
		return h.fail(g, err)
	}
	c, err := h.configure(g, false)
	if err != nil {
		return h.fail(g, err)
	}
	return h.launch(g, c, g.running())
}

func (h *Host) fail(g *group, err error) error {
	if g.err == nil || g.err.Error() != err.Error() {
		h.config.Logger.Error("a replica has failed", "group", g.name, "error", err)
	}
	g.err = err
	h.publish(g)
	return err
}

// running returns the record of a replica that has started.
func (r record) running() record {
	r.State = stateRunning
	r.Founding = nil
	return r
}

// launch starts a replica, and then gives it the record running.
func (h *Host) launch(g *group, c *server.Config, running record) (err error) {
	if c.SnapshotDir != "" && g.State != stateRunning { // it may hold the backups of an earlier replica
		if err := trash.MakeRoom(c.SnapshotDir); err != nil {
			return h.fail(g, errors.Join(err, closeMachine(c)))
		}
	}

	r := &run{name: g.name, id: c.ID, closed: make(chan struct{}), refusals: map[string]int{}}
	r.machine, _ = c.Machine.(io.Closer)
	r.seat.Budgets, r.seat.Epoch = h.budgets, h.epoch
	r.seat.Moved = h.hasMovedFrom(g.Hosts)
	env := hosting.EnvOf(c)
	env.Seat = &r.seat
	h.registerBudgets(env.Audit)
	if !g.unjournaled {
		env.Journal = h.journal
	}
	started := make(chan struct{})
	c.Listener = nil
	c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		select {
		case <-started:
			return h.dial(ctx, r, address)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	h.mu.Lock()
	h.budgets.Divide(h.replicas)
	h.mu.Unlock()
	h.syncing <- struct{}{}
	release := hosting.Lease(h.syncing, resignMax)
	r.Server, err = server.Start(*c)
	release()
	if err != nil {
		close(started)
		return h.fail(g, errors.Join(err, closeMachine(c)))
	}

	before := g.record
	g.run = r
	g.record = running
	if before.State != stateRunning && !h.save(g) {
		err, g.record = g.err, before
		_ = h.stop(g, false)
		return h.fail(g, err)
	}
	g.err, g.retired = nil, false
	h.observeRescue(g) // first, or the other side would take the rescued membership for an ordinary change
	h.publish(g)
	h.observe(g.describe())
	h.enforce(*g)
	h.locateMembers(r)
	close(started)
	return nil
}

// resignMax bounds the wait for a transfer of leadership before a replica stops.
const resignMax = 5 * time.Second

// resign transfers leadership away from a replica that is about to stop.
func (h *Host) resign(r *run) {
	ctx, cancel := context.WithTimeout(h.context, resignMax)
	defer cancel()
	_ = r.Resign(ctx) // otherwise the group holds an election
}

// stop closes the replica, if it is open.
func (h *Host) stop(g *group, graceful bool) error {
	r := g.run
	if r == nil {
		return nil
	}
	if graceful {
		h.resign(r)
	}

	h.syncing <- struct{}{}
	release := hosting.Lease(h.syncing, resignMax)
	r.beginClose()
	<-r.closed
	release()

	g.noteMembers()
	g.retired = g.isLeaving()
	g.err = g.failure()
	g.run = nil
	h.mu.Lock()
	h.groups[g.name] = *g
	h.commands += r.Measures().Commits.Read().Count
	h.mu.Unlock()

	if r.closeErr != nil {
		return fmt.Errorf("multiraft: close group %q: %w", g.name, r.closeErr)
	}
	return nil
}
