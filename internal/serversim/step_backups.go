package serversim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// backups takes backups of a member that overlap and fail, usually while no client writes. Afterwards the
// cluster must accept more writes than fit in the log's memory, and a backup must succeed.
func (s *Step) backups() {
	c, n := s.cluster, s.Node
	w := c.world
	if s.Is("while-idle") {
		defer w.beginIdle()()
		n.awaitStillness()
	}
	for range 6 {
		n.overlapPatientCalls()
	}
	if _, local := w.admin.(direct); !local && s.Is("silenced") {
		n.silenceBackup()
	}
	n.starveBackup(diskTrouble(w.IntN(int(diskTroubles))), s.For, w.IntN(2) == 0)
	// A follower that is harmed recovers with the leader's next snapshot, so the leader's turn comes last.
	if w.Await("convergence between backups", c.Converged) {
		c.target(plan.Leader).starveBackup(nearlyFull, s.For, false)
	}
	if w.IntN(8) > 0 { // the replica's own retry finds nothing new
		Sleep(w.Context(), 1500*time.Millisecond)
	}
	if w.IntN(3) == 0 {
		c.overfillLog()
	}
	if !c.fillLog() || !w.Await("convergence after a failed backup", c.Converged) {
		return
	}
	var backup []byte
	if c.atAnyMember("a backup after a failed one", func(ctx context.Context, p *Process) (err error) {
		backup, err = p.BackUp(ctx)
		return err
	}) {
		n.restoreDamaged(backup)
	}
}

var errFileFailed = errors.New("the backup file has failed")

// backupFile receives a backup.
type backupFile struct {
	content []byte
	// beforeWrite, if set, is called with the number of earlier writes. Its error fails the write.
	beforeWrite func(int) error
	writes      int
	failed      bool
}

func (f *backupFile) Write(b []byte) (int, error) {
	f.writes++
	if f.beforeWrite != nil {
		if err := f.beforeWrite(f.writes - 1); err != nil {
			f.failed = true
			return 0, err
		}
	}
	f.content = append(f.content, b...)
	return len(b), nil
}

// BackUp calls Server.Backup, and checks a backup that it reports as complete.
func (r *Replica) BackUp(ctx context.Context) ([]byte, error) {
	return r.backUpTo(ctx, new(backupFile))
}

func (r *Replica) backUpTo(ctx context.Context, f *backupFile) ([]byte, error) {
	w := r.world
	committed := knownCommit(r.Set)
	r.backups.Add(1)
	index, err := r.Server.Backup(ctx, f)
	r.backups.Add(-1)
	w.Logf("operator: a backup of %v: index %d, error %v", r, index, err)
	if err == nil && !r.Alive() {
		err = fmt.Errorf("%v was killed", r)
	}
	if err != nil {
		return nil, err
	}
	_, snapshot, _ := bytes.Cut(f.content, []byte("\n"))
	info, err := server.CheckBackup(bytes.NewReader(f.content))
	switch {
	case f.failed:
		err = errFileFailed
	case err != nil:
	case info.Last.Index != index || info.Cluster != r.Config.Cluster || info.Bytes != uint64(len(snapshot)):
		err = fmt.Errorf("it has %d bytes of state, and is described as %+v", len(snapshot), info)
	case index < committed:
		err = fmt.Errorf("entry %d was committed before it began", committed)
	default:
		err = r.Set.CheckSnapshot(index, bytes.NewReader(snapshot))
	}
	if err != nil {
		w.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has reported a complete backup up to entry %d, but: %v", r, index, err))
	}
	return f.content, err
}

// Peek returns the status of a replica, unless that takes time, as it does if the process is frozen.
func (r *Replica) Peek() (server.Status, error) {
	ctx, cancel := context.WithTimeout(r.world.Context(), time.Microsecond)
	defer cancel()
	return r.Server.Status(ctx)
}

// calls is a group of concurrent calls without deadlines, all of which must return.
type calls struct {
	world   *World
	running sync.WaitGroup
}

func (w *World) newCalls() *calls { return &calls{world: w} }

func (c *calls) start(f func()) { c.running.Go(f) }

// await reports a violation if a call still has not returned long after the last fault.
func (c *calls) await(what string) {
	done := make(chan struct{})
	c.world.Go(func() {
		c.running.Wait()
		close(done)
	})
	c.world.Await(what, func(ctx context.Context) error {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return errors.New("the call has not returned")
		}
	})
}

// writeOnce tries to append a small entry.
func (r *Replica) writeOnce() {
	ctx, cancel := context.WithTimeout(r.world.Context(), AttemptTimeout)
	defer cancel()
	if errors.Is(r.Set.Fill(ctx, r, 1), errors.ErrUnsupported) {
		_ = r.Set.Probe(ctx, r)
	}
}

