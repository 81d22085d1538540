package multiraft

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/backupfile"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/internal/trash"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// Restore creates a group from a backup that server.Server.Backup has written, with a voter on each of the given hosts,
// which must include this one. It waits for all of them to be up, and returns when all vote.
//
// If any host that answers has a replica of a group with this name, the error is [ErrExists]; see [Host.Replace]. Of several
// concurrent calls, one succeeds. Restore stops no group. If one whose hosts were all silent returns, both run, and
// [Status] reports the name as "contested".
//
// Nothing changes until the whole backup is verified, and the state machine has restored it. From then on the group serves,
// and its other voters are added even if ctx is done; [Status] reports it until they are. If ctx is done first, one Read
// of backup may still be in progress.
func (h *Host) Restore(ctx context.Context, name string, backup io.Reader, hosts ...string) error {
	r := &restoration{host: h, name: name, hosts: hosts}
	return r.run(ctx, backup)
}

// Replace is like [Host.Restore], but takes the name from the existing groups, whether or not they have a quorum: those
// that this host can find or has heard of, and the one that made the backup. If the backup cannot be restored, they continue.
//
// Each host stops its old replica as soon as it hears of the new group, and sets the files aside. Until then, old hosts that
// form a quorum keep serving, and the new group lacks their writes. So unless Replace has reached a majority of the old
// voters, each host keeps the files and reports the group as "fenced" until an operator deletes them.
func (h *Host) Replace(ctx context.Context, name string, backup io.Reader, hosts ...string) error {
	r := &restoration{host: h, name: name, hosts: hosts, replaces: true}
	return r.run(ctx, backup)
}

// restoration is a call of Restore or Replace.
type restoration struct {
	host     *Host
	name     string
	hosts    []string
	replaces bool

	cluster  core.ClusterID // of the new incarnation
	began    time.Time
	known    catalog.Group    // what this host knew of the name at the call
	previous []core.ClusterID // the incarnations that claimed the name at the call
	source   core.ClusterID   // the incarnation that made the backup
	survey   []reply          // the latest of a settled host
	others   []string         // the hosts but this one, as in their Config.Address
}

func (r *restoration) run(ctx context.Context, backup io.Reader) error {
	h := r.host
	if err := errors.Join(checkName(r.name), h.checkFounders(numbered(r.hosts))); err != nil {
		return err
	}
	if !hasHost(r.hosts, h.address) {
		return fmt.Errorf("%w: restore a group on one of its hosts, and not on %s", ErrInvalid, h.address)
	}

	// The group must not mix with the one that made the backup, nor with another restore of it.
	r.cluster = core.ClusterID(rand.Uint64() | 1)
	r.began = time.Now()
	r.known = h.catalog.Group(r.name)
	if err := h.retry(ctx, r.prepare); err != nil {
		return err
	}
	if err := h.await(ctx, func() error { return r.begin(ctx, backup) }); err != nil {
		h.noteFailedRestore(r.name)
		if err == ctx.Err() {
			return fmt.Errorf("multiraft: group %q may or may not have been restored: %w", r.name, err)
		}
		return err
	}

	if r.replaces {
		r.removePrevious(ctx)
	}

	if err := h.retry(ctx, func(ctx context.Context) error { return h.grow(ctx, r.name, r.cluster) }); err != nil {
		return fmt.Errorf("multiraft: group %q was restored, but does not have all its voters: %w", r.name, err)
	}
	if g := h.group(r.name); g.runs() && len(g.run.seat.Replica.View().Latest.Voters) < len(r.hosts) {
		return fmt.Errorf("%w: group %q was restored, but another call has changed its voters", ErrInvalid, r.name)
	}
	return nil
}

// removePrevious tries once to prove that the replaced groups have no quorum left. Otherwise their replicas stay fenced.
func (r *restoration) removePrevious(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout+closeMax)
	defer cancel()
	each(r.previous, surveyMax, func(cluster core.ClusterID) {
		if ended, _ := r.host.removeReplicas(ctx, r.name, cluster, r.survey); ended != nil {
			r.host.note(r.name, *ended)
		}
	})
}

// noteFailedRestore serves programs that call Remove after a failed Restore, as v0.3.0 required.
func (h *Host) noteFailedRestore(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failedRestores = append(h.failedRestores[max(len(h.failedRestores)+1-GroupsMax, 0):], name)
}

// isUnusedAfterRestore reports whether a restore on this host has failed, and no group is known to have had its name.
func (h *Host) isUnusedAfterRestore(ctx context.Context, name string) bool {
	unlock, err := h.acquire(ctx, name) // a restore whose caller has given up may still be installing its replica
	if err != nil {
		return false
	}
	defer unlock()
	if len(h.catalog.Group(name).Incarnations) > 0 {
		return false
	}

	h.mu.RLock()
	defer h.mu.RUnlock()
	return slices.Contains(h.failedRestores, name)
}

