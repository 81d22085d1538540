package groups

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/compressed"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// sequence is the state machine of a group's replica. It compares each of its states with the group's model. In a
// durable plan it is a replica.Persistent, with a file on the simulated disk.
type sequence struct {
	f         *fleet
	g         *group
	r         *serversim.Replica
	env       *serverenv.Env
	disregard func() // ends the checks of the replica
	closed    func()

	replica.ClusterVersion
	writes, hash uint64
	committed    sequenceFile

	// A corruption affects only the memory, so it ends with a restart or a snapshot; see corruptGroup.
	wrongBits uint64 // of the digest
	damaged   bool   // behind the digest
}

// sequenceState is the replicated state.
type sequenceState struct {
	Writes, Hash uint64
	Version      uint32
	History      uint64
}

// sequenceFile is the content of a durable sequence's file.
type sequenceFile struct {
	State       sequenceState
	Index, Term uint64
}

// newSequence returns the state machine of a replica that a host is about to start, and has the replica audited.
func (f *fleet) newSequence(h *host, g *group, c *server.Config) *sequence {
	r, disregard, endAudit := h.p.NewReplica(groupSet{f, g}, g.String(), c)
	m := &sequence{f: f, g: g, r: r, disregard: disregard}
	m.Supported = h.version
	m.env = serverenv.EnvOf(c)

	f.locked(func() {
		h.replicas[m.env.Audit] = m
		g.open = append(g.open, m)
		if h.p.Alive() {
			g.name.opened[h.p.Slot] = m
		}
		if g.void {
			m.disregard()
		}
	})

	h.machines.Add(1)
	m.closed = func() {
		endAudit()
		h.machines.Add(-1)
	}
	return m
}

// hasState reports whether the group has ever had a state. The caller holds the fleet's lock.
func (g *group) hasState(s sequenceState) bool {
	hash, known := g.digests[s.Writes]
	return known && hash == s.Hash
}

func (m *sequence) state() sequenceState {
	return sequenceState{Writes: m.writes, Hash: m.hash, Version: m.Current, History: m.HistoryID}
}

func (m *sequence) setState(s sequenceState) {
	m.writes = s.Writes
	m.hash = s.Hash
	m.Current = s.Version
	m.HistoryID = s.History
}

func (m *sequence) Apply(index, _ uint64, command, reply []byte) []byte {
	f, g, p := m.f, m.g, m.r.Process
	p.AwaitApply()
	for f.readName(g.name).stalls > 0 && sleep(p.Dead, 100*time.Millisecond) {
	}
	if m.UpgradeVersion(command) != 0 {
		m.upgrade(command)
		return reply
	}

	id := binary.LittleEndian.Uint64(command)
	m.writes++
	m.hash = digest.Word(m.hash, id)

	var property plan.Property
	var first bool
	f.locked(func() {
		_, known := g.digests[m.writes]
		switch {
		case known || g.void:
		case g.applied[id] != 0:
			property = plan.ExactlyOnce
		case g.refused[id]:
			property = plan.TruthfulAnswers
		default:
			g.digests[m.writes] = m.hash
			g.applied[id] = int(m.writes)
			g.indexes[m.writes] = core.Index(index)
		}
		if placed := &g.replicas[p.Slot]; p.Alive() {
			first = placed.ran != m.r.Config.ID
			placed.ran = m.r.Config.ID
		}
	})
	if property != "" {
		f.Fail(property, fmt.Sprintf("%v applies write %d, which was applied or refused before", m.r, id))
	}
	m.check()

	if first && !f.Ending() && f.IntN(2) == 0 {
		m.retainBackup()
	}
	return m.Query(nil, reply)
}

func (m *sequence) check() {
	var agrees bool
	m.f.locked(func() { agrees = m.g.void || m.g.hasState(m.state()) })
	if !agrees {
		m.f.Fail(plan.Agreement, fmt.Sprintf("the first %d writes differ between %v and another replica", m.writes, m.r))
	}
}

// retainBackup puts a file where Config.RetainSnapshots would, which itself writes only to real directories.
func (m *sequence) retainBackup() {
	f, p := m.f, m.r.Process
	file := fmt.Sprintf("%v-%d-%d.backup", m.g, m.r.Config.ID, f.Now())
	if p.System.ReplaceFile(filepath.Join(m.r.Config.Dir, "backups", file), []byte(file)) != nil {
		return
	}
	f.locked(func() {
		if machine := &f.machines[p.Slot]; p.Alive() {
			machine.retained = append(slices.Clone(machine.retained), file)
		}
	})
}

func (m *sequence) Query(_, reply []byte) []byte {
	return binary.LittleEndian.AppendUint64(reply, m.writes)
}

func (m *sequence) Digest() uint64 { return m.hash ^ m.wrongBits }

