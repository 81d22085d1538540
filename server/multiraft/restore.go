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
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/backupfile"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/trash"
)

// Restore creates a group from a backup that server.Server.Backup has written, with a voter on each of the given hosts,
// which must include this one. It waits for all of them to be up, and returns when all vote.
//
// If any host that answers has a replica of a group with this name, the error is [ErrExists]; see [Host.Replace]. Of
// several concurrent calls, one succeeds. Restore stops no group. If one whose hosts were all silent returns, both run,
// and [Status] reports the name as "contested".
//
// Nothing changes until the whole backup is verified, and the state machine has restored it. From then on the group
// serves, and its other voters are added even if ctx is done; [Status] reports it until they are. If ctx is done first,
// one Read of backup may still be in progress.
func (h *Host) Restore(ctx context.Context, name string, backup io.Reader, hosts ...string) error {
	r := &restoration{host: h, name: name, hosts: hosts}
	return r.run(ctx, backup)
}

// Replace is like [Host.Restore], but takes the name from the existing groups, whether or not they have a quorum: those
// that this host can find or has heard of, and the one that made the backup, if it has this name. If the backup cannot
// be restored, they continue.
//
// Each host stops its old replica as soon as it hears of the new group, and sets the files aside. Until then, old hosts
// that form a quorum keep serving, and the new group lacks their writes. So unless Replace has reached a majority of
// the old voters, each host keeps the files and reports the group as "fenced" until an operator deletes them.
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
	survey   []exchange.Reply // the latest of a settled host
	others   []string         // the hosts but this one, as in their Config.Address
}

func (r *restoration) run(ctx context.Context, backup io.Reader) error {
	h := r.host
	if err := errors.Join(checkName(r.name), h.checkFounders(numbered(r.hosts))); err != nil {
		return err
	}
	if !addrs.Has(r.hosts, h.address) {
		return fmt.Errorf("%w: restore a group on one of its hosts, and not on %s", ErrInvalid, h.address)
	}

	// The group must not mix with the one that made the backup, nor with another restore of it.
	r.cluster = core.ClusterID(rand.Uint64() | 1)
	r.began = time.Now()
	r.known = h.catalog.Group(r.name)
	if err := h.tasks.Retry(ctx, r.prepare); err != nil {
		return err
	}
	if err := h.tasks.Await(ctx, func() error { return r.begin(ctx, backup) }); err != nil {
		h.noteFailedRestore(r.name)
		if err == ctx.Err() {
			return fmt.Errorf("multiraft: group %q may or may not have been restored: %w", r.name, err)
		}
		return err
	}

	if r.replaces {
		r.removePrevious(ctx)
	}

	grow := func(ctx context.Context) error { return h.mover.grow(ctx, r.name, r.cluster) }
	if err := h.tasks.Retry(ctx, grow); err != nil {
		return fmt.Errorf("multiraft: group %q was restored, but does not have all its voters: %w", r.name, err)
	}
	if g := h.table.group(r.name); g.runs() && len(g.run.seat.Replica.View().Latest.Voters) < len(r.hosts) {
		return fmt.Errorf("%w: group %q was restored, but another call has changed its voters", ErrInvalid, r.name)
	}
	return nil
}