// prepare checks that the name is available, and that each host can take a replica.
func (r *restoration) prepare(ctx context.Context) error {
	h := r.host
	survey := h.survey(ctx, []string{r.name}, r.hosts)
	if r.survey == nil && r.previous == nil {
		r.previous = r.predecessors(survey)
	}
	if err := checkSettled(r.hosts, survey); err != nil {
		return err
	}
	r.survey = survey
	if err := r.checkName(r.survey); err != nil {
		return err
	}

	r.others = nil
	check := func(int) *request { return &request{Kind: requestCheck, Group: r.name, Cluster: r.cluster} }
	for _, p := range h.callAll(ctx, r.hosts, check) {
		occupied := errors.Is(p.err, ErrExists)
		switch {
		case occupied && !r.replaces:
			return fmt.Errorf("%s still has a replica of the removed group %q", p.host, r.name)
		case p.err != nil && !occupied:
			return p.err
		case peerOf(p.Address) != p.host:
			return errAlias(p.host, p.Address)
		case p.host != h.address:
			r.others = append(r.others, p.Address)
		}
	}
	return nil
}

// predecessors returns the incarnations that claim the name, except those that a concurrent call has begun.
func (r *restoration) predecessors(survey []reply) (all []core.ClusterID) {
	for _, i := range withReplicas(r.host.catalog.Group(r.name), survey).Claimants() {
		if _, knew := r.known.Find(i.Cluster); knew || i.Began <= r.began.UnixMicro() {
			all = append(all, i.Cluster)
		}
	}
	return all
}

func (r *restoration) checkName(replies []reply) error {
	if p := r.host.placements(replies)[r.name]; p != nil && !r.replaces {
		return fmt.Errorf("%w: %q is on %q; use Replace, or choose another name", ErrExists, r.name, p.holders)
	}
	for _, i := range withReplicas(r.host.catalog.Group(r.name), replies).Claimants() {
		if !slices.Contains(r.previous, i.Cluster) {
			return fmt.Errorf("%w: %q was created or restored during this call", ErrExists, r.name)
		}
	}
	return nil
}

// begin reads the backup, reserves the name, and starts the first replica.
func (r *restoration) begin(ctx context.Context, backup io.Reader) error {
	h := r.host
	staged := filepath.Join(h.groupsDir(), stagingName, fmt.Sprintf("%s.%016x", r.name, uint64(r.cluster)))
	defer h.system.RemoveAll(staged) // it holds only a copy of the backup; Start repeats this
	if err := r.stage(staged, contextReader{ctx, backup}); err != nil {
		return fmt.Errorf("multiraft: restore group %q: %w", r.name, err)
	}

	var installed error
	err := h.retry(ctx, func(ctx context.Context) error {
		if err := r.prepare(ctx); err != nil {
			return err
		}
		replies, release, err := h.hold(ctx, reservation{Group: r.name, Cluster: r.cluster}, answered(r.survey))
		defer release()
		if err := cmp.Or(err, r.checkName(replies), ctx.Err()); err != nil {
			return err
		}

		unlock, err := h.acquire(ctx, r.name)
		if err != nil {
			return err
		}
		defer unlock()
		installed = r.install(h.group(r.name), staged)
		return nil
	})
	return cmp.Or(err, installed)
}

// stage makes a data directory from the backup.
func (r *restoration) stage(dir string, backup io.Reader) error {
	var read bytes.Buffer
	head, err := backupfile.ReadHead(bufio.NewReader(io.TeeReader(backup, &read)))
	if err != nil {
		return err
	}
	r.source = head.Cluster

	first := core.Member{ID: 1, Address: r.host.config.Address}
	_, err = server.Restore(dir, r.cluster, first, io.MultiReader(&read, backup))
	return err
}

// contextReader fails once its context is done.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(b)
}

// install starts the staged replica in the place of g. If that fails, it brings g back.
func (r *restoration) install(g group, staged string) error {
	h := r.host
	if err := h.refresh(&g); err != nil {
		return err
	}
	if g.hasReplica() && (!r.replaces || !slices.Contains(r.previous, g.Cluster)) {
		return fmt.Errorf("%w: %q at %s", ErrExists, r.name, h.address)
	}
	if g.run != nil {
		h.resign(g.run)
		if err := h.stopUnlessStuck(&g); err != nil {
			g.run.abort(err)
			return err
		}
	}

	if !g.hasReplica() {
		if err := h.vacate(&g); err != nil {
			return err
		}
		if err := h.reserve(); err != nil {
			return err
		}
		defer h.unreserve()
	}

	before := g
	old := trash.Item{Group: r.name, At: time.Now(), Cluster: g.Cluster, Fenced: true}
	var err error
	if g.hasReplica() {
		err = h.setAside(old)
	}
	if err == nil {
		err = r.start(g, staged)
	}
	if err != nil {
		return errors.Join(err, r.undo(before, old))
	}
	return nil
}

