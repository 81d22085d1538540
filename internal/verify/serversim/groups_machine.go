package serversim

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
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// sequence is the state machine of a group's replica. It compares each of its states with the group's model. In a
// durable plan it is a replica.Persistent, with a file on the simulated disk.
type sequence struct {
	f      *fleet
	g      *group
	r      *Replica
	closed func()

	sequenceState
	committed sequenceFile
}

type sequenceState struct{ Writes, Hash uint64 }

// sequenceFile is the content of a durable sequence's file.
type sequenceFile struct {
	State       sequenceState
	Index, Term uint64
}

// hasState reports whether the group has ever had a state. The caller holds the world's lock.
func (g *group) hasState(s sequenceState) bool {
	return s.Writes < uint64(len(g.digests)) && g.digests[s.Writes] == s.Hash
}

func (m *sequence) Apply(index, _ uint64, command, reply []byte) []byte {
	f, g, p := m.f, m.g, m.r.process
	p.AwaitApply()
	for f.read(g).stalled && Sleep(p.dead, 100*time.Millisecond) {
	}

	id := binary.LittleEndian.Uint64(command)
	m.Writes++
	m.Hash = digest.Word(m.Hash, id)

	var property plan.Property
	f.locked(func() {
		switch {
		case m.Writes < uint64(len(g.digests)):
		case g.applied[id] != 0:
			property = plan.ExactlyOnce
		case g.refused[id]:
			property = plan.TruthfulAnswers
		default:
			g.digests = append(g.digests, m.Hash)
			g.applied[id] = int(m.Writes)
			g.indexes[m.Writes] = core.Index(index)
		}
		if p.Alive() {
			g.replicas[p.Slot].ran = m.r.config.ID
		}
	})
	if property != "" {
		f.Fail(property, fmt.Sprintf("%v applies write %d, which was applied or refused before", m.r, id))
	}
	m.check()
	return m.Query(nil, reply)
}

func (m *sequence) check() {
	var agrees bool
	m.f.locked(func() { agrees = m.g.hasState(m.sequenceState) })
	if !agrees {
		m.f.Fail(plan.Agreement, fmt.Sprintf("the first %d writes differ between %v and another replica", m.Writes, m.r))
	}
}

func (m *sequence) Query(_, reply []byte) []byte {
	return binary.LittleEndian.AppendUint64(reply, m.Writes)
}

func (m *sequence) Digest() uint64 { return m.Hash }

// Snapshot returns the state, with enough noise for several chunks in a tight plan.
func (m *sequence) Snapshot() io.WriterTo {
	b := m.Query(nil, nil)
	for word := m.Hash; len(b) < 10<<10; word = digest.Finish(word + 1) {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	return snapshot(b)
}

type snapshot []byte

func (s snapshot) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(s).WriteTo(w) }

func (m *sequence) Restore(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err == nil {
		_, err = binary.Decode(b, binary.LittleEndian, &m.sequenceState)
	}
	if err != nil {
		return err
	}

	m.f.locked(func() {
		if g := m.g; len(g.digests) == 0 { // a restored group continues from its backup
			g.digests = slices.Clone(g.original.digests[:min(int(m.Writes)+1, len(g.original.digests))])
		}
	})
	m.check()
	return nil
}

func (m *sequence) path() string { return filepath.Join(m.r.config.Dir, "state", "sequence") }

// load resumes from the file, if there is one. It meets no fault, because an error of Configure is a permanent refusal.
func (m *sequence) load() error {
	content := m.r.process.system.Peek(m.path())
	if content == nil {
		return nil
	}
	_, err := binary.Decode(content, binary.LittleEndian, &m.committed)
	m.sequenceState = m.committed.State
	return err
}

// Applied implements replica.Persistent.
func (m *sequence) Applied() (index, term uint64, ok bool) {
	return m.committed.Index, m.committed.Term, m.f.Plan.Durable
}

// Commit implements replica.Persistent. Some commits reach the disk early, so that a state can be ahead of its log.
func (m *sequence) Commit(index, term uint64) error {
	m.committed = sequenceFile{m.sequenceState, index, term}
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
	return m.r.process.system.ReplaceFile(m.path(), content)
}

// Err implements replica.Fallible.
func (m *sequence) Err() error {
	if m.f.read(m.g).halted {
		return errors.New("the plan halts this group")
	}
	return nil
}

func (m *sequence) Close() error {
	m.closed()
	return nil
}
