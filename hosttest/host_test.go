package hosttest_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/coretest"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/hosttest"
)

// world is a seeded cluster of hosts of the bare core, with slow disks and state machines, partitions and power loss. All
// its hosts make the same mistake, or none.
type world struct {
	*rand.Rand
	mistake string
	// inputsOnly leaves out the optional calls of the checker.
	inputsOnly bool

	checker   *hosttest.Cluster
	rule      string // of the violation
	violation string

	hosts    []*host
	inFlight []core.Message
	isolated core.ReplicaID
	tags     uint64
}

const (
	founders   = 3
	worldSteps = 6000
)

func newWorld(seed uint64, mistake string) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), mistake: mistake}
	w.checker = hosttest.New(func(rule, format string, args ...any) {
		w.rule = rule
		w.violation += fmt.Sprintf(format, args...)
	})
	return w
}

func (w *world) makes(mistake string) bool { return w.mistake == mistake }

func (w *world) run() {
	for id := core.ReplicaID(1); id <= founders+1; id++ {
		d := &disk{data: map[core.Index][]byte{}}
		switch {
		case w.makes("each replica founds its own cluster"):
			d.state.Snapshot.Configuration.Voters = []core.ReplicaID{id}
		case w.makes("a joining replica founds a cluster, later") && id > founders:
			// Its first election is in a term of its own, so only its log conflicts.
			d.state.Snapshot.Configuration.Voters = []core.ReplicaID{id}
			d.state.HardState.Term = 1000
		case id <= founders:
			d.state.Snapshot.Configuration.Voters = []core.ReplicaID{1, 2, 3}
		}
		w.hosts = append(w.hosts, w.start(id, d))
	}

	for step := 0; step < worldSteps && w.rule == ""; step++ {
		w.act()
	}
}

// act makes one random move.
func (w *world) act() {
	i := w.IntN(len(w.hosts))
	h := w.hosts[i]
	switch n := w.IntN(1000); {
	case n < 3:
		w.isolated = core.ReplicaID(w.IntN(founders + 2))
	case n < 6:
		h.losePower()
		w.hosts[i] = w.start(h.id, h.disk)
	case n < 9:
		add := core.Operation{Kind: confchange.AddVoter, ID: founders + 1}
		h.step(core.Input{Kind: core.InputChange, Tag: w.tag(), Change: core.Change{Operations: []core.Operation{add}}})
	case n < 70:
		h.propose()
	case n < 110:
		h.read()
	case n < 250:
		h.tick()
	case n < 400:
		h.sync()
	case n < 520:
		h.apply()
	default:
		w.deliver()
	}
}

func (w *world) tag() uint64 {
	w.tags++
	return w.tags
}

func (w *world) deliver() {
	if len(w.inFlight) == 0 {
		return
	}
	i := w.IntN(min(len(w.inFlight), 3))
	m := w.inFlight[i]
	w.inFlight = slices.Delete(w.inFlight, i, i+1)
	if m.From == w.isolated || m.To == w.isolated {
		return
	}

	switch {
	case w.makes("the codec drops a field"):
		m.AppendEntries.Round = 0
	case w.makes("the codec drops the commit index"):
		m.AppendEntries.Commit = 0
	case w.makes("the codec drops the boot number"):
		m.Boot = 0
	case w.makes("the codec drops a body"):
		m.InstallSnapshot = nil
	case w.makes("a chunk's buffer is reused") && m.InstallSnapshot != nil:
		clear(m.InstallSnapshot.Data)
	case i == 2 && m.Kind == core.KindAppendEntries && len(m.AppendEntries.Entries) == 0 && !m.AppendEntries.Lost:
		m.AppendEntries = core.AppendEntries{Round: m.AppendEntries.Round, Sent: m.AppendEntries.Sent} // this is allowed
	case i == 2 && m.Kind == core.KindAppendEntriesResponse:
		m.AppendEntriesResponse.Unfit = true // and so is this
	}
	w.hosts[m.To-1].step(core.Input{Kind: core.InputMessage, Message: &m})
}

// disk holds what is durable.
type disk struct {
	boot  core.Boot
	state core.State
	data  map[core.Index][]byte // of snapshots
}

type host struct {
	*world
	id    core.ReplicaID
	disk  *disk
	raft  *core.Raft
	out   core.Ready
	check *hosttest.Process
	// optional is check, or nil if the world leaves those calls out.
	optional *hosttest.Process

	unsynced []core.Ready // with their Held messages
	incoming []byte
	tasks    []core.Ready
	state    uint64 // a hash of the commands
	applied  core.Index
	waiting  map[core.Index]core.Accepted
	orphans  []core.Proposal
	reads    []core.ReadReady
	lastRead uint64
	buffer   [8]byte
}