// start starts the staged replica in a vacant place. Until it runs, its record is a tombstone: no other host hears of it,
// and after a crash it is set aside.
func (r *restoration) start(old group, staged string) error {
	h := r.host
	failed := trash.Item{Group: r.name, At: time.Now(), Cluster: r.cluster}
	g := group{name: r.name}
	g.record = record{State: stateLeft, Cluster: r.cluster, Removed: old.removedClusters(), SetAside: failed.String()}
	if vacant, err := trash.IsVacant(h.dataDir(r.name)); !vacant {
		return cmp.Or(err, refusef("%s holds other files; move them away", h.dataDir(r.name)))
	}
	if !h.save(&g) {
		return g.err
	}
	if err := trash.MoveInto(staged, h.dataDir(r.name)); err != nil {
		return err
	}

	running := record{State: stateRunning, Cluster: r.cluster, ID: 1, Removed: g.Removed, Grow: r.others}
	running.Origin = catalog.Origin{Adopted: true, Restored: true, Began: h.catalog.Group(r.name).Stamp(time.Now().UnixMicro())}
	if r.replaces {
		running.Removed = withCluster(running.Removed, r.source)
		for _, cluster := range r.previous {
			running.Removed = withCluster(running.Removed, cluster)
		}
	}
	c, err := h.configure(&group{name: r.name, record: running}, false)
	if err != nil {
		return err
	}
	return h.launch(&g, c, running)
}

// undo brings back what the host had before install.
func (r *restoration) undo(before group, old trash.Item) error {
	h := r.host
	g := h.group(r.name)
	if err := h.finishErase(&g); err != nil {
		return err
	}
	if before.State == "" {
		return h.forget(r.name)
	}

	if before.hasReplica() {
		if err := h.trash.TakeBack(old); err != nil {
			return err
		}
		h.listTrash()
	}
	if before.State == stateDamaged { // its directory has supplied the cluster and the ID
		before.State = stateStopped
	}
	if !h.save(&before) {
		return before.err
	}
	return h.recover(before)
}

// grow adds the other voters of a restored group, and returns nil once they vote.
func (h *Host) grow(ctx context.Context, name string, cluster core.ClusterID) error {
	g := h.group(name)
	switch {
	case g.Cluster != cluster || h.judge(&g).Order == rules.Removed:
		return fmt.Errorf("%w: %q, during its restore", ErrRemoved, name)
	case g.State == stateLeft: // it has been moved, which waits for the other voters
		return nil
	case !g.runs():
		return fmt.Errorf("group %q: %w", name, g.whyNotRunning())
	}
	if err := g.run.Barrier(ctx); err != nil {
		return fmt.Errorf("group %q: %w", name, err)
	}

	v := g.run.seat.Replica.View()
	c := v.Latest
	if operations := g.pendingVoters(c); len(operations) > 0 {
		return g.run.change(ctx, c, operations...)
	}

	for _, id := range c.Learners {
		if g.run.seat.Replica.HasMet(id) {
			continue
		}
		// The leader would do this too, but cannot report a refusal.
		err := h.invite(ctx, g.run, c.Member(id).Address)
		if errors.Is(err, ErrExists) {
			return fmt.Errorf("%s still has a replica of the replaced group %q", c.Member(id).Address, name)
		}
		if err != nil {
			return err
		}
	}
	if c.EntryID != v.Committed.EntryID || c.IsJoint() || len(c.Planned) > 0 {
		return errMoving
	}

	return h.exclusively(ctx, name, func(g group) error {
		if g.Cluster != cluster || len(g.Grow) == 0 {
			return nil
		}
		g.Grow = nil
		return h.recordMembers(g)
	})
}

// pendingVoters returns the operations that add the other voters of a restored group, unless its membership c plans them.
// Until then, only the record of the first replica knows of them.
func (g *group) pendingVoters(c *core.Configuration) (operations []core.Operation) {
	if c.HighestID() != 1 {
		return nil
	}
	for _, m := range numbered(g.Grow) {
		operations = append(operations, core.Operation{Kind: confchange.AddVoter, ID: 1 + m.ID, Address: m.Address})
	}
	return operations
}
