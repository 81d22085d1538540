package replica

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// haltAfter has every kind of call, and the halt that its failure must cause. Zero means that the replica keeps running.
var haltAfter = map[string]HaltReason{
	"Open": 0, "Append": HaltStorage, "Sync": HaltStorage, "own fetch": HaltRead, "peer's fetch": 0, "ReadSnapshot": 0,
	"SaveSnapshot": 0, "WriteTo": 0, "Fallible WriteTo": HaltStateMachine, "source Close": 0,
	"OpenSnapshot": HaltRestore, "Read": HaltRestore, "reader Close": HaltRestore, "Restore": HaltRestore,
	"Err": HaltStateMachine, "Commit": HaltStateMachine, "machine Sync": HaltStateMachine, "background sync": HaltStateMachine,
}

// Each call to the storage and the state machine of three replicas fails once, in turn. The replica halts or reports the
// failure as promised, a halted one does nothing more, and after its restart all three have every acknowledged command.
func TestEachCallFails(t *testing.T) {
	var reached []string
	for seed := range testsize.Pick(6, 120) {
		for target, call := range runFaults(t, seed, -1) {
			reached = append(reached, call)
			runFaults(t, seed, target)
		}
	}
	for call := range haltAfter {
		if !slices.Contains(reached, call) {
			t.Errorf("%s: something never happens: no workload makes this call", call)
		}
	}
}

// faultWorld is one run of a workload. Its seed selects the kind of state machine, and whether entries are fetched.
type faultWorld struct {
	testing.TB
	seed, target        int // target is the position in calls of the one that fails
	failure             string
	calls, acknowledged []string
	rng                 *rand.Rand
	hosts               []*faultHost
}

func (w *faultWorld) Fatalf(format string, args ...any) {
	w.Helper()
	w.TB.Fatalf("workload %d, failed call %d (%s): %s", w.seed, w.target, w.failure, fmt.Sprintf(format, args...))
}

// runFaults runs a workload, and returns its calls.
func runFaults(t *testing.T, seed, target int) []string {
	w := &faultWorld{TB: t, seed: seed, target: target, rng: rand.New(rand.NewPCG(uint64(seed), 1))}
	for id := range core.ReplicaID(3) {
		w.hosts = append(w.hosts, &faultHost{host: &host{id: id + 1, disk: NewMemory(founding(3))}, world: w})
		w.hosts[id].restart()
	}

	// Replica 3 falls behind, and then needs entries from the disk or a snapshot. The others lose power in turn.
	for round := range 24 {
		w.await("elect a leader", func() bool { return slices.ContainsFunc(w.hosts, (*faultHost).leads) })
		w.round(true, round >= 2 && round < 12)
		if round == 17 || round == 22 {
			w.hosts[round%2].restart()
		}
	}
	w.await("all recover, with every acknowledged command", func() bool { return !slices.ContainsFunc(w.hosts, (*faultHost).lags) })

	n := w.hosts[0]
	err := Rescue(n, []core.ReplicaID{1})
	if logs, hards := n.disk.Unsynced(); errors.Is(err, errBroken) != (n.failed != "") || (err == nil && logs+hards > 0) {
		w.Fatalf("Rescue returns %v, with %d writes that are not durable", err, logs+hards)
	}
	return w.calls
}

func (w *faultWorld) await(what string, done func() bool) {
	for round := 0; !done(); round++ {
		if round == 500 {
			w.Fatalf("the replicas do not %s", what)
		}
		w.round(false, false)
	}
}