func (w *world) start(id core.ReplicaID, d *disk) *host {
	if d.boot == 0 || !w.makes("the boot number stays") {
		d.boot++
	}
	if !w.makes("a log that ends before the snapshot is kept") && !d.holds(d.state.Snapshot.EntryID) {
		d.reset(&d.state.Snapshot)
	}

	state := d.state
	switch {
	case w.makes("a start forgets the vote"):
		state.HardState.Vote = 0
	case w.makes("a start forgets the founders") && d.boot > 1 && state.Snapshot.IsZero():
		state.Snapshot.Configuration = core.Configuration{}
	case w.makes("a start forgets the last entry") && len(state.Entries) > 0 &&
		state.Entries[len(state.Entries)-1].Index > max(state.HardState.Commit, state.Snapshot.Index):
		state.Entries = state.Entries[:len(state.Entries)-1]
	case w.makes("a start forgets the base"):
		state.BaseDigest = 0
	}

	limits := core.DefaultLimits()
	limits.TrailingBytes = 200
	limits.ChunkBytes = 3
	config := core.Config{ID: id, Cluster: 1, Boot: d.boot, ElectionTicks: 10, HeartbeatTicks: 2, Jitter: w.Uint32(),
		Limits: limits}
	h := &host{world: w, id: id, disk: d, check: w.checker.Process(), waiting: map[core.Index]core.Accepted{}}
	if !w.inputsOnly {
		h.optional = h.check
	}
	h.check.Start(&config, &state)
	h.raft, _ = core.New(config, state) // the checker reports the error, which ends the run
	return h
}

func (h *host) tick() {
	in := core.Input{Kind: core.InputTick, Ticks: 1, Jitter: h.Uint32(), JitterSet: h.out.WantJitter}
	switch {
	case h.makes("there is no jitter"):
		in.JitterSet = false
	case h.makes("the jitter is constant"):
		in.Jitter = uint32(h.id)
	}
	h.step(in)
}

func (h *host) propose() {
	if len(h.orphans) > 0 {
		again := core.Input{Kind: core.InputPropose, Proposals: h.orphans}
		h.orphans = nil
		h.step(again)
		return
	}

	command := binary.BigEndian.AppendUint64(nil, h.Uint64())
	if h.makes("a proposal's buffer is reused") {
		command = append(h.buffer[:0], command...)
	}
	in := core.Input{Kind: core.InputPropose, Proposals: []core.Proposal{{Tag: h.tag(), Data: command}}}
	h.optional.Arrived(in.Proposals[0].Tag)
	if h.makes("a refused proposal stays queued") && h.raft.Status().Role != core.RoleLeader {
		h.optional.Refused(in.Proposals[0].Tag)
	}
	h.step(in)
}

func (h *host) read() {
	if h.makes("a read joins one in flight") && h.lastRead != 0 {
		h.optional.Arrived(h.lastRead)
		h.lastRead = 0
		return
	}

	tag := h.tag()
	h.lastRead = tag
	h.optional.Arrived(tag)
	if h.makes("the leader reads locally") && h.raft.Status().Role == core.RoleLeader {
		h.optional.Read(tag)
		return
	}
	h.step(core.Input{Kind: core.InputRead, Tag: tag})
}

func (h *host) step(in core.Input) {
	h.check.Input(&in)
	if h.rule != "" {
		return
	}
	_ = h.raft.Step(&in, &h.out) // the checker reports a halt
	out := &h.out

	for i := range out.Messages {
		h.send(out.Messages[i].Clone())
	}
	h.queueWrite(out)
	h.answer(out)

	task := core.Ready{RestoreSet: out.RestoreSet, Restore: out.Restore, Committed: out.Committed}
	if h.makes("uncommitted entries are applied") && len(out.Entries) > 0 && out.Entries[0].Kind == core.EntryCommand {
		h.applyEntry(&out.Entries[0])
	}
	if task.RestoreSet || len(task.Committed) > 0 {
		h.tasks = append(h.tasks, task)
	}
}

func (h *host) queueWrite(out *core.Ready) {
	write := *out
	write.Entries = slices.Clone(out.Entries)
	write.Chunk.Data = bytes.Clone(out.Chunk.Data)
	if !h.makes("held messages are not copied") {
		write.Held = slices.Clone(out.Held)
	}

	changes := write.WriteSet || write.ChunkSet
	early := h.makes("held messages do not wait") || (h.makes("held messages wait only for their own write") && !changes)
	if early || (!changes && len(h.unsynced) == 0) {
		h.sendAll(write.Held)
		write.Held = nil
	}
	if changes || len(write.Held) > 0 {
		h.unsynced = append(h.unsynced, write)
	}
}

