package trial

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// tryStore replays some of the run's operations on a copy of a store.
func tryStore(m *kv.Machine, ops []linearizability.Operation, d *Rand) error {
	saved, err := saveStore(m)
	if err != nil || len(saved) > BytesMax || len(ops) == 0 {
		return err
	}
	ops = ops[d.Index(max(len(ops)-64, 1)):]
	var commands []kv.Command
	for _, op := range ops[:min(len(ops), 64)] {
		var c kv.Command
		if len(op.Input)+len(op.Output) > 4<<10 || kv.DecodeCommand(op.Input, &c) != nil || c.Op == kv.OpCloseSession {
			continue
		}
		if err := errors.Join(tryReply(op.Output, d), tryJSON(&c)); err != nil {
			return err
		}
		c.Session, c.Serial = 0, 0 // otherwise the store would treat them as retries
		commands = append(commands, c)
	}
	commands = append(commands, kv.Command{Op: kv.OpScan}, kv.Command{Op: kv.OpScan, Reverse: true})
	whole := &failingEngine{}
	if err := errors.Join(tryStream(m, saved, d), tryEngine(m.Clone(), whole, saved, commands)); err != nil {
		return err
	}
	calls := -whole.failIn
	failing := &failingEngine{failIn: calls - d.Index(min(calls, 1<<d.below(12))), changes: d.OneIn(3)}
	return errors.Join(tryEngine(m.Clone(), failing, saved, commands), tryExpiry(m, commands, d))
}

func saveStore(m *kv.Machine) ([]byte, error) {
	var b bytes.Buffer
	s := m.Snapshot().(*kv.Snapshot)
	n, err := s.WriteTo(&b)
	if n != int64(b.Len()) {
		return nil, fmt.Errorf("a snapshot writes %d bytes, and says %d", b.Len(), n)
	}
	return b.Bytes(), errors.Join(err, s.Close())
}

// applyNext applies c as the next entry, the given number of ticks after the previous one.
func applyNext(m *kv.Machine, ticks uint64, c *kv.Command) []byte {
	return m.Apply(m.Index()+1, m.Time()+ticks, kv.AppendCommand(nil, c), nil)
}

// tryStream corrupts the snapshot of m, and makes its reader and its writer fail. Each case must return the right error
// and leave m unchanged.
func tryStream(m *kv.Machine, saved []byte, d *Rand) error {
	before, other := m.Digest(), m.Limits()
	other.SessionTicks++
	cut := len(saved) - d.Index(2)*d.Index(len(saved))
	_, unwritten := m.Snapshot().WriteTo(&shortWriter{cut - 1})
	for _, c := range []struct{ got, want error }{
		{m.Restore(bytes.NewReader(garble(saved, d))), kv.ErrBadSnapshot},
		{m.Restore(io.MultiReader(bytes.NewReader(saved[:cut]), failingReader{})), errCall},
		{kv.New(other).Restore(bytes.NewReader(saved)), kv.ErrOtherLimits},
		{unwritten, io.ErrShortWrite},
	} {
		if !errors.Is(c.got, c.want) {
			return fmt.Errorf("a snapshot of %d bytes fails with %v, want %v", len(saved), c.got, c.want)
		}
	}
	if m.Digest() != before || m.DigestFull() != before {
		return errors.New("a snapshot that is not restored changes the store")
	}
	return nil
}

// A shortWriter accepts a limited number of bytes, and never returns an error.
type shortWriter struct{ capacity int }

func (w *shortWriter) Write(b []byte) (int, error) {
	n := min(len(b), w.capacity)
	w.capacity -= n
	return n, nil
}

// failingReader fails every read.
type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, errCall }