// overlapPatientCalls makes a few calls without deadlines that involve snapshots, with or without writes between them. All
// must return, although no further write may come.
func (n *Node) overlapPatientCalls() {
	w, r := n.cluster.world, n.cluster.ReplicaAt(n)
	if r == nil {
		return
	}

	all := w.newCalls()
	for i := range 2 + w.IntN(3) {
		if i == 0 || w.IntN(2) == 0 {
			r.writeOnce()
		}
		call := AnyOf(w, snapshotCalls)
		all.start(func() { _ = call(r, w.Context()) }) // any error will do
		Sleep(w.Context(), time.Duration(w.IntN(2)*w.IntN(int(w.CommitTime())+1)))
	}
	all.await(fmt.Sprint("one of several calls at ", n))
}

// snapshotCalls are the calls that share a replica's snapshots.
var snapshotCalls = []call{
	(*Replica).TakeSnapshot,
	(*Replica).backUpToFile,
	(*Replica).backUpToFile,
	(*Replica).backUpToUnrulyFile,
}

func (r *Replica) backUpToFile(ctx context.Context) error {
	_, err := r.BackUp(ctx)
	return err
}

// backUpToUnrulyFile takes a backup whose caller gives up, or whose file fails or is slow.
func (r *Replica) backUpToUnrulyFile(ctx context.Context) error {
	w := r.world
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	how, nth := w.IntN(3), w.IntN(2)
	if how == 0 {
		defer time.AfterFunc(time.Duration(w.IntN(2*int(w.CommitTime())+1)), cancel).Stop()
	}
	_, err := r.backUpTo(ctx, &backupFile{beforeWrite: func(i int) error {
		if i == nth && how == 1 {
			return errFileFailed
		}
		if i == nth && how == 2 { // a newer snapshot replaces the one that is being copied
			r.writeOnce()
			r.Attempt((*Replica).TakeSnapshot)
			r.writeOnce() // and the one after that may want its space
			r.Attempt((*Replica).backUpToFile)
		}
		return nil
	}})
	return err
}

// A diskTrouble is a reason why a snapshot cannot be saved.
type diskTrouble int

const (
	nearlyFull diskTrouble = iota
	full
	fullCopyOnWrite
	noDescriptors
	ioError
	diskTroubles
)

// trouble begins a trouble of the node's disk, which lasts until end is called.
func (n *Node) trouble(t diskTrouble) (end func()) {
	w, disk := n.cluster.world, n.CurrentDisk()
	w.Logf("the disk of %v %s", n, [...]string{"has no room for snapshots", "is full", "is full, also for overwrites",
		"cannot open files", "is about to fail"}[t])
	ends := engine.Undo{w.Impair(n.Slot), func() { w.Logf("the disk of %v is healthy", n) }}
	if t == ioError {
		ends.Add(w.injector.Begin(hardware.Failure{Disk: disk, Err: syscall.EIO, Odds: 4}))
	} else {
		ends.Add(disk.Begin([...]hardware.Shortage{hardware.NearlyFull, hardware.Full, hardware.FullCopyOnWrite, hardware.NoDescriptors}[t]))
	}
	return ends.Run
}

// starveBackup takes a backup while the disk cannot hold its snapshot. Often a snapshot precedes it, which for a
// persistent state machine has no data. If late is set, the fault strikes in the middle of the backup's snapshot.
func (n *Node) starveBackup(trouble diskTrouble, length time.Duration, late bool) {
	w, p := n.cluster.world, n.serving()
	if p == nil {
		return
	}
	for range 2 { // a snapshot without data omits the last entry
		p.writeOnce()
	}
	if w.IntN(6) > 0 {
		n.attempt(func(r *Replica, ctx context.Context) error {
			return errors.Join(r.Server.Barrier(ctx), r.TakeSnapshot(ctx))
		})
	}
	all := w.newCalls()
	all.start(func() {
		Sleep(w.Context(), time.Microsecond)
		_, _ = p.BackUp(w.Context())
	})
	if late {
		Sleep(w.Context(), 2*w.Plan.Latency+time.Duration(w.IntN(int(3*w.Plan.SyncTime)+1)))
	}
	end := n.trouble(trouble)
	Sleep(w.Context(), 100*time.Millisecond+min(length, 4*time.Second)/8)
	end()
	all.await(fmt.Sprint("a backup of ", n, " whose snapshot has met a disk fault"))
}

// slowSnapshot keeps the snapshot of a backup from being saved, while the state changes. The log's memory may run out
// meanwhile, so that proposals wait.
func (s *Step) slowSnapshot() {
	w, r := s.world, s.replica()
	if r == nil {
		return
	}
	defer w.DisturbAll()()
	end := s.Node.CurrentDisk().Begin(hardware.SlowSnapshots)

	all := w.newCalls()
	all.start(func() { _, _ = r.BackUp(w.Context()) })
	if s.Is("full-log") {
		all.start(func() {
			for i := 0; i < fillEntries && s.set.Fill(w.Context(), r, fillBytes) == nil; i++ {
			}
		})
	}

	Sleep(w.Context(), 300*time.Millisecond+s.For/2)
	if s.Is("interrupted") {
		r.Process.interrupt()
		Sleep(w.Context(), 500*time.Millisecond)
	}
	end()
	all.await(fmt.Sprint("a call during a slow snapshot of ", r))
}