func (h *host) answer(out *core.Ready) {
	for _, a := range out.Accepted {
		h.waiting[a.ID.Index] = a
		if h.makes("accepted proposals succeed") {
			h.optional.Answered(a.Tag)
		}
	}
	for _, r := range out.Refusals {
		h.optional.Refused(r.Tag)
		if h.makes("refused proposals succeed") && r.Reason == core.RefusedNotLeader {
			h.optional.Answered(r.Tag)
		}
	}
	if out.LostLeadership && h.makes("unknown outcomes are refusals") {
		for _, a := range h.waiting {
			h.optional.Refused(a.Tag)
		}
	}
	if out.LostLeadership && h.makes("orphaned proposals are made again") {
		for _, index := range slices.Sorted(maps.Keys(h.waiting)) {
			h.orphans = append(h.orphans, core.Proposal{Tag: h.waiting[index].Tag, Data: []byte("again")})
		}
	}

	h.reads = append(h.reads, out.Reads...)
	h.serveReads()
}

func (h *host) serveReads() {
	h.reads = slices.DeleteFunc(h.reads, func(r core.ReadReady) bool {
		if r.Index > h.applied && !h.makes("reads do not wait") {
			return false
		}
		h.optional.Read(r.Tag)
		return true
	})
}

func (h *host) sendAll(messages []core.Message) {
	for i := range messages {
		h.send(messages[i].Clone())
	}
}

func (h *host) send(m core.Message) {
	if chunk := m.InstallSnapshot; chunk != nil && !h.makes("chunks have no data") {
		data := h.disk.data[chunk.Snapshot.Index]
		if !h.makes("chunks ignore the offset") {
			data = data[chunk.Offset:]
		}
		chunk.Data = bytes.Clone(data[:chunk.Length])
	}
	h.optional.Sent(&m)
	h.inFlight = append(h.inFlight, m)
}

// sync makes some of the queued writes durable.
func (h *host) sync() {
	if len(h.unsynced) == 0 {
		return
	}
	n := 1 + h.IntN(len(h.unsynced))
	batch := h.unsynced[:n:n]
	h.unsynced = h.unsynced[n:]

	var reports []core.Input
	for i := range batch {
		write := &batch[i]
		if write.ChunkSet {
			reports = append(reports, h.storeChunk(&write.Chunk)...)
		}
		if write.WriteSet {
			h.store(write)
			reports = append(reports, h.reportOf(write))
		}
	}
	h.synced()

	if h.IntN(10) == 0 && slices.ContainsFunc(batch, func(write core.Ready) bool { return write.Chunk.Last }) {
		h.hosts[h.id-1] = h.start(h.id, h.disk) // between a snapshot and the write with Reset
		return
	}

	for i := range batch {
		h.sendAll(batch[i].Held)
	}
	for _, report := range reports {
		h.step(report)
	}
}

func (h *host) reportOf(write *core.Ready) core.Input {
	if last := len(h.unsynced) - 1; h.makes("the latest write is reported") && last >= 0 && h.unsynced[last].WriteSet {
		write = &h.unsynced[last]
	}
	report := core.Persisted{Log: write.LogMark, Term: write.HardState.Term, Vote: write.HardState.Vote}
	if h.makes("reports lack the vote") {
		report.Vote = 0
	}
	return core.Input{Kind: core.InputPersisted, Persisted: report}
}

func (h *host) synced() {
	h.optional.Synced(func() (core.State, error) { return h.disk.state, nil })
}

// losePower keeps a part of the first queued write, as core.Ready allows.
func (h *host) losePower() {
	if len(h.unsynced) == 0 || !h.unsynced[0].WriteSet {
		return
	}
	write, before := h.unsynced[0], h.disk.state.HardState
	write.Entries = write.Entries[:h.IntN(len(write.Entries)+1)]
	write.Compact = 0
	h.store(&write)
	if h.IntN(2) == 0 {
		h.disk.state.HardState = before
	}
}

func (h *host) store(write *core.Ready) {
	st := &h.disk.state
	if len(write.Entries) > 0 || !h.makes("the hard state is stored only with entries") {
		st.HardState = write.HardState
	}
	if h.makes("the vote is not stored") {
		st.HardState.Vote = 0
	}
	if write.Reset && !h.makes("Reset is ignored") {
		h.disk.reset(&write.Restore)
	}
	if write.Truncate != 0 && !h.makes("Truncate is ignored") {
		st.Entries = slices.Clone(st.Entries[:write.Truncate-st.Base.Index-1])
	}
	st.Entries = append(st.Entries, write.Entries...)

	if write.Compact > st.Base.Index {
		n := write.Compact - st.Base.Index
		last := st.Entries[n-1]
		st.Entries = st.Entries[n:]
		st.Base = last.EntryID
		st.BaseDigest = last.Digest
		if !h.makes("the base's time is not stored") {
			st.BaseTime = last.Time
		}
	}
}