// Scrub implements replica.Scrubber.
func (m *sequence) Scrub([]byte) ([]byte, error) {
	if m.damaged {
		return nil, errors.New("the plan has damaged this state")
	}
	return nil, nil
}

// sequenceBytes is the size of a snapshot without its padding. That makes several chunks in a tight plan.
const sequenceBytes = 10 << 10

// Snapshot returns the state, followed by noise. The log writes a snapshot in whole blocks, so only a longer one can meet a
// disk error within WriteTo. If that matters, a block of zeros comes first.
func (m *sequence) Snapshot() io.WriterTo {
	b, _ := binary.Append(nil, binary.LittleEndian, m.state()) // its size is fixed
	for word := m.hash; len(b) < sequenceBytes; {
		word = digest.Finish(word + 1)
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	b = b[:sequenceBytes]

	w := m.f.World
	if w.Plan.DropsErrors && (w.Plan.Has(plan.DiskFull) || w.Plan.Has(plan.DiskError) || w.Plan.Has(plan.FlakyDisks)) {
		b = append(make([]byte, compressed.BlockBytes), b...)
	}
	return w.CarelessSnapshot(bytes.NewReader(b))
}

// readSequence reads a snapshot to its end.
func readSequence(r io.Reader) (s sequenceState, _ error) {
	b, err := io.ReadAll(r)
	if err != nil {
		return s, err
	}
	if len(b) < sequenceBytes {
		return s, fmt.Errorf("the snapshot has only %d bytes", len(b))
	}

	_, err = binary.Decode(b[len(b)-sequenceBytes:], binary.LittleEndian, &s)
	return s, err
}

func (m *sequence) Restore(r io.Reader) error { return m.f.CarelessRestore(r, m.restore) }

func (m *sequence) restore(r io.Reader) error {
	s, err := readSequence(r)
	if err != nil {
		return err
	}
	if s.Version > m.Supported {
		return inject(m.r.Process, fmt.Errorf("the snapshot has version %d: %w", s.Version, errRefused))
	}

	m.setState(s)
	m.wrongBits = 0
	m.damaged = false
	m.r.Wrong.Store(false)
	m.inherit()
	m.check()
	return nil
}

// inherit lets a restored or rescued group continue from a state that another one has had.
func (m *sequence) inherit() {
	g, s := m.g, m.state()
	all := m.f.allGroups()
	m.f.locked(func() {
		_, known := g.digests[s.Writes]
		begins := len(g.digests) == 0 || (g.parent != nil && !known)
		if begins && slices.ContainsFunc(all, func(other *group) bool { return other.hasState(s) }) {
			g.digests[s.Writes] = s.Hash
			g.base = s
			g.version = s.Version
		}
	})
}

// stateFile is the file of a durable sequence, within the replica's directory.
const stateFile = "state/sequence"

// load resumes from the file, if there is one. It meets no fault, because an error of Configure is a permanent refusal.
func (m *sequence) load() error {
	content := m.r.Process.System.Peek(filepath.Join(m.r.Config.Dir, stateFile))
	if content == nil {
		return nil
	}

	_, err := binary.Decode(content, binary.LittleEndian, &m.committed)
	m.setState(m.committed.State)
	m.inherit()
	return err
}

// Applied implements replica.Persistent.
func (m *sequence) Applied() (index, term uint64, ok bool) {
	return m.committed.Index, m.committed.Term, m.f.Plan.Durable
}

// Commit implements replica.Persistent. Some commits reach the disk early, so that a state can be ahead of its log.
func (m *sequence) Commit(index, term uint64) error {
	m.committed = sequenceFile{m.state(), index, term}
	if m.f.IntN(8) == 0 {
		_ = m.Sync() // nothing relies on it
	}
	return nil
}

// Sync implements replica.Persistent.
func (m *sequence) Sync() error {
	content, err := binary.Append(nil, binary.LittleEndian, m.committed)
	if err != nil {
		return err
	}

	// Unlike the log, this state machine does not wait for space or descriptors.
	p := m.r.Process
	if err := p.System.ReplaceFile(filepath.Join(m.r.Config.Dir, stateFile), content); err != nil {
		return inject(p, fmt.Errorf("%w: %w", errInjected, err))
	}
	return nil
}

// Err implements replica.Fallible.
func (m *sequence) Err() error {
	if m.f.readName(m.g.name).halts > 0 {
		return inject(m.r.Process, fmt.Errorf("the group halts with %w", errInjected))
	}
	return nil
}

func (m *sequence) Close() error {
	m.noteMembership()
	m.checkRemoval()
	m.f.locked(func() {
		m.g.open = slices.DeleteFunc(m.g.open, func(other *sequence) bool { return other == m })
	})
	m.disregard()
	m.closed()
	return nil
}