// silenceBackup cuts a client off from the replica whose backup it waits for. The client must notice.
func (n *Node) silenceBackup() {
	const bound = 12 * time.Second
	w, p := n.cluster.world, n.serving()
	if p == nil {
		return
	}
	p.writeOnce()
	var end engine.Undo
	defer end.Run()
	end.Add(w.Impair(n.Slot))
	resume := n.CurrentDisk().Begin(hardware.Stalled)
	ctx, cancel := context.WithTimeout(w.Context(), bound)
	defer cancel()
	all := w.newCalls()
	all.start(func() {
		if err := w.admin.Backup(ctx, p, new(backupFile)); errors.Is(ctx.Err(), context.DeadlineExceeded) {
			w.Fail(plan.Deadlines, fmt.Sprintf("a client has waited %v for a backup from %v, which is silent: %v", bound, n, err))
		}
	})
	Sleep(w.Context(), 100*time.Millisecond)
	end.Add(w.Network.Cut(streams.Site(n.Slot), clientSite))
	resume()
	all.running.Wait()
}

// fillEntries entries of fillBytes each exceed the log's memory, including a follower's reserve.
const fillEntries, fillBytes = 11, LogMemoryBytes / 8

// overfillLog writes more than the log may hold in memory, all at once or while no member can save a snapshot. The
// writes may be refused, but must return, and the log must stay within its bound.
func (c *Cluster) overfillLog() {
	w := c.world
	store, ok := w.workload.(Store)
	p := c.target(plan.Leader).serving()
	if !ok || p == nil {
		return
	}
	all := w.newCalls()
	if w.IntN(2) == 0 {
		defer w.DisturbAll()()
		for range fillEntries {
			all.start(func() { _ = store.Fill(w.Context(), p, fillBytes) })
			Sleep(w.Context(), w.Plan.SyncTime/4)
		}
		all.await("a write to a full log")
		return
	}
	for _, n := range c.Members() {
		defer n.trouble(nearlyFull)()
	}
	before, err := p.Peek()
	for i := 0; err == nil && i < fillEntries; i++ {
		p.Bounded("a write to a full log", AttemptTimeout, func(ctx context.Context) { err = store.Fill(ctx, p, fillBytes) })
	}
	w.Logf("operator: writes without snapshots end: %v", err)
	if after, failed := p.Peek(); err == nil && failed == nil && after.Role == core.RoleLeader && after.Term == before.Term &&
		after.Snapshot.Index <= before.Last.Index {
		w.Fail(plan.NoLeak, fmt.Sprintf("%v has accepted %d bytes without a snapshot, and its log may hold %d", p,
			fillEntries*fillBytes, LogMemoryBytes))
	}
}

// fillLog writes more than the log may hold in memory, and reports whether the cluster has accepted all of it.
func (c *Cluster) fillLog() bool {
	store, ok := c.world.workload.(Store)
	for i := 0; ok && i < fillEntries; i++ {
		if !c.atAnyMember("a write after a failed snapshot", func(ctx context.Context, p *Process) error {
			return store.Fill(ctx, p, fillBytes)
		}) {
			return false
		}
	}
	return true
}

// restoreDamaged checks that a backup with a wrong, surplus or missing byte is refused, as is an intact one for its own
// cluster, and that the refusals leave the directory usable.
func (n *Node) restoreDamaged(backup []byte) {
	c, w := n.cluster, n.cluster.world
	flipped := bytes.Clone(backup)
	flipped[w.IntN([...]int{bytes.IndexByte(backup, '\n'), len(backup)}[w.IntN(2)])] ^= 1
	spare := &Node{cluster: c, id: n.id, Slot: n.Slot, disk: w.newSpareDisk()}
	restore := func(cluster core.ClusterID, backup []byte) error {
		_, err := spare.offline(func(p *Process) error {
			_, err := server.Restore(p.Dir(), cluster, n.member(), bytes.NewReader(backup))
			return err
		})
		return err
	}
	header := bytes.IndexByte(backup, '\n')
	all := [][]byte{flipped, append(bytes.Clone(backup), 0)}
	for _, end := range []int{0, header, header + 1, len(backup) - 1, w.IntN(len(backup))} {
		all = append(all, backup[:min(end, len(backup)-1)])
	}
	for _, damaged := range all {
		if _, err := server.CheckBackup(bytes.NewReader(damaged)); err == nil || restore(c.id+1, damaged) == nil {
			w.Fail(plan.Refusals, "a damaged backup has passed CheckBackup or Restore")
		}
	}
	if restore(c.id, backup) == nil {
		w.Fail(plan.Refusals, "a backup was restored under the ID of its own cluster")
	}
	if err := restore(c.id+1, backup); err != nil && w.Context().Err() == nil {
		w.Fail(plan.TruthfulAnswers, "a restore has failed after others were refused: "+err.Error())
	}
	if restore(c.id+2, backup) == nil {
		w.Fail(plan.Refusals, "a backup was restored over a replica")
	}
}
