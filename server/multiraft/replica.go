package multiraft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/internal/resources"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/trunk"
)

// group is what a host has of one group. An operation changes a copy, and publishes it; see Host.exclusively.
type group struct {
	name string
	record
	run     *run  // or nil
	err     error // why the replica has failed, once run is nil
	retired bool  // see isLeaving, once run is nil
}

// run is a replica from its start until it is closed.
type run struct {
	*server.Server
	name    string
	id      core.ReplicaID
	seat    hosting.Seat
	machine io.Closer // or nil

	mu       sync.Mutex
	refusals map[string]int // by a host, since it last accepted a stream
}

func (g *group) runs() bool {
	if g.run == nil || g.isTombstone() {
		return false
	}
	select {
	case <-g.run.Done():
		return false
	default:
		return true
	}
}

// failure returns why a replica that should run does not, or nil.
func (g *group) failure() error {
	if g.run != nil {
		return g.run.Err()
	}
	return g.err
}

// isLeaving reports whether the replica has heard that it is no longer a member. A review then deletes it.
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
		return g.failure()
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
			peerOf(h.config.Address), GroupsMax)
	}
	if need, limit := (h.replicas+1)*descriptorsPerGroup+descriptorsSpare, resources.DescriptorsMax(); need > limit {
		return fmt.Errorf("%w: %s needs %d file descriptors for another group, and may open %d; raise that limit (ulimit -n)",
			ErrFull, peerOf(h.config.Address), need, limit)
	}
	h.replicas++
	return nil
}

func (h *Host) unreserve() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.replicas--
}

// recover continues with a group after the host has started.
func (h *Host) recover(g group) error {
	switch {
	case g.isTombstone():
		return h.deleteData(&g)
	case g.run == nil && (g.State == stateNew || g.State == stateRunning):
		return h.start(&g)
	}
	return nil
}

// mayCreate returns an error if a new replica must not take the place of g. id is zero if it has not been chosen yet.
func (h *Host) mayCreate(g *group, cluster core.ClusterID, id core.ReplicaID, founder bool) error {
	switch at := peerOf(h.config.Address); {
	case g.State == stateDamaged:
		return fmt.Errorf("%w: %s: %w", ErrInvalid, at, g.err)
	case g.State == stateRemoved && founder || slices.Contains(g.removedClusters(), cluster):
		return fmt.Errorf("%w: %s remembers a group %q; choose another name, or restore a backup", ErrRemoved, at, g.name)
	case g.ID != 0 && g.Cluster != cluster && (founder || g.hasReplica()):
		return fmt.Errorf("%w: %q at %s", ErrExists, g.name, at)
	case g.Cluster != cluster || id == 0:
	case id < g.ID || id == g.ID && g.isTombstone():
		return fmt.Errorf("%w: replica %d of group %q has left %s, and never returns", ErrInvalid, id, g.name, at)
	case id > g.ID && g.hasReplica() && g.failure() == nil:
		return fmt.Errorf("%s still has replica %d of group %q", at, g.ID, g.name)
	}
	return nil
}

// create starts a new replica, unless it exists. It takes the place of an earlier replica that has failed.
func (h *Host) create(g group, r record) error {
	if g.State == "" { // the operator may have put a data directory there
		if err := h.reload(&g); err != nil {
			return err
		}
	}
	if err := h.mayCreate(&g, r.Cluster, r.ID, len(r.Founding) > 0); err != nil {
		return err
	}
	if g.hasReplica() && g.ID == r.ID {
		if g.run == nil && g.State == stateNew {
			return h.start(&g)
		}
		return nil
	}
	if g.State != "" {
		if err := h.erase(&g, stateLeft, nil); err != nil {
			return err
		}
	}
	if err := h.reserve(); err != nil {
		return err
	}
	r.Removed = g.removedClusters()
	g.record, g.err, g.retired = r, nil, false
	c, err := h.configure(&g)
	saved := err == nil && h.save(&g)
	if h.unreserve(); err != nil {
		return err
	} else if !saved {
		return errors.Join(g.err, closeMachine(c))
	}
	return h.launch(&g, c)
}

// trailingBytes is the default of core.Limits.TrailingBytes. A leader keeps more for followers that are catching up.
const trailingBytes = hosting.LogBytesMin / 8

