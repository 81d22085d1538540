package kvload

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

// In some runs somebody watches the store. He keeps a copy of some keys, by nothing but the changes that replicas tell him, and goes from one
// replica to another: one that lags, one that has just got a snapshot, one that has forgotten what he asks for. Whenever he has heard all
// that a replica has to tell, his copy has to be what that one holds.
//
// Besides, he is a client, who reads by looking at his copy: once he has heard of everything that was acknowledged before he asked, it is
// the answer. So the model judges what watches tell, with all other answers in the history.

// watchesOneIn is how rarely he looks, in tasks of state machines.
const watchesOneIn = 8

// kvWatch is he.
type watcher struct {
	at     *kv.Machine // where he has read last; nil: nowhere yet
	reader kv.ChangeReader
	copy   []kv.Item // in order of keys

	applied core.Index // the latest entry that any replica has applied

	asks  bool
	op    linearizability.OpID // what he asks
	since core.Index           // applied when he asked: everything that was acknowledged before is in the entries up to here
}

// watchReadItems is how many keys he reads at most, and watchReadBytes how much.
const (
	watchReadItems = 16
	watchReadBytes = 16 << 10
)

// observe has the machine keep its changes, if somebody wants them.
func (m *machine) observe() {
	if n := m.w.s.WatchBytes; n > 0 {
		m.changes = kv.NewChanges(n)
		m.Machine.Observe(m.changes)
	}
}

// Watch lets the watch client read the changes of sm, once in watchesOneIn calls. The machine has applied all
// entries up to applied. Watch returns the operation that it has answered in the history, or -1, and an error if the
// changes do not add up to the machine's state.
func (w *Workload) Watch(sm replica.StateMachine, applied core.Index, now uint64) (linearizability.OpID, error) {
	m := sm.(machine)
	if m.changes == nil {
		return -1, nil
	}
	v, source := &w.watch, w.run.Source
	stream := source.Stream("watch", 0, 0)
	v.applied = max(v.applied, applied)
	if !source.Chance(stream, 1, watchesOneIn) {
		return -1, nil
	}
	switch v.at {
	case nil:
		v.reader.Within = w.watched(source, stream)
	case m.Machine:
	default:
		w.run.Marks[check.MarkWatchMoved]++
	}
	v.ask(w.run.History, w.s.Clients, now)
	compacted, current, wrong := v.poll(&m)
	if compacted {
		w.run.Marks[check.MarkWatchCompacted]++
	}
	switch {
	case wrong != "":
		return -1, errors.New(wrong)
	case current && applied >= v.since && v.answer(w.run.History, applied, now):
		return v.op, nil
	}
	return -1, nil
}

// ask begins a read, unless there is one.
func (v *watcher) ask(history *linearizability.History, client int, now uint64) {
	if !v.asks {
		c := kv.Command{Op: kv.OpScan, Key: v.reader.Within.Start, End: v.reader.Within.End, Limit: watchReadItems}
		v.op = history.Call(client, now, kv.AppendCommand(nil, &c))
		v.asks, v.since = true, v.applied
	}
}

// answer ends the read with his copy, which is the state of h.
func (v *watcher) answer(history *linearizability.History, index core.Index, now uint64) bool {
	r := kv.Reply{Status: kv.StatusOK, Items: v.copy[:min(len(v.copy), watchReadItems)], More: len(v.copy) > watchReadItems}
	size := 0
	for i := range r.Items {
		size += len(r.Items[i].Value)
	}
	if size > watchReadBytes {
		return false
	}
	history.Read(v.op, uint64(index))
	history.Return(v.op, now, kv.AppendReply(nil, &r))
	v.asks = false
	return true
}

// watched draws the keys that are watched: all, those with a prefix, or one.
func (w *Workload) watched(source *choice.Source, stream choice.Stream) (r kv.KeyRange) {
	key := w.keys[source.Choose(stream, len(w.keys)-len(edgeKeys))]
	switch source.Choose(stream, 4) {
	case 1:
		r.Start = key[:1]
		r.End = kv.PrefixEnd(r.Start)
	case 2:
		r.Start, r.End = key, kv.NextKey(key)
	}
	return r
}