// round lets a tick pass. In a busy round, clients send requests, and some of the work is left for later.
func (w *faultWorld) round(busy, partitioned bool) {
	for _, n := range w.hosts {
		n.call(n.tick)
		retention := Retention{MemoryBytes: 150, BacklogBytes: uint64(w.rng.IntN(2)) << 20}
		n.call(func() { n.replica.SetRetention(retention) })
		if n.halt != 0 || (busy && n.leads()) {
			n.pending += 2
			tag := w.rng.Uint64() >> 1
			n.call(func() { n.replica.Propose(tag, fmt.Append(nil, tag)) })
			n.call(func() { n.replica.Barrier(tag) })
		}
		if n.halt != 0 {
			n.work(false)
			if n.pending != 0 || n.open != 0 {
				w.Fatalf("a halted replica leaves %d requests unanswered, and %d snapshots open", n.pending, n.open)
			}
			n.restart()
		}
	}
	for _, n := range slices.Repeat(w.hosts, 3) {
		n.work(busy)
		for _, m := range n.take() {
			if to := w.hosts[m.To-1]; !partitioned || (m.To != 3 && m.From != 3) {
				to.call(func() { _ = to.replica.Receive(&m) })
			}
		}
	}
}

// faultHost is a host that checks each call into its replica. It is also the replica's Storage.
type faultHost struct {
	*host
	world             *faultWorld
	machine           StateMachine
	committed, synced machineState
	entries           map[core.Index]core.Entry // including the compacted ones
	failed            string                    // the call that has failed, until the replica learns of that
	halt              HaltReason                // the one that is due
	pending, open     int                       // requests; snapshots and their readers
}

// fail counts a call, and returns its error.
func (n *faultHost) fail(call string) error {
	w := n.world
	w.calls = append(w.calls, call)
	if len(w.calls)-1 != w.target {
		return nil
	}
	n.failed, w.failure = call, call
	return errBroken
}

// restart starts a new process after a power loss.
func (n *faultHost) restart() {
	w := n.world
	logs, hards := n.disk.Unsynced()
	n.disk.PowerLoss(w.rng.IntN(logs+1), w.rng.IntN(hards+1))
	kept := []machineState{n.committed, n.synced}[w.rng.IntN(2)]
	m := &failingMachine{machineState: kept, host: n}
	*n = faultHost{world: w, committed: kept, synced: kept, entries: map[core.Index]core.Entry{},
		host:    &host{t: w, id: n.id, disk: n.disk, sm: &m.ledger, answers: map[uint64]outcome{}},
		machine: []StateMachine{struct{ StateMachine }{m}, struct{ Fallible }{m}, m}[w.seed%3]}

	options := Options{SnapshotBytes: 500, Fetches: w.seed%2 == 1}
	options.Resume(n.machine)
	var err error
	n.replica, err = New(testConfig(n.id), options, n, n.host)
	if n.failed != "" && errors.Is(err, errBroken) {
		n.restart()
	} else if n.failed != "" || err != nil {
		w.Fatalf("New returns %v", err)
	}
}

func (n *faultHost) leads() bool { return n.replica.Leader() == n.id }

func (n *faultHost) lags() bool {
	r, w := n.replica, n.world
	_, unreadable := r.UnreadableSnapshots()
	lacks := func(c string) bool {
		return !slices.ContainsFunc(n.sm.commands, func(has []byte) bool { return string(has) == c })
	}
	return n.halt != 0 || n.pending+n.open > 0 || n.disk.Snapshots() != 1 || !r.Confirmed() || n.sm.digest != w.hosts[0].sm.digest ||
		cmp.Or(unreadable, r.SnapshotErr(false), r.SnapshotErr(true)) != nil || slices.ContainsFunc(w.acknowledged, lacks)
}

// call makes a call into the replica, checks its effects, and returns the number of requests that it has acknowledged.
func (n *faultHost) call(do func()) (acknowledged int) {
	actions := func() int { return len(n.sent) + len(n.writes) + len(n.tasks) + len(n.saves) }
	before := actions()
	do()
	n.halt = cmp.Or(n.halt, haltAfter[n.failed])
	h := n.replica.Halted()
	switch saves := slices.Contains([]string{"SaveSnapshot", "WriteTo", "source Close"}, n.failed); {
	case (h != nil) != (n.halt != 0) || (h != nil && (h.Reason != n.halt || !errors.Is(h, errBroken))):
		n.t.Fatalf("Halted returns %v, want the reason %q with its cause", h, n.halt)
	case h != nil && n.failed != "own fetch" && actions() != before: // the writes before a fetch have succeeded
		n.t.Fatalf("a halted replica sends, writes or applies something")
	case errors.Is(errors.Join(n.saveErrs...), errBroken) != saves:
		n.t.Fatalf("Host.SaveFailed gets %v", n.saveErrs)
	}

	for _, a := range n.answers {
		if a.Kind == AnswerApplied {
			acknowledged++
		}
		if a.Kind == AnswerApplied && !a.Read {
			n.world.acknowledged = append(n.world.acknowledged, fmt.Sprint(a.Tag))
		}
	}
	n.pending -= len(n.answers)
	n.failed, n.saveErrs = "", nil
	clear(n.answers)
	return acknowledged
}

