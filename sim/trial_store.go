package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// tryStore tries a copy of a store with some of the operations of the run, once more.
func tryStore(m *kv.Machine, ops []linearizability.Operation, d *dice) error {
	saved, err := saveStore(m)
	if err != nil || len(saved) > trialBytesMax || len(ops) == 0 {
		return err
	}
	ops = ops[d.within(max(len(ops)-64, 1)):]
	var commands []kv.Command
	for _, op := range ops[:min(len(ops), 64)] {
		var c kv.Command
		if len(op.Input)+len(op.Output) > 4<<10 || kv.DecodeCommand(op.Input, &c) != nil || c.Op == kv.OpCloseSession {
			continue
		}
		if err := errors.Join(tryReply(op.Output, d), tryJSON(&c)); err != nil {
			return err
		}
		c.Session, c.Serial = 0, 0 // or they would be taken for retries
		commands = append(commands, c)
	}
	commands = append(commands, kv.Command{Op: kv.OpScan}, kv.Command{Op: kv.OpScan, Reverse: true})
	whole := &failingEngine{}
	if err := errors.Join(tryStream(m, saved, d), tryEngine(m.Clone(), whole, saved, commands)); err != nil {
		return err
	}
	calls := -whole.failIn
	failing := &failingEngine{failIn: calls - d.within(min(calls, 1<<d.below(12))), changes: d.oneIn(3)}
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

// applyNext applies c as the next entry, so many ticks after the last one.
func applyNext(m *kv.Machine, ticks uint64, c *kv.Command) []byte {
	return m.Apply(m.Index()+1, m.Time()+ticks, kv.AppendCommand(nil, c), nil)
}

// tryEngine restores the snapshot of m into a store on an engine, and gives both the commands. They answer alike until the engine fails.
// That is reported at once, and the engine is left alone.
func tryEngine(m *kv.Machine, e *failingEngine, saved []byte, commands []kv.Command) error {
	on := kv.NewOn(m.Limits(), e)
	err := on.Restore(bytes.NewReader(saved))
	for i := 0; i < len(commands) && err == nil && !e.failed; i++ {
		want, got := applyNext(m, 1, &commands[i]), applyNext(on, 1, &commands[i])
		if err := checkEvents(&commands[i], want, m.Events()); err != nil {
			return err
		}
		if err = on.Err(); err == nil && (!bytes.Equal(got, want) || on.Digest() != m.Digest() || on.Len() != m.Len()) {
			return fmt.Errorf("on an engine, %+v is answered %.64q and leaves %d keys, digest %#x; in memory %.64q, %d keys, digest %#x",
				commands[i], got, on.Len(), on.Digest(), want, m.Len(), m.Digest())
		}
	}
	if err == nil && !e.failed {
		want, _ := saveStore(m)
		if saved, err = saveStore(on); err == nil && !bytes.Equal(saved, want) {
			return errors.New("a store on an engine has another snapshot than in memory")
		}
	} else if _, again := saveStore(on); err != nil && again == nil {
		return fmt.Errorf("a store takes a snapshot after its error: %w", err)
	}
	if reported := errors.Is(err, errCall) || errors.Is(err, kv.ErrDamaged); reported != e.failed || err != nil && !reported || e.late || e.views != 0 {
		return fmt.Errorf("the store reports %v; its engine has failed: %t, was used after that: %t, has %d views open", err, e.failed, e.late, e.views)
	}
	return nil
}

// tryStream damages the snapshot of m, and lets its reader and its writer fail. Each is reported as what it is, and m stays as it was.
func tryStream(m *kv.Machine, saved []byte, d *dice) error {
	before, other := m.Digest(), m.Limits()
	other.SessionTicks++
	cut := len(saved) - d.within(2)*d.within(len(saved))
	_, unwritten := m.Snapshot().WriteTo(&shortWriter{cut - 1})
	for _, c := range []struct{ got, want error }{
		{m.Restore(bytes.NewReader(garble(saved, d))), kv.ErrBadSnapshot},
		{m.Restore(io.MultiReader(bytes.NewReader(saved[:cut]), cannotRead{})), errUnreadable},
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

// shortWriter takes so many bytes, and no more, without an error.
type shortWriter struct{ room int }

func (w *shortWriter) Write(b []byte) (int, error) {
	n := min(len(b), w.room)
	w.room -= n
	return n, nil
}

// tryReply garbles a reply. It is rejected, or is the one encoding of what it is read as.
func tryReply(reply []byte, d *dice) error {
	if len(reply) == 0 {
		return nil
	}
	var r kv.Reply
	for _, b := range [...][]byte{reply, garble(reply, d)} {
		if kv.DecodeReply(b, &r) == nil && (!bytes.Equal(kv.AppendReply(nil, &r), b) || kv.ReplyDeadline(b) != r.Deadline) {
			return fmt.Errorf("the bytes %x are read as the reply %+v, which has others, or the deadline %d", b, r, kv.ReplyDeadline(b))
		}
	}
	// The model encodes its replies as the store does, so nothing else sees a field that arrives as another.
	want := kv.Reply{Status: kv.StatusOK, Version: d.below(2), Number: int64(d.below(3)) - 1, Count: d.below(2), Session: d.below(2), Deadline: d.below(2), More: d.oneIn(2)}
	if err := kv.DecodeReply(kv.AppendReply(nil, &want), &r); err != nil || r.Version != want.Version || r.Number != want.Number ||
		r.Count != want.Count || r.Session != want.Session || r.Deadline != want.Deadline || r.More != want.More {
		return fmt.Errorf("the reply %+v arrives as %+v; error: %v", want, r, err)
	}
	return nil
}

// checkEvents: what a store says that a command has done agrees with its reply.
func checkEvents(c *kv.Command, reply []byte, events kv.Event) error {
	var r kv.Reply
	err := kv.DecodeReply(reply, &r)
	has, conflict := func(e kv.Event) bool { return events&e != 0 }, r.Status == kv.StatusConflict
	if err != nil || has(kv.EventConflict) != (conflict && c.Op != kv.OpTxn) || has(kv.EventTxnConflict) != (conflict && c.Op == kv.OpTxn) ||
		has(kv.EventScanCut) != r.More || has(kv.EventSessionRegistered) != (r.Session != 0) ||
		has(kv.EventChanged) != (r.Status == kv.StatusOK && r.Version != 0 && !c.ReadOnly()) {
		return fmt.Errorf("%+v is answered %+v, but its events are %#b; error: %v", *c, r, events, err)
	}
	return nil
}

// hearsay is a kv.Observer that sums up what it hears, in whichever order.
type hearsay uint64

func (h *hearsay) Changed(c kv.Change) {
	*h += hearsay(digest.Finish(digest.String(digest.Bytes(digest.Bytes(0, c.Key), c.Value), string(c.Gone))))
}
func (*hearsay) Applied(uint64)  {}
func (*hearsay) Restored(uint64) {}

// tryExpiry lets more keys expire at once than some commands remove, among them those that the commands are about. A store that still has
// them answers as one that has removed them all. Replicas are compared by their digests, so these tell other values and deadlines apart.
func tryExpiry(m *kv.Machine, commands []kv.Command, d *dice) error {
	commands = commands[d.within(len(commands)):]
	commands = commands[:min(len(commands), 3)]
	put := kv.Command{Op: kv.OpPut, Value: []byte("1"), TTL: 1}
	for _, other := range []kv.Command{{Op: kv.OpPut, Value: []byte("2"), TTL: 1}, {Op: kv.OpPut, Value: put.Value, TTL: 2}} {
		a, b := m.Clone(), m.Clone()
		applyNext(a, 0, &put)
		if applyNext(b, 0, &other); a.Digest() == b.Digest() {
			return fmt.Errorf("a store has the same digest after %+v as after %+v", put, other)
		}
	}
	for i := range 200 {
		put.Key = []byte{'c', byte(i)}
		applyNext(m, 0, &put)
	}
	put.TTL = 2 // these are removed last
	for _, c := range commands {
		if put.Key = c.Key; len(c.Writes) > 0 {
			put.Key = c.Writes[0].Key
		}
		applyNext(m, 0, &put)
	}
	swept, pass, keys := m.Clone(), &kv.Command{Op: kv.OpPassTime}, m.Len()
	sweep := func(m *kv.Machine) {
		for range keys {
			if due, command := m.Due(); command == nil || due > m.Time() {
				return
			}
			applyNext(m, 0, pass)
		}
	}
	var told, toldSwept hearsay
	m.Observe(&told)
	swept.Observe(&toldSwept)
	applyNext(swept, 2, pass)
	sweep(swept)
	for _, c := range commands {
		index, b := swept.Index()+1, kv.AppendCommand(nil, &c)
		if got, want := m.Apply(index, swept.Time(), b, nil), swept.Apply(index, swept.Time(), b, nil); !bytes.Equal(got, want) || m.Len() != swept.Len() {
			return fmt.Errorf("among keys that have expired, %+v is answered %.64q and leaves %d keys; without them %.64q and %d", c, got, m.Len(), want, swept.Len())
		}
	}
	if sweep(m); m.Digest() != swept.Digest() || told != toldSwept {
		return fmt.Errorf("%+v leave another state, or tell an observer other changes, among keys that have expired than without them", commands)
	}
	return m.CheckInvariants()
}
