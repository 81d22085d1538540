package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/journal"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// syncingMax is the number of replicas that start or close at once. Each waits for several fsyncs.
const syncingMax = 32

// table holds this host's groups. It keeps them in step with their records, lets one operation at a time change each,
// and closes their replicas.
type table struct {
	*environment
	budgets *serverenv.Budgets
	syncing chan struct{} // a slot for each replica that is being started or closed

	mu       sync.RWMutex // never held across a call that may block
	groups   map[string]group
	order    []string                 // the sorted keys of groups; it is replaced, never modified
	replicas int                      // groups that count for GroupsMax, including those being created
	stopped  totals                   // of the replicas that have stopped
	busy     map[string]chan struct{} // the groups that an operation holds; closed when it ends
}

func newTable(env *environment) *table {
	return &table{
		environment: env,
		budgets:     serverenv.NewBudgets(cmp.Or(env.config.LogMemoryBytes, 1<<30)),
		syncing:     make(chan struct{}, syncingMax),
		groups:      map[string]group{},
		busy:        map[string]chan struct{}{},
	}
}

// group returns the current state of a group, which has no State if this host does not know it.
func (t *table) group(name string) group {
	t.mu.RLock()
	defer t.mu.RUnlock()
	g := t.groups[name]
	g.name = name
	return g
}

// all returns the groups in the order of their names.
func (t *table) all() []group {
	t.mu.RLock()
	defer t.mu.RUnlock()
	all := make([]group, 0, len(t.groups))
	for _, name := range t.order {
		all = append(all, t.groups[name])
	}
	return all
}

// each is like all, but reads each group only when its turn comes, and allocates nothing.
func (t *table) each() iter.Seq[group] {
	return func(yield func(group) bool) {
		t.mu.RLock()
		names := t.order
		t.mu.RUnlock()
		for _, name := range names {
			if !yield(t.group(name)) {
				return
			}
		}
	}
}

// names returns the sorted names of the groups that have a replica.
func (t *table) names() (names []string) {
	for _, g := range t.all() {
		if g.HasReplica() {
			names = append(names, g.name)
		}
	}
	return names
}

// list describes the named groups, or all replicas, and returns the peer addresses of their members.
func (t *table) list(names []string) (groups []exchange.Description, hosts []string) {
	known := map[string]bool{}
	add := func(g *group, d exchange.Description) {
		groups = append(groups, d)
		for _, host := range g.hosts() {
			known[addrs.Peer(host)] = true
		}
	}

	for _, name := range addrs.Union(names, nil) {
		if g := t.group(name); g.State != "" {
			add(&g, g.describeWithVoters())
		}
	}
	if len(names) == 0 {
		for _, g := range t.all() {
			if g.HasReplica() {
				add(&g, g.describe())
			}
		}
	}
	return groups, slices.Sorted(maps.Keys(known))
}

// lacksReplica reports whether the catalog has a voter on this host, which has no replica.
func (t *table) lacksReplica(name string, i *catalog.Incarnation) bool {
	g := t.group(name)
	return !g.HasReplica() && slices.ContainsFunc(i.Committed.Voters, func(id core.ReplicaID) bool {
		return t.catalog.HostOf(i, i.Committed.Member(id)).Address == t.address
	})
}

// totals are sums of the replicas' measures.
type totals struct{ commands, corruptions, tornWrites uint64 }

func (t *totals) add(m *server.Measures) {
	t.commands += m.Commits.Read().Count
	t.corruptions += m.Corruptions.Load()
	t.tornWrites += m.TornWrites.Load()
}

// totals covers the replicas that run, and those that have stopped.
func (t *table) totals() totals {
	t.mu.RLock()
	defer t.mu.RUnlock()
	sum := t.stopped
	for _, g := range t.groups {
		if g.run != nil {
			sum.add(g.run.Measures())
		}
	}
	return sum
}

// exclusively calls f with the state of a group, which nothing else changes meanwhile. If ctx is done first, f may
// continue.
func (t *table) exclusively(ctx context.Context, name string, f func(group) error) error {
	if err := checkName(name); err != nil {
		return err
	}
	release, err := t.acquire(ctx, name)
	if err != nil {
		return err
	}
	release = sync.OnceFunc(release)
	err = t.tasks.Await(ctx, func() error {
		defer release()
		return f(t.group(name))
	})
	if err == server.ErrClosed { // f may never have begun
		release()
	}
	return err
}

// acquire locks a group. Waiting for a Mutex would ignore ctx, and stop the clock of testing/synctest.
func (t *table) acquire(ctx context.Context, name string) (release func(), err error) {
	for {
		t.mu.Lock()
		other := t.busy[name]
		if other == nil {
			done := make(chan struct{})
			t.busy[name] = done
			t.mu.Unlock()
			return func() {
				t.mu.Lock()
				defer t.mu.Unlock()
				delete(t.busy, name)
				close(done)
			}, nil
		}
		t.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// try runs an operation on a group in the background, unless another one is in progress.
func (t *table) try(name string, f func(group) error) {
	t.mu.RLock()
	busy := t.busy[name] != nil
	t.mu.RUnlock()
	if !busy {
		t.tasks.Spawn(func() { _ = t.exclusively(t.tasks.Context, name, f) }) // the status shows what has failed
	}
}

// isBusy reports whether any operation holds a group.
func (t *table) isBusy() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.busy) > 0
}