// look reads all changes that are new at m, and compares the copy with what m holds, if that is not older: then it is current. Changes are
// compacted if he had to read the keys instead.
func (v *watcher) poll(m *machine) (compacted, current bool, wrong string) {
	if v.at != m.Machine {
		v.at, v.reader = m.Machine, kv.ChangeReader{Within: v.reader.Within, From: v.reader.From}
	}
	for more := true; more; {
		var c kv.EntryChange
		var err error
		if c, more, err = m.changes.Next(&v.reader, 64); err != nil {
			v.copy, v.reader.From = v.read(m.Machine), m.Index()+1
			return true, false, ""
		}
		if c.Index != 0 && wrong == "" {
			wrong = v.applyChange(&c)
		}
	}
	due, command := m.Due()
	switch {
	case wrong != "", m.Index()+1 < v.reader.From: // it lags
		return false, false, wrong
	case command != nil && due <= m.Time(): // keys have expired that are removed, and told, with the next commands
		return false, false, ""
	}
	want := v.read(m.Machine)
	if i := firstOther(v.copy, want); i >= 0 {
		return false, false, fmt.Sprintf("who watches %q to %q and has heard of all changes before entry %d has %s, but the store %s",
			v.reader.Within.Start, v.reader.Within.End, v.reader.From, itemText(v.copy, i), itemText(want, i))
	}
	return false, true, ""
}

// hear makes a change in the copy, and says what is wrong with it.
func (v *watcher) applyChange(c *kv.EntryChange) string {
	i, there := slices.BinarySearchFunc(v.copy, c.Key, func(it kv.Item, key kv.Text) int { return bytes.Compare(it.Key, key) })
	switch {
	case c.Gone == kv.GoneExpired && !there: // it was read when it had expired, but was not removed yet
	case c.Gone != "" && !there:
		return fmt.Sprintf("entry %d is told to have %s key %q, which was not there", c.Index, c.Gone, c.Key)
	case there && c.Version < v.copy[i].Version, there && c.Gone == "" && c.Version == v.copy[i].Version:
		return fmt.Sprintf("entry %d is told to have made version %d of key %q, after version %d", c.Index, c.Version, c.Key, v.copy[i].Version)
	case c.Gone != "":
		v.copy = slices.Delete(v.copy, i, i+1)
	case there:
		v.copy[i].Value, v.copy[i].Version, v.copy[i].Deadline = c.Value, c.Version, c.Deadline
	default:
		v.copy = slices.Insert(v.copy, i, kv.Item{Key: c.Key, Value: c.Value, Version: c.Version, Deadline: c.Deadline})
	}
	return ""
}

// read returns the keys that are watched as m holds them.
func (v *watcher) read(m *kv.Machine) (all []kv.Item) {
	c := kv.Command{Op: kv.OpScan, Key: v.reader.Within.Start, End: v.reader.Within.End}
	for more := true; more; {
		var r kv.Reply
		if err := kv.DecodeReply(m.Query(kv.AppendCommand(nil, &c), nil), &r); err != nil {
			panic("sim: kv returned an invalid reply: " + err.Error())
		}
		all = append(all, r.Items...)
		if more = r.More; more {
			c.Key = kv.NextKey(all[len(all)-1].Key)
		}
	}
	return all
}

// firstOther returns the position of the first item that a and b do not share, or -1.
func firstOther(a, b []kv.Item) int {
	for i := range max(len(a), len(b)) {
		if i >= len(a) || i >= len(b) || a[i].Version != b[i].Version || a[i].Deadline != b[i].Deadline || !bytes.Equal(a[i].Key, b[i].Key) || !bytes.Equal(a[i].Value, b[i].Value) {
			return i
		}
	}
	return -1
}

func itemText(items []kv.Item, i int) string {
	if i >= len(items) {
		return "nothing more"
	}
	return fmt.Sprintf("key %q, version %d, deadline %d, value %.32q", items[i].Key, items[i].Version, items[i].Deadline, items[i].Value)
}
