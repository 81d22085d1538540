package sim

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/compressed"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/shortread"
)

// Snapshot implements replica.StateMachine. Two replicas in the same state produce different bytes, which is allowed,
// and exposes a replica that mixes chunks from different senders.
func (m *tracedMachine) Snapshot() io.WriterTo {
	m.calling("Snapshot")
	own := m.machine.Snapshot()
	s := own
	if m.h.w.scenario.StateElsewhere {
		s = externalSnapshot{m.h.w, m.task.Snapshot.EntryID, s}
	} else {
		s = named{s, byte(m.h.index)}
	}
	if n := m.h.w.scenario.HugeBytes; n > 0 {
		s = huge{s, m.h.w, n}
	}
	m.snapshots++
	return closing{s, own, m}
}

// Restore implements replica.StateMachine.
func (m *tracedMachine) Restore(r io.Reader) error {
	if m.task.Snapshot.IsZero() {
		m.renew()
		return nil
	}
	if m.h.w.scenario.HugeBytes > 0 {
		var front [8]byte
		if _, err := io.ReadFull(r, front[:]); err != nil {
			return err
		}
		if _, err := io.CopyN(io.Discard, r, int64(binary.LittleEndian.Uint64(front[:]))); err != nil {
			return err
		}
	}
	if m.h.w.scenario.StateElsewhere {
		r = bytes.NewReader(m.h.w.states[m.task.Snapshot.EntryID])
	} else if _, err := io.CopyN(io.Discard, r, 1); err != nil {
		return err
	}
	m.calling("Restore")
	m.h.machineDisk.noteRestoring()
	return m.machine.Restore(shortread.New(r))
}

// closing wraps a snapshot to count whether it is closed. It also closes the state machine's own snapshot, if that is
// an io.Closer.
type closing struct {
	io.WriterTo
	own     io.WriterTo
	machine *tracedMachine
}

// Close implements io.Closer.
func (s closing) Close() error {
	s.machine.snapshots--
	if c, ok := s.own.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// named prefixes a snapshot with the position of its replica.
type named struct {
	io.WriterTo
	name byte
}

// WriteTo implements io.WriterTo.
func (s named) WriteTo(w io.Writer) (int64, error) {
	if n, err := w.Write([]byte{s.name}); err != nil {
		return int64(n), err
	}
	n, err := s.WriterTo.WriteTo(w)
	return 1 + n, err
}

// An externalSnapshot writes no bytes. It models a state machine whose state is in a store that all replicas share, so
// that a snapshot's position alone identifies the state. With Scenario.StateElsewhere, world.states is that store.
type externalSnapshot struct {
	w     *world
	at    core.EntryID
	state io.WriterTo
}

// WriteTo implements io.WriterTo.
func (e externalSnapshot) WriteTo(io.Writer) (int64, error) {
	var b bytes.Buffer
	_, err := e.state.WriteTo(&b)
	e.w.states[e.at] = b.Bytes()
	return 0, err
}

// hugeBytes is the size from which a snapshot counts as huge.
const hugeBytes = 64 << 10

// huge pads a snapshot at the front to a multiple of bytes. The first eight bytes give the length of the padding.
type huge struct {
	io.WriterTo
	w     *world
	bytes uint64
}

// WriteTo implements io.WriterTo.
func (s huge) WriteTo(w io.Writer) (int64, error) {
	var state bytes.Buffer
	if _, err := s.WriterTo.WriteTo(&state); err != nil {
		return 0, err
	}
	n := s.bytes - (8+uint64(state.Len()))%s.bytes
	all := int64(0)
	for _, b := range [...][]byte{binary.LittleEndian.AppendUint64(nil, n), s.w.filler(n), state.Bytes()} {
		n, err := w.Write(b)
		all += int64(n)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// noiseBytes is the number of incompressible bytes in a huge snapshot.
const noiseBytes = 256 << 10

// filler returns n bytes of padding: noise, followed by zeros. With Scenario.Compressed, a block of numbered runs precedes
// the noise. The caller must not modify them.
func (w *world) filler(n uint64) []byte {
	if uint64(len(w.padding)) < n {
		w.padding = make([]byte, n)
		noise := w.padding
		if w.scenario.Compressed {
			runs := w.padding[:min(n, compressed.BlockBytes)]
			for i := range runs {
				runs[i] = byte(i / 1021)
			}
			noise = w.padding[len(runs):]
		}
		for i := 0; i+8 <= min(len(noise), noiseBytes); i += 8 {
			binary.LittleEndian.PutUint64(noise[i:], digest.Finish(uint64(i)+1))
		}
	}
	return w.padding[:n]
}