// publish makes a changed group visible.
func (t *table) publish(g *group) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.groups[g.name]; old.HasReplica() {
		t.replicas--
	}
	if g.HasReplica() {
		t.replicas++
	}

	at, listed := slices.BinarySearch(t.order, g.name)
	if g.State == "" && g.refused == nil {
		delete(t.groups, g.name)
		if listed {
			t.order = slices.Concat(t.order[:at], t.order[at+1:])
		}
		return
	}
	t.groups[g.name] = *g
	if !listed {
		t.order = slices.Concat(t.order[:at], []string{g.name}, t.order[at:])
	}
}

// fail publishes why a replica does not run, and returns that.
func (t *table) fail(g *group, err error) error {
	if g.err == nil || g.err.Error() != err.Error() {
		t.config.Logger.Error("a replica has failed", "group", g.name, "error", err)
	}
	g.err = err
	t.publish(g)
	return err
}

// readRecord reads and publishes the record of a group that is not running.
func (t *table) readRecord(g *group) error {
	r, err := t.dir.Read(g.name)
	g.Record = r
	if r.HasReplica() {
		g.Stale = r.State != records.New && r.State != records.Held
	}
	if err != nil {
		return t.fail(g, err)
	}
	g.err = nil
	t.publish(g)
	return nil
}

// save makes a group's record durable, and publishes the group. Otherwise it sets g.err and returns false.
func (t *table) save(g *group) bool {
	if err := t.dir.Write(g.name, g.Record); err != nil {
		g.err = fmt.Errorf("multiraft: group %q: %w", g.name, err)
		return false
	}
	t.publish(g)
	return true
}

// forget deletes a record that is no longer needed.
func (t *table) forget(name string) error {
	if err := t.dir.Delete(name); err != nil {
		return err
	}
	t.publish(&group{name: name})
	return nil
}

// recordMembers updates a group's record, which stands in for the replica if that later fails to start.
func (t *table) recordMembers(g group) error {
	g.noteMembers()
	if g.runs() && !t.save(&g) {
		return g.err
	}
	return nil
}

// A replica holds five descriptors, and more while it rotates its log or moves a snapshot. descriptorsSpare are left
// for the trunks and the application.
const (
	descriptorsPerGroup = 7
	descriptorsSpare    = 128
)

// reserve counts a replica that is about to be created, until unreserve.
func (t *table) reserve() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.replicas >= GroupsMax {
		return fmt.Errorf("%w: %s holds %d groups, which is the limit; add a host, or remove groups", ErrFull,
			t.address, GroupsMax)
	}
	if need, limit := (t.replicas+1)*descriptorsPerGroup+descriptorsSpare, system.DescriptorsMax(); need > limit {
		return fmt.Errorf("%w: %s needs %d file descriptors for another group, and may open %d; raise that limit "+
			"(ulimit -n)", ErrFull, t.address, need, limit)
	}
	t.replicas++
	return nil
}

func (t *table) unreserve() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.replicas--
}

// divideBudgets gives each replica its share.
func (t *table) divideBudgets() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.budgets.Divide(t.replicas)
}

// originalOf returns a group other than name whose replica has the same log as the closed one in dir, or "".
func (t *table) originalOf(name, dir string) (string, error) {
	i, err := datadir.ReadIdentity(dir)
	if err != nil {
		return "", err
	}

	// Unrelated servers may have the same cluster ID and replica ID, so only the logs can tell.
	for _, other := range t.all() {
		mayMatch := (other.Cluster == i.Cluster && other.ID == i.ID) || other.Cluster == 0 // its files could not be read
		if other.name == name || !other.HasReplica() || !mayMatch {
			continue
		}
		ours, err := logID(dir)
		if err != nil {
			return "", err
		}

		var theirs wal.Life
		if other.run != nil {
			theirs = other.run.seat.Replica.LogID()
		} else if theirs, err = logID(t.dir.DataPath(other.name)); err != nil {
			return "", fmt.Errorf("cannot tell whether %s is a copy of the replica of group %q: %w",
				dir, other.name, err)
		}
		if ours == theirs && ours != (wal.Life{}) {
			return other.name, nil
		}
	}
	return "", nil
}

// logID returns the ID of the write-ahead log of a closed replica, or zero if it has none. A log that cannot be read is
// an error, because it may be the same as any other.
func logID(dir string) (wal.Life, error) {
	i, err := datadir.ReadIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return wal.Life{}, nil
	}
	if err != nil || i.Storage != nil {
		return wal.Life{}, err
	}

	life, known, err := journal.LifeOf(filepath.Join(dir, "log"))
	if err == nil && !known {
		err = fmt.Errorf("cannot rule out a copy, because the log in %s cannot be read; repair that, and call Resume",
			dir)
	}
	return life, err
}