func (h *host) storeChunk(chunk *core.SnapshotChunk) []core.Input {
	if chunk.Offset == 0 {
		h.incoming = nil
	}
	h.incoming = append(h.incoming, chunk.Data...)
	if !chunk.Last {
		return nil
	}
	if coretest.Checksum(h.incoming) != chunk.Snapshot.Checksum {
		return []core.Input{{Kind: core.InputSnapshotFailed, Snapshot: chunk.Snapshot}}
	}
	h.disk.data[chunk.Snapshot.Index] = h.incoming
	if !h.makes("a received snapshot is not stored") {
		h.publish(chunk.Snapshot)
	}
	return []core.Input{{Kind: core.InputSnapshotInstalled, Snapshot: chunk.Snapshot}}
}

func (h *host) publish(s core.Snapshot) {
	switch {
	case h.makes("a snapshot's checksum is not stored"):
		s.Checksum = 0
	case h.makes("a snapshot's log time is not stored"):
		s.Time = 0
	case h.makes("a snapshot's members are not stored"):
		s.Configuration = core.Configuration{Voters: []core.ReplicaID{1, 2}}
	}
	if s.Index > h.disk.state.Snapshot.Index {
		h.disk.state.Snapshot = s
	}
}

func (d *disk) holds(at core.EntryID) bool {
	return at == d.state.Base || slices.ContainsFunc(d.state.Entries, func(e core.Entry) bool { return e.EntryID == at })
}

func (d *disk) reset(s *core.Snapshot) {
	d.state.Base = s.EntryID
	d.state.BaseDigest = s.Digest
	d.state.BaseTime = s.Time
	d.state.Entries = nil
}

func (h *host) digest() uint64 { return h.state }

// apply runs the first task of the state machine.
func (h *host) apply() {
	if len(h.tasks) == 0 {
		return
	}
	task := h.tasks[0]
	h.tasks = h.tasks[1:]

	if task.RestoreSet {
		h.restore(&task.Restore)
	}
	before := h.state
	for i := range task.Committed {
		h.applyEntry(&task.Committed[i])
	}
	h.serveReads()
	if h.makes("too much is reported as applied") {
		h.step(core.Input{Kind: core.InputApplied, Applied: h.applied + 1000})
	}
	h.step(core.Input{Kind: core.InputApplied, Applied: h.applied})

	if h.makes("a snapshot has an older state") {
		h.maybeSnapshot(before)
	} else {
		h.maybeSnapshot(h.state)
	}
}

func (h *host) restore(s *core.Snapshot) {
	h.applied = s.Index
	if h.makes("Restore is ignored") {
		return
	}
	if !h.makes("a restore keeps old state") {
		h.state = 0
	}
	h.state += binary.BigEndian.Uint64(h.disk.data[s.Index])
	h.optional.Restored(s.Index, h.digest)
	if h.makes("a snapshot is restored twice") {
		h.optional.Restored(s.Index, h.digest)
	}
}

func (h *host) applyEntry(e *core.Entry) {
	times := 0
	if e.Kind == core.EntryCommand || h.makes("every entry is applied") {
		times = 1
	}
	if e.Index == 7 && h.makes("a command is applied twice") {
		times *= 2
	}
	if e.Index == 7 && h.makes("a command is skipped") {
		times = 0
	}
	for range times {
		h.state = digest.Bytes(h.state, e.Data)
		h.optional.Applied(e.Index, h.digest)
	}
	h.applied = e.Index

	a, waits := h.waiting[e.Index]
	delete(h.waiting, e.Index)
	switch {
	case !waits:
	case a.ID == e.EntryID || h.makes("answers ignore the term"):
		h.optional.Answered(a.Tag)
	default:
		h.optional.Refused(a.Tag)
	}
}

func (h *host) maybeSnapshot(state uint64) {
	const entriesPerSnapshot = 8
	s, ok := h.raft.SnapshotAt(h.applied)
	if !ok || s.Index < h.disk.state.Snapshot.Index+entriesPerSnapshot {
		return
	}

	data := binary.BigEndian.AppendUint64(nil, state)
	s.Size = uint64(len(data))
	s.Checksum = coretest.Checksum(data)
	h.disk.data[s.Index] = data
	if !h.makes("a local snapshot is not stored") {
		h.publish(s)
	}
	h.synced()
	h.step(core.Input{Kind: core.InputSnapshotTaken, Snapshot: s})
}
