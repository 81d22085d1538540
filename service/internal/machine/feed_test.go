package machine

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

// revise is the command that puts the latest revision into effect.
var revise = []byte{kindRevise, revisionLatest}

// newEmitter returns a machine whose command emits each word of its argument, and replies with its entry's date and a
// random number. The word "no" rejects the command, and "bad" cannot be encoded.
func newEmitter(t *testing.T) *Machine {
	run := func(_ State, e Entry, argument []byte) (Status, []byte) {
		for word := range strings.FieldsSeq(string(argument)) {
			event := Event{Stream: "s", Data: []byte(word)}
			if word == "no" {
				return Rejection{"code", `{"a":"b c"}`, "two\nlines", ""}.Encode()
			} else if word == "bad" {
				event.Err = errors.New(word)
			}
			e.Scope.Emit(e.Index, event)
		}
		return OK, fmt.Appendf(nil, "%s %d %d", e.Date.Format(time.DateTime), e.Scope.Rand(e.Index).Uint64(), e.Scope.Rand(e.Index).Uint64())
	}
	m, err := New(&Definition{State: reflect.TypeFor[int](), Ops: map[string]*Op{"emit": {Run: run}}, Version: 1, Hooks: func(State) Hooks { return Hooks{} },
		Streams: map[string]reflect.Type{"s": nil}}, new(int), func() State { return new(int) }, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func emit(words string) []byte { return (&Call{Name: "emit", Argument: []byte(words)}).Encode() }

func copyOfEmitter(t *testing.T, m *Machine) *Machine {
	var saved bytes.Buffer
	other := newEmitter(t)
	_, err := m.Snapshot().WriteTo(&saved)
	if err = errors.Join(err, other.Restore(&saved)); err != nil || other.Digest() != m.Digest() {
		t.Fatalf("the digests differ, or %v", err)
	}
	return other
}

func wantEvents(t *testing.T, m *Machine, from uint64, want string) {
	t.Helper()
	got := ""
	for b, complete, oldest := m.Feed().Stream("s").Next(from); b.Index != 0 || !complete; b, complete, oldest = m.Feed().Stream("s").Next(b.Index + 1) {
		got += fmt.Sprintf("%d%.8s ", b.Index, b.JSON)
		if !complete {
			got = fmt.Sprint("compacted before ", oldest)
			break
		}
	}
	if got = strings.TrimSpace(got); got != want {
		t.Errorf("from %d: got %q, want %q", from, got, want)
	}
}

func TestStreamsHaveNoSilentGaps(t *testing.T) {
	m := newEmitter(t)
	m.Apply(1, 0, emit("1 2"), nil)
	if reply := m.Apply(2, 0, emit("3 no"), nil); string(reply) != "!two\nlines" {
		t.Errorf("an older build may get the reply %q", reply)
	}
	wantEvents(t, m, 1, "1[1,2]")

	// A snapshot that older builds can read has no events.
	old := copyOfEmitter(t, m)
	wantEvents(t, old, 3, "compacted before 0")
	_, _ = old.Feed().Stream("s").Settle(func() (uint64, error) { return 2, nil })
	wantEvents(t, old, 2, "compacted before 3")
	wantEvents(t, old, 3, "")
	old = copyOfEmitter(t, m)
	old.Apply(3, 0, emit("4"), nil)
	wantEvents(t, old, 2, "compacted before 3")
	wantEvents(t, old, 3, "3[4]")

	m.Apply(3, 0, revise, nil)
	m.Apply(5, 0, emit("5"), nil)
	reply := m.Apply(6, 0, emit("6 no"), nil)
	if r, _ := RejectionOf(Status(reply[0]), reply[1:]); r != (Rejection{"code", `{"a":"b c"}`, "two\nlines", ""}) {
		t.Errorf("the rejection is %q", r)
	}
	wantEvents(t, copyOfEmitter(t, m), 1, "1[1,2] 5[5]")
	m.Apply(7, 0, emit("7 bad"), nil)
	wantEvents(t, m, 7, "compacted before 8")
	wantEvents(t, copyOfEmitter(t, m), 6, "compacted before 8")
	if b, complete, _ := m.Feed().Stream("s").Next(2); !complete || b.JSON != "[5]" {
		t.Errorf("an event that cannot be encoded has replaced the one before it by %+v", b)
	}
	m.Apply(8, 0, emit("8"), nil)
	m.Fork(100, 0)
	wantEvents(t, copyOfEmitter(t, m), 9, "compacted before 101")
}

func TestStreamsAreBounded(t *testing.T) {
	m := newEmitter(t)
	m.StartRevised()
	m.Apply(1, 0, emit(strings.Repeat("1", FeedBytesMax/2)), nil)
	m.Apply(2, 0, emit(strings.Repeat("2", savedBytesMax)), nil)
	m.Apply(3, 0, emit("3"), nil)
	wantEvents(t, m, 1, "1[1111111 2[2222222 3[3]")
	wantEvents(t, copyOfEmitter(t, m), 2, "compacted before 3")
	wantEvents(t, copyOfEmitter(t, m), 3, "3[3]")
	m.Apply(4, 0, emit(strings.Repeat("4", FeedBytesMax/2)), nil)
	wantEvents(t, m, 1, "compacted before 2")
	m.Apply(5, 0, emit(strings.Repeat("5", FeedBytesMax)), nil)
	wantEvents(t, m, 5, "compacted before 6")
}

func TestTruncatedEventsAreRefused(t *testing.T) {
	m := newEmitter(t)
	m.Apply(1, 0, emit("1 2"), nil)
	saved := m.feed.capture()(nil)
	for n := 1; n < len(saved); n++ {
		if m.feed.restore(saved[:n]) == nil {
			t.Errorf("%q is accepted", saved[:n])
		}
	}
}

// Every entry has the same date and random numbers on a replica that has just restored a snapshot.
func TestDatesAndRandomNumbers(t *testing.T) {
	at := func(date string, command []byte) []byte {
		parsed, _ := time.Parse(time.DateTime, date)
		return StampWith(parsed, 1, command)
	}
	m, numbers := newEmitter(t), map[string]bool{}
	for i, c := range []struct {
		command []byte
		want    string
	}{
		{emit(""), "=0001-01-01 00:00:00"},
		{at("2030-01-01 12:00:00", emit("")), "M"}, // as for older builds
		{at("2030-01-01 12:00:00", revise), "="},
		{emit(""), "=2030-01-01 12:00:01"},
		{at("2030-01-01 11:59:00", emit("")), "=2030-01-01 12:00:01"},
		{at("2099-01-01 12:00:00", emit("")), "=2099-01-01 12:00:00"},
		{at("2030-01-01 12:00:07", emit("")), "=2030-01-01 12:00:07"},
	} {
		index := uint64(i + 1)
		restored := copyOfEmitter(t, m).Apply(index, index, c.command, nil)
		got := string(m.Apply(index, index, c.command, nil))
		rest, ok := strings.CutPrefix(got, c.want)
		if !ok || got != string(restored) {
			t.Errorf("entry %d: got %q and %q, want %q", index, got, restored, c.want)
		}
		for number := range strings.FieldsSeq(rest) {
			if numbers[number] {
				t.Errorf("entry %d repeats %s", index, number)
			}
			numbers[number] = true
		}
	}
	now := time.Now()
	if a, b := copyOfEmitter(t, m).Apply(8, 8, StampWith(now, 1, emit("")), nil), m.Apply(8, 8, StampWith(now, 2, emit("")), nil); bytes.Equal(a, b) {
		t.Errorf("two seeds have given %q", a)
	}
}