// removePrevious tries once to prove that the replaced groups have no quorum left. Otherwise their replicas stay
// fenced.
func (r *restoration) removePrevious(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, exchange.SurveyTimeout+closeMax)
	defer cancel()
	tasks.Each(r.previous, exchange.SurveyMax, func(cluster core.ClusterID) {
		if ended, _ := r.host.removeReplicas(ctx, r.name, cluster, r.survey); ended != nil {
			r.host.catalog.Note(r.name, *ended)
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
	unlock, err := h.table.acquire(ctx, name) // a restore whose caller has given up may still be installing its replica
	if err != nil {
		return false
	}
	defer unlock()
	if len(h.catalog.Group(name).Incarnations) > 0 {
		return false
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Contains(h.failedRestores, name)
}

// prepare checks that the name is available, and that each host can take a replica.
func (r *restoration) prepare(ctx context.Context) error {
	h := r.host
	survey := h.peers.Survey(ctx, []string{r.name}, r.hosts)
	if r.survey == nil && r.previous == nil {
		r.previous = r.predecessors(survey)
	}
	if err := exchange.CheckSettled(r.hosts, survey); err != nil {
		return err
	}
	r.survey = survey
	if err := r.checkName(r.survey); err != nil {
		return err
	}

	r.others = nil
	check := func(int) *exchange.Request {
		return &exchange.Request{Kind: exchange.Check, Group: r.name, Cluster: r.cluster}
	}
	for _, p := range h.peers.CallAll(ctx, r.hosts, check) {
		occupied := errors.Is(p.Err, ErrExists)
		switch {
		case occupied && !r.replaces:
			return fmt.Errorf("%s still has a replica of the removed group %q", p.Host, r.name)
		case p.Err != nil && !occupied:
			return p.Err
		case addrs.Peer(p.Address) != p.Host:
			return errAlias(p.Host, p.Address)
		case p.Host != h.address:
			r.others = append(r.others, p.Address)
		}
	}
	return nil
}

// predecessors returns the incarnations that claim the name, except those that a concurrent call has begun.
func (r *restoration) predecessors(survey []exchange.Reply) (all []core.ClusterID) {
	for _, i := range withReplicas(r.host.catalog.Group(r.name), survey).Claimants() {
		if _, knew := r.known.Find(i.Cluster); knew || i.Began <= r.began.UnixMicro() {
			all = append(all, i.Cluster)
		}
	}
	return all
}

func (r *restoration) checkName(replies []exchange.Reply) error {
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
	staged := h.dir.StagingPath(r.name, r.cluster)
	defer h.system.RemoveAll(staged) // it holds only a copy of the backup; Start repeats this
	if err := r.stage(staged, contextReader{ctx, backup}); err != nil {
		return fmt.Errorf("multiraft: restore group %q: %w", r.name, err)
	}

	var installed error
	err := h.tasks.Retry(ctx, func(ctx context.Context) error {
		if err := r.prepare(ctx); err != nil {
			return err
		}
		replies, release, err := h.peers.Hold(ctx, exchange.Reservation{Group: r.name, Cluster: r.cluster},
			exchange.Answered(r.survey))
		defer release()
		if err := cmp.Or(err, r.checkName(replies), ctx.Err()); err != nil {
			return err
		}

		unlock, err := h.table.acquire(ctx, r.name)
		if err != nil {
			return err
		}
		defer unlock()
		installed = r.install(h.table.group(r.name), staged)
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
	if err := h.intake.refresh(&g); err != nil {
		return err
	}
	if g.HasReplica() && (!r.replaces || !slices.Contains(r.previous, g.Cluster)) {
		return fmt.Errorf("%w: %q at %s", ErrExists, r.name, h.address)
	}
	if g.run != nil {
		h.table.resign(g.run)
		if err := h.table.stopUnlessStuck(&g); err != nil {
			g.run.abort(err)
			return err
		}
	}

	if !g.HasReplica() {
		if err := h.eraser.vacate(&g); err != nil {
			return err
		}
		if err := h.table.reserve(); err != nil {
			return err
		}
		defer h.table.unreserve()
	}

	before := g
	old := trash.Item{Group: r.name, At: time.Now(), Cluster: g.Cluster, Fenced: true}
	var err error
	if g.HasReplica() {
		err = h.eraser.setAside(old)
	}
	if err == nil {
		err = r.start(g, staged)
	}
	if err != nil {
		return errors.Join(err, r.undo(before, old))
	}
	return nil
}

// start starts the staged replica in a vacant place. Until it runs, its record is a tombstone: no other host hears of
// it, and after a crash it is set aside.
func (r *restoration) start(old group, staged string) error {
	h := r.host
	failed := trash.Item{Group: r.name, At: time.Now(), Cluster: r.cluster}
	g := group{name: r.name}
	g.Record = records.Record{State: records.Left, Cluster: r.cluster, Removed: old.RemovedClusters(),
		SetAside: failed.String()}
	if vacant, err := trash.IsVacant(h.dir.DataPath(r.name)); !vacant {
		return cmp.Or(err, records.Refusef("%s holds other files; move them away", h.dir.DataPath(r.name)))
	}
	if !h.table.save(&g) {
		return g.err
	}
	if err := trash.MoveInto(staged, h.dir.DataPath(r.name)); err != nil {
		return err
	}

	running := records.Record{State: records.Running, Cluster: r.cluster, ID: 1, Removed: g.Removed, Grow: r.others}
	running.Origin = catalog.Origin{Adopted: true, Restored: true,
		Began: h.catalog.Group(r.name).Stamp(time.Now().UnixMicro())}
	if r.replaces {
		running.Removed = records.WithCluster(running.Removed, r.source)
		for _, cluster := range r.previous {
			running.Removed = records.WithCluster(running.Removed, cluster)
		}
	}
	c, err := h.launcher.configure(&group{name: r.name, Record: running}, false)
	if err != nil {
		return err
	}
	return h.launcher.launch(&g, c, running)
}

// undo brings back what the host had before install.
func (r *restoration) undo(before group, old trash.Item) error {
	h := r.host
	g := h.table.group(r.name)
	if err := h.eraser.finishErase(&g); err != nil {
		// A full disk takes no record, but the old files can return as soon as the new ones have left.
		if vacant, _ := trash.IsVacant(h.dir.DataPath(r.name)); !vacant {
			return err
		}
	}
	if before.State == "" {
		return h.table.forget(r.name)
	}

	if before.HasReplica() {
		if err := h.eraser.trash.TakeBack(old); err != nil {
			return err
		}
		h.eraser.listTrash()
	}
	if before.State == records.Damaged { // its directory has supplied the cluster and the ID
		before.State = records.Stopped
	}
	if h.table.save(&before) {
		return h.launcher.recover(before)
	}
	if !before.HasReplica() {
		return before.err
	}

	// The files are back, so the host must report the replica. Resume writes the record of a stopped one before it serves.
	if before.State == records.Running {
		before.State = records.Stopped
	}
	return h.table.fail(&before, before.err)
}
