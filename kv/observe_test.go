package kv

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// listener reconstructs the store from an observer's notifications.
type listener struct {
	keys  map[string]string // to "VALUE@VERSION"
	index uint64            // up to which it knows everything
	open  []string          // the notifications since then
	log   []string
}

func (l *listener) Changed(c Change) {
	text := fmt.Sprintf("%s@%d", c.Value, c.Version)
	if c.Gone != "" {
		if c.Value != nil {
			panic("a key that is gone has a value")
		}
		delete(l.keys, string(c.Key))
		l.open = append(l.open, fmt.Sprintf("%s %s@%d", c.Key, c.Gone, c.Version))
		return
	}
	l.keys[string(c.Key)] = text
	l.open = append(l.open, fmt.Sprintf("%s=%s", c.Key, text))
}

func (l *listener) Applied(index uint64) {
	l.log = append(l.log, fmt.Sprint(index, l.open))
	l.index, l.open = index, nil
}

func (l *listener) Restored(index uint64) {
	l.keys, l.index = map[string]string{}, index
}

// read has it know what the machine knows.
func (l *listener) read(m *Machine) {
	l.keys = recordsOf(m)
}

// recordsOf returns all keys, also those that have expired and are not removed yet.
func recordsOf(m *Machine) map[string]string {
	all := map[string]string{}
	m.records.peek(nil, nil, func(r *record) bool {
		all[string(r.key)] = fmt.Sprintf("%s@%d", r.value, r.version)
		return true
	})
	return all
}

// check verifies that the listener was notified of every change.
func (l *listener) check(t fataler, m *Machine) {
	if want := recordsOf(m); !maps.Equal(l.keys, want) {
		t.Fatalf("an observer knows %v, and there is %v", l.keys, want)
	}
	if len(l.open) > 0 || l.index > m.index {
		t.Fatalf("at index %d an observer has heard %v after index %d", m.index, l.open, l.index)
	}
}

// Which notifications each kind of command causes, and which it does not.
func TestObserver(t *testing.T) {
	s := newStore(t, DefaultLimits())
	s.put("before", "x")
	var heard listener
	s.Observe(&heard)
	equal(t, "begins at", heard.index, 1)
	key := func(k string) []byte { return []byte(k) }
	write := func(op Op, k, v string) TxnWrite { return TxnWrite{Op: op, Key: key(k), Value: key(v)} }
	s.sweepMax = 0
	for _, c := range []struct {
		tick    uint64
		command Command
		want    string // "": nothing
	}{
		{0, Command{Op: OpPut, Key: key("a"), Value: key("1")}, "[a=1@2]"},
		{0, Command{Op: OpAppend, Key: key("a"), Value: key("2")}, "[a=12@3]"},
		{0, Command{Op: OpIncrement, Key: key("a"), Delta: 3}, "[a=15@4]"},
		{0, Command{Op: OpGet, Key: key("a")}, ""},
		{0, Command{Op: OpPutIfAbsent, Key: key("a")}, ""},
		{0, Command{Op: OpDelete, Key: key("none")}, ""},
		{0, Command{Op: OpDelete, Key: key("before")}, "[before deleted@5]"},
		{0, Command{Op: OpExpire, Key: key("a"), TTL: 5}, "[a=15@6]"},
		{0, Command{Op: OpPut, Key: key("b"), TTL: 5}, "[b=@7]"},
		{5, Command{Op: OpPassTime}, ""}, // nothing is removed yet
		{5, Command{Op: OpPut, Key: key("b"), Value: key("new")}, "[b expired@7 b=new@8]"},
		{5, Command{Op: OpDelete, Key: key("a")}, "[a expired@8]"},
		{5, Command{Op: OpTxn, Writes: []TxnWrite{write(OpPut, "c", "1"), write(OpAppend, "c", "2"), write(OpDelete, "b", ""), write(OpPut, "d", ""), write(OpDelete, "d", "")}},
			"[b deleted@9 c=12@9]"},
		{5, Command{Op: OpTxn, Writes: []TxnWrite{write(OpDelete, "c", ""), write(OpPut, "c", "x"), write(OpIncrement, "c", "")}}, ""}, // undone
		{5, Command{Op: OpTxn, Writes: []TxnWrite{write(OpDelete, "c", ""), write(OpPut, "c", "x")}}, "[c=x@10]"},
		{5, Command{Op: OpPut, Key: key("d"), TTL: 5}, "[d=@11]"},
		{10, Command{Op: OpTxn, Writes: []TxnWrite{write(OpPut, "d", "y")}}, "[d expired@11 d=y@12]"},
		{10, Command{Op: OpPut, Key: key("e"), TTL: 1}, "[e=@13]"},
		{11, Command{Op: OpTxn, Writes: []TxnWrite{write(OpDelete, "e", "")}}, "[e expired@13]"},
		{11, Command{Op: OpDeleteRange}, "[c deleted@14 d deleted@14]"},
	} {
		s.tick, heard.log = c.tick, nil
		s.do(c.command)
		var want []string
		if c.want != "" {
			want = []string{fmt.Sprint(s.at, " ", c.want)}
		}
		if !slices.Equal(heard.log, want) {
			t.Errorf("%v at %d: it hears %q, want %q", c.command.Op, s.at, heard.log, want)
		}
	}
	s.sweepMax = sweepKeys
	s.putFor("e", "", 5)
	s.tick, heard.log = 16, nil
	s.put("f", "z")
	equal(t, "a key that goes by itself", fmt.Sprint(heard.log), fmt.Sprintf("[%d [e expired@15 f=z@16]]", s.at))
	if err := s.Restore(bytes.NewReader(stream(t, s.Clone().Snapshot()))); err != nil {
		t.Fatal(err)
	}
	equal(t, "keys known after Restore", len(heard.keys), 0)
	s.put("g", "")
	equal(t, "keys known after a change", len(heard.keys), 1)
}

func TestSortUndoIsStable(t *testing.T) {
	m := New(DefaultLimits())
	for i := range 200 {
		keys := [...]string{"key:b", "key:", "key:a-long-key-2", "key:\x00", "key:a-long-key-1", "key:a", "key:b"}
		m.undo = append(m.undo, undo{key: []byte(keys[i%len(keys)])})
	}
	order := m.sortUndo()
	equal(t, "records", len(order), len(m.undo))
	for i := 1; i < len(order); i++ {
		a, b := order[i-1].at, order[i].at
		if x, y := string(m.undo[a].key), string(m.undo[b].key); x > y || (x == y && a >= b) {
			t.Fatalf("write %d to %q precedes write %d to %q", a, x, b, y)
		}
	}
}