// configure returns the settings of a replica.
func (h *Host) configure(g *group) (*server.Config, error) {
	c := &server.Config{Tick: 50 * time.Millisecond, ElectionTicks: 30, HeartbeatTicks: 5, Limits: core.DefaultLimits(),
		Logger: h.config.Logger.With("group", g.name)}
	c.Limits.TrailingBytes = trailingBytes
	fix := func() {
		c.ID, c.Cluster, c.Dir, c.Founding, c.Address = g.ID, g.Cluster, h.dataDir(g.name), g.Founding, h.config.Address
		c.Listener, c.Dial, c.ForbidFounding = h.config.Listener, nil, false // launch replaces the first two
	}
	fix()
	c.Listener = nil
	err := h.config.Configure(g.name, c)
	if fix(); err == nil {
		if err = c.Check(); err != nil {
			err = errors.Join(err, closeMachine(c))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: Configure at %s, for group %q: %w", ErrInvalid, peerOf(h.config.Address), g.name, err)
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
		return h.fail(g, refusef("%s is gone, and with it the replica's votes. Put it back, or rebuild the replica with "+
			"Move from this host to itself", h.dataDir(g.name)))
	}
	c, err := h.configure(g)
	if err != nil {
		return h.fail(g, err)
	}
	return h.launch(g, c)
}

func (h *Host) fail(g *group, err error) error {
	if g.err == nil || g.err.Error() != err.Error() {
		h.config.Logger.Error("cannot start a replica", "group", g.name, "error", err)
	}
	g.err = err
	h.publish(g)
	return err
}

func (h *Host) launch(g *group, c *server.Config) (err error) {
	r := &run{name: g.name, id: g.ID, refusals: map[string]int{}}
	r.machine, _ = c.Machine.(io.Closer)
	r.seat.Budgets, r.seat.Epoch = h.budgets, h.epoch
	env := hosting.EnvOf(c)
	env.Seat = &r.seat
	env.Journal = h.journal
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
	r.Server, err = server.Start(*c)
	<-h.syncing
	if err != nil {
		close(started)
		return h.fail(g, errors.Join(err, closeMachine(c)))
	}
	before := g.record
	g.run, g.State, g.Founding = r, stateRunning, nil
	if before.State != stateRunning && !h.save(g) {
		err, g.record = g.err, before
		_ = h.stop(g, false)
		return h.fail(g, err)
	}
	g.err, g.retired = nil, false
	h.publish(g)
	close(started)
	return nil
}

// resignMax bounds the wait for a transfer of leadership before a replica stops.
const resignMax = 5 * time.Second

// stop closes the replica, if it is open.
func (h *Host) stop(g *group, graceful bool) error {
	r := g.run
	if r == nil {
		return nil
	}
	if graceful {
		ctx, cancel := context.WithTimeout(h.context, resignMax)
		_ = r.Resign(ctx) // otherwise the group holds an election
		cancel()
	}
	// A state machine that is stuck must not keep the slot.
	h.syncing <- struct{}{}
	lease := time.AfterFunc(resignMax, func() { <-h.syncing })
	err := r.Close()
	if lease.Stop() {
		<-h.syncing
	}
	if r.machine != nil {
		err = errors.Join(err, r.machine.Close())
	}
	g.noteMembers()
	g.retired = g.isLeaving()
	h.mu.Lock()
	g.run, g.err = nil, r.Err()
	h.groups[g.name] = *g
	h.commands += r.Measures().Commits.Read().Count
	h.mu.Unlock()
	if err != nil {
		return fmt.Errorf("multiraft: close group %q: %w", g.name, err)
	}
	return nil
}

// erase deletes a replica permanently, and leaves a record in the given state. hosts, if any, are where the group continues.
func (h *Host) erase(g *group, why state, hosts []string) error {
	if !g.isTombstone() || g.State == stateLeft && why == stateRemoved {
		if g.noteMembers(); len(hosts) > 0 {
			g.Hosts = hosts
		}
		if g.State, g.Founding = why, nil; !h.save(g) {
			return g.err
		}
		h.config.Logger.Info("deleting a replica", "group", g.name, "replica", g.ID, "state", why)
	}
	_ = h.stop(g, why == stateLeft) // its data no longer matters
	return h.deleteData(g)
}

// hostPatience is how long a replica waits for an unreachable host before it tries another address.
const hostPatience = time.Second

// dial opens a replica's stream to a host. A leader first invites a member that has no replica yet.
func (h *Host) dial(ctx context.Context, r *run, address string) (net.Conn, error) {
	if r.Server == nil {
		return nil, server.ErrClosed
	}
	s, err := h.mux.Open(ctx, address, r.name, hostPatience)
	if errors.Is(err, trunk.RefusedAbsent) || errors.Is(err, trunk.RefusedRemoved) {
		if errors.Is(err, trunk.RefusedRemoved) {
			r.seat.Doubted.Store(true)
		}
		if r.seat.Replica.View().Leader == r.id {
			if failed := h.invite(ctx, r, address); failed != nil {
				err = failed
			} else {
				s, err = h.mux.Open(ctx, address, r.name, hostPatience)
			}
		}
	}
	r.mu.Lock()
	refusals := r.refusals[address]
	if r.refusals[address]++; err == nil {
		delete(r.refusals, address)
	}
	r.mu.Unlock()
	if err != nil {
		// A thousand groups must not ask a host several times a second for replicas that it lacks.
		sleep(ctx, min(time.Duration(refusals)*50*time.Millisecond, hostPatience))
		return nil, err
	}
	return s, nil
}

// accept implements trunk.Config.Accept.
func (h *Host) accept(name string, s *trunk.Stream) trunk.Refusal {
	if name == controlStream {
		return h.acceptRequest(s)
	}
	switch g := h.group(name); {
	case g.runs():
		if !g.run.seat.Replica.Take(s) {
			return trunk.RefusedBusy
		}
		return 0
	case g.State == stateRemoved:
		return trunk.RefusedRemoved
	case g.hasReplica() && g.failure() == nil:
		return trunk.RefusedStopped
	}
	return trunk.RefusedAbsent
}
