package machine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// A log is replayed on the state with which its cluster has begun, whatever Service.New returns in this build. The first
// command of a new cluster is its revision, and from revision 5 on that carries the leader's initial state:
//
//	initial: u64(digest) u64(hash) u8(fixedZones) state
//
// hash and state are as in a snapshot. digest is exact.Hash with nil for empty, or for a state that writes its own
// snapshots, a hash of those bytes. A replica whose own initial state has that digest keeps it, and any other restores
// this one. In a later command, initial is ignored.
//
// A log can lack it, because it is older, the revision is held back, or the state is too large. A snapshot must then
// take its place; see NeedsSnapshot.
const (
	initialZonesOffset = 16
	initialPrefixBytes = 17
	initialBytesMax    = 512 << 10 // half of the smallest default for an entry
)

// InitialState returns the encoding of the state of a new machine, or nil if a command cannot carry it. A state on its own
// disk has none.
func (m *Machine) InitialState() []byte {
	if m.hooks.Commit != nil {
		return nil
	}
	b, err := m.encodeInitial()
	if err != nil { // the snapshot that is taken instead reports it
		return nil
	}
	return b
}

func (m *Machine) encodeInitial() (_ []byte, err error) {
	defer values.Survive(&err)
	var state boundedBuffer
	var sum, hash uint64
	if m.hooks.Snapshot != nil {
		own := m.hooks.Snapshot()
		if c, ok := own.(io.Closer); ok {
			defer c.Close()
		}
		_, err = own.WriteTo(&state)
		sum = digest.Bytes(1, state.b)
	} else {
		s := &saved{zero: newLike(m.State), verify: m.hooks.Digest == nil, warn: func(string) {}}
		s.draft, s.err = exact.Begin(m.State, exact.Options{CheckKeys: true, ByFields: true, Corrects: true})
		state.b, hash, err = s.finish()
		sum = exact.Hash(m.State, true)
	}
	if err != nil || state.full || len(state.b) > initialBytesMax {
		return nil, cmp.Or(err, errTooLarge)
	}

	b := binary.LittleEndian.AppendUint64(nil, sum)
	b = binary.LittleEndian.AppendUint64(b, hash)
	b = append(b, 0) // a new cluster has no fixed offsets
	return append(b, state.b...), nil
}

var errTooLarge = errors.New("the initial state is too large for the log")

// boundedBuffer takes up to initialBytesMax.
type boundedBuffer struct {
	b    []byte
	full bool
}

func (w *boundedBuffer) Write(p []byte) (int, error) {
	if len(w.b)+len(p) > initialBytesMax {
		w.full = true
		return 0, errTooLarge
	}
	w.b = append(w.b, p...)
	return len(p), nil
}

// maybeOfferInitial encodes the initial state for RevisionCommand, which may not use the state.
func (m *Machine) maybeOfferInitial() {
	if !m.begun && m.offer.Load() == nil {
		m.offer.Store(new(m.InitialState()))
	}
}

// leaveInitial notes that the state is about to stop being the initial one.
func (m *Machine) leaveInitial() {
	m.begun = true
	m.offer.Store(nil)
}

// initialIn returns the initial state that a command carries, or nil.
func initialIn(command []byte) []byte {
	_, command = cutStamp(command)
	if len(command) < 2+initialPrefixBytes || command[0] != kindRevise || command[1] < RevisionInitial {
		return nil
	}
	return command[2:]
}

// maybeAdoptInitial is called before a command is applied.
func (m *Machine) maybeAdoptInitial(command []byte) error {
	if !m.begun {
		m.leaveInitial()
		if initial := initialIn(command); initial != nil {
			return m.AdoptInitial(initial)
		}
	}
	if m.revision < RevisionInitial && m.hooks.Commit == nil {
		m.needsSnapshot.Store(true)
	}
	return nil
}

// NeedsSnapshot reports whether the machine has applied entries whose replay may depend on Service.New. Any goroutine may
// call it.
func (m *Machine) NeedsSnapshot() bool { return m.needsSnapshot.Load() }

// AdoptInitial makes the result of another machine's InitialState the state of this new one. The initial state of
// v0.9.0 may also turn on fixed offsets.
func (m *Machine) AdoptInitial(initial []byte) error {
	m.fixedZones = initial != nil && initial[initialZonesOffset] == 1
	if m.keepsOwn(initial) {
		return nil
	}
	if err := m.restoreInitial(initial); err != nil {
		return err
	}
	m.rebuild()
	return nil
}

// TryInitial returns the error with which this new machine would halt at the first command of a log. It does not change
// m. Like TrySnapshot, it does not call a state's own Restore.
func (m *Machine) TryInitial(command []byte) error {
	initial := initialIn(command)
	if m.keepsOwn(initial) {
		return nil
	}
	return m.trial().restoreInitial(initial)
}

// keepsOwn reports whether the state of a new machine need not be replaced with initial, which may be nil. That spares
// it what a restore changes, and lets a build make a map that New has left nil.
func (m *Machine) keepsOwn(initial []byte) bool {
	if initial == nil || m.hooks.Commit != nil { // a state on its own disk has Open instead of New
		return true
	}
	if hash := binary.LittleEndian.Uint64(initial[8:]); hash == 0 { // the state's own Snapshot has written it
		return bytes.Equal(m.InitialState(), initial)
	}
	plain := m.hooks.Snapshot == nil || exact.Check(m.Definition.State) == nil
	return plain && exact.Hash(m.State, true) == binary.LittleEndian.Uint64(initial)
}

func (m *Machine) restoreInitial(initial []byte) error {
	hash := binary.LittleEndian.Uint64(initial[8:])
	err := m.restoreState(bytes.NewReader(initial[initialPrefixBytes:]), hash)
	if err == nil {
		return nil
	}
	if !errors.Is(err, server.ErrDirectory) {
		err = fmt.Errorf("%w: %w", server.ErrDirectory, err)
	}
	return fmt.Errorf("%w. That snapshot is the initial state at the start of the log, from the Service.New that has founded "+
		"the cluster. Run kvctl snapshot at each replica, and then add a member with a new id and directory", err)
}