// work completes the outstanding writes, and runs all tasks before it reports the first. If lazy, it may skip either.
func (n *faultHost) work(lazy bool) {
	if writes := n.writes; len(writes) > 0 && (!lazy || n.world.rng.IntN(2) == 0) {
		n.writes = nil
		for _, w := range writes {
			n.fetch(w)
		}
		seq := writes[len(writes)-1].Seq
		err := cmp.Or(n.appendErr, n.Sync(seq))
		n.call(func() { n.replica.Completed(seq, err) })
	}
	if lazy && n.world.rng.IntN(2) == 0 {
		return
	}

	tasks := slices.Concat(n.saves, n.tasks)
	n.tasks, n.saves = nil, nil
	failed := map[*Task]string{}
	for _, t := range tasks {
		t.Run(n.machine)
		failed[t], n.failed = n.failed, ""
	}
	unusable := false
	for _, t := range tasks {
		n.failed = failed[t]
		if n.failed != "" && t.Kind == TaskRestore {
			n.failed = "Restore" // which includes its Commit
		}
		unusable = unusable || (n.failed != "" && t.Kind != TaskSave)
		r, kind, index, err := n.replica, t.Kind, t.Index, t.Err()
		if acknowledged := n.call(func() { r.Applied(t) }); unusable && (acknowledged > 0 || err == nil) {
			n.t.Fatalf("on a failed state machine, a task (%v) returns %v and acknowledges %d requests", kind, err, acknowledged)
		}
		if kind == TaskApply && n.halt == 0 && r.Confirmed() != (index >= r.Ahead()) {
			n.t.Fatalf("the state was at entry %d, the log has reached %d, and Confirmed returns %t", r.Ahead(), index, r.Confirmed())
		}
	}
}

// fetch notes the entries of a write, and answers its fetch.
func (n *faultHost) fetch(w *Write) {
	n.entries[w.ResetTo.Index] = core.Entry{Digest: w.ResetTo.Digest}
	for _, e := range w.Entries {
		n.entries[e.Index] = e
	}
	if f := w.Fetch; f != nil {
		f.Err = n.fail(map[bool]string{true: "own fetch", false: "peer's fetch"}[f.For == n.id])
		f.PrevDigest = n.entries[f.First-1].Digest
		for i := f.First; f.Err == nil && i <= min(f.Last, f.First+2); i++ {
			f.Entries = append(f.Entries, n.entries[i])
		}
	}
}

// Open leaves out the committed entries if the replica can fetch them.
func (n *faultHost) Open() (Opened, error) {
	o, err := n.disk.Open()
	o.Fetches = true
	st, evicted := &o.State, &core.Evicted{}
	n.entries[st.Base.Index] = core.Entry{Digest: st.BaseDigest}
	for _, e := range st.Entries {
		n.entries[e.Index] = e
		if n.replica == nil && n.world.seed%2 == 1 && e.Index > st.Snapshot.Index && e.Index <= st.HardState.Commit {
			evicted.Runs = append(evicted.Runs, core.Run{Last: e.EntryID, Bytes: e.Bytes()})
			st.Evicted, st.Entries = evicted, st.Entries[e.Index-st.Base.Index:]
			st.Base, st.BaseDigest, st.BaseTime = e.EntryID, e.Digest, e.Time
		}
	}
	return o, cmp.Or(err, n.fail("Open"))
}

