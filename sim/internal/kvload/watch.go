package kvload

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// In some runs a client watches the store. It keeps a copy of some keys, using only the changes that replicas report,
// and moves from one replica to another: one that lags, one that has just installed a snapshot, one that has compacted
// the changes it needs. Whenever it has read all changes of a replica, its copy must equal that replica's state.
//
// The watcher also answers reads from its copy, once it has seen everything that was acknowledged before the read
// began. These reads are in the history, so the model checks watches together with all other operations.

// The watcher polls after one in watchesOneIn apply tasks.
const watchesOneIn = 8

// A watcher is the simulated watch client.
type watcher struct {
	at     *kv.Machine // the store that it last read from, or nil
	reader kv.ChangeReader
	copy   []kv.Item // sorted by key

	applied core.Index // the latest entry that any replica has applied

	asks  bool
	op    linearizability.OpID // the read in progress, if asks is set
	since core.Index           // applied when the read began, which covers everything acknowledged before
}

// The watcher's reads return at most watchReadItems keys and watchReadBytes of values.
const (
	watchReadItems = 16
	watchReadBytes = 16 << 10
)

// observe makes the store keep its changes, if the scenario has a watcher.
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

// ask begins a read, unless one is in progress.
func (v *watcher) ask(history *linearizability.History, client int, now uint64) {
	if !v.asks {
		c := kv.Command{Op: kv.OpScan, Key: v.reader.Within.Start, End: v.reader.Within.End, Limit: watchReadItems}
		v.op = history.Call(client, now, kv.AppendCommand(nil, &c))
		v.asks, v.since = true, v.applied
	}
}

// answer completes the read from the watcher's copy, which is the state at index. It reports false, and leaves the read
// in progress, if the reply would be too large.
func (v *watcher) answer(history *linearizability.History, index core.Index, now uint64) bool {
	r := kv.Reply{Status: kv.StatusOK, Items: v.copy[:min(len(v.copy), watchReadItems)],
		More: len(v.copy) > watchReadItems}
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

// watched draws the range to watch: all keys, those with one prefix, or one key.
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

// poll reads all new changes from m. Unless m lags behind the copy, it compares the two and returns current. It returns
// compacted if the changes were gone, so that it had to read the keys instead.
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
	case wrong != "", m.Index()+1 < v.reader.From: // m lags
		return false, false, wrong
	case command != nil && due <= m.Time(): // the next commands will remove expired keys, and report them
		return false, false, ""
	}
	want := v.read(m.Machine)
	if i := firstOther(v.copy, want); i >= 0 {
		return false, false, fmt.Sprintf(
			"a watcher of %q to %q that has received all changes before entry %d has %s, but the store %s",
			v.reader.Within.Start, v.reader.Within.End, v.reader.From, itemText(v.copy, i), itemText(want, i))
	}
	return false, true, ""
}

// applyChange applies a change to the copy, and returns what is wrong with the change, if anything.
func (v *watcher) applyChange(c *kv.EntryChange) string {
	i, there := slices.BinarySearchFunc(v.copy, c.Key, func(it kv.Item, key kv.Text) int { return bytes.Compare(it.Key, key) })
	switch {
	case c.Gone == kv.GoneExpired && !there: // the keys were read between its expiry and its removal
	case c.Gone != "" && !there:
		return fmt.Sprintf("entry %d is reported to have %s key %q, which was not there", c.Index, c.Gone, c.Key)
	case there && c.Version < v.copy[i].Version, there && c.Gone == "" && c.Version == v.copy[i].Version:
		return fmt.Sprintf("entry %d is reported to have made version %d of key %q, after version %d",
			c.Index, c.Version, c.Key, v.copy[i].Version)
	case c.Gone != "":
		v.copy = slices.Delete(v.copy, i, i+1)
	case there:
		v.copy[i].Value, v.copy[i].Version, v.copy[i].Deadline = c.Value, c.Version, c.Deadline
	default:
		v.copy = slices.Insert(v.copy, i, kv.Item{Key: c.Key, Value: c.Value, Version: c.Version, Deadline: c.Deadline})
	}
	return ""
}

// read returns the watched keys of m.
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

// firstOther returns the position of the first item in which a and b differ, or -1.
func firstOther(a, b []kv.Item) int {
	for i := range max(len(a), len(b)) {
		if i >= len(a) || i >= len(b) || a[i].Version != b[i].Version || a[i].Deadline != b[i].Deadline ||
			!bytes.Equal(a[i].Key, b[i].Key) || !bytes.Equal(a[i].Value, b[i].Value) {
			return i
		}
	}
	return -1
}

func itemText(items []kv.Item, i int) string {
	if i >= len(items) {
		return "nothing more"
	}
	return fmt.Sprintf("key %q, version %d, deadline %d, value %.32q",
		items[i].Key, items[i].Version, items[i].Deadline, items[i].Value)
}