func (n *faultHost) Append(w *Write) error { return cmp.Or(n.disk.Append(w), n.fail("Append")) }

func (n *faultHost) Sync(upto uint64) error {
	if err := n.fail("Sync"); err != nil {
		return err
	}
	return n.disk.Sync(upto)
}

func (n *faultHost) SaveSnapshot(s *core.Snapshot, src io.WriterTo) error {
	return cmp.Or(n.disk.SaveSnapshot(s, src), n.fail("SaveSnapshot"))
}

func (n *faultHost) ReadSnapshot(s *core.Snapshot, offset uint64, p []byte) (int, error) {
	count, err := n.disk.ReadSnapshot(s, offset, p)
	return count, cmp.Or(err, n.fail("ReadSnapshot"))
}

func (n *faultHost) OpenSnapshot(s *core.Snapshot) (io.ReadCloser, error) {
	r, err := n.disk.OpenSnapshot(s)
	err = cmp.Or(err, n.fail("OpenSnapshot"))
	if err == nil {
		n.open++
	}
	return failingStream{host: n, name: "reader", from: r}, err
}

// failingStream is the reader of a stored snapshot, or the snapshot of a state machine.
type failingStream struct {
	host  *faultHost
	name  string
	from  io.Reader
	state io.WriterTo
}

func (s failingStream) Read(p []byte) (int, error) {
	n, err := s.from.Read(p)
	return n, cmp.Or(s.host.fail("Read"), err)
}

func (s failingStream) WriteTo(w io.Writer) (int64, error) {
	_, fallible := s.host.machine.(Fallible)
	n, err := s.state.WriteTo(w)
	return n, cmp.Or(err, s.host.fail(map[bool]string{true: "Fallible WriteTo", false: "WriteTo"}[fallible]))
}

func (s failingStream) Close() error {
	s.host.open--
	return s.host.fail(s.name + " Close")
}

// machineState is what a Persistent state machine stores with a Commit.
type machineState struct {
	ledger
	index, term, cluster, anchor uint64
}

// failingMachine is Fallible and Anchored, and does about half of its syncs in the background.
type failingMachine struct {
	machineState
	host *faultHost
}

func (m *failingMachine) Err() error { return m.host.fail("Err") }
func (m *failingMachine) Restore(r io.Reader) error {
	return cmp.Or(m.ledger.Restore(r), m.host.fail("Restore"))
}
func (m *failingMachine) Applied() (uint64, uint64, bool)  { return m.index, m.term, true }
func (m *failingMachine) Anchor() (cluster, digest uint64) { return m.cluster, m.anchor }
func (m *failingMachine) SetAnchor(cluster, digest uint64) { m.cluster, m.anchor = cluster, digest }
func (m *failingMachine) Sync() error {
	return m.copyOn("machine Sync", &m.host.synced, m.host.committed)
}

func (m *failingMachine) Snapshot() io.WriterTo {
	m.host.open++
	return failingStream{host: m.host, name: "source", state: m.ledger.Snapshot()}
}

func (m *failingMachine) Commit(index, term uint64) error {
	if _, digest, ok := m.host.replica.Core().Position(core.Index(index)); ok && m.anchor != digest {
		m.host.t.Fatalf("entry %d has the digest %x, but is committed with the anchor %x", index, digest, m.anchor)
	}
	m.index, m.term, m.commands = index, term, slices.Clip(m.commands)
	return m.copyOn("Commit", &m.host.committed, m.machineState)
}

func (m *failingMachine) StartSync() (wait func() error) {
	if m.host.world.rng.IntN(2) == 0 {
		return nil
	}
	return func() error { return m.copyOn("background sync", &m.host.synced, m.host.committed) }
}

// copyOn stores a state, unless the call fails.
func (m *failingMachine) copyOn(call string, to *machineState, state machineState) error {
	err := m.host.fail(call)
	if err == nil {
		*to = state
	}
	return err
}
