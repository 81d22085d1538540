package linearizability

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// pruner holds what the known replies of a history say, before any search, about the order
// of its operations. It keeps Whole from trying orders that they rule out, and changes no
// verdict: what it rules out could not be part of an order that explains all replies.
//
// Every known command that changed something received its revision in the reply, so no other command can have made that
// revision. Each revision without such a command, up to the last that any reply shows, is a hole: it was made by an
// operation of unknown outcome. The candidates for a hole are the operations that
//
//   - were called before any reply showed that revision or a later one;
//   - can have written what was seen, if a reply shows a key with this version;
//   - do not write to a key that was still unchanged later on;
//   - are not the only candidate for another hole.
//
// Two dead ends of a search are noticed at once: what a revision wrote must be what was
// later seen of it, and an operation that saw a key with some version must come before the
// operation that changes the key next.
type pruner struct {
	ops       []Operation
	last      uint64     // the greatest revision that a reply shows
	revisions []revision // from 0 to last
	only      []bool     // by OpID: only this operation can fill some hole
}

// revision is one state of the store, and the change that led to it.
type revision struct {
	taken      bool   // a known command made it
	shown      uint64 // the first event by which a reply had shown it or a later one
	seen       []observation
	unchanged  []string // keys seen with an earlier version at this revision or later
	candidates []OpID   // if not taken: the operations that can have made it
}

// observation is a key that a reply shows with a certain version.
type observation struct {
	by         OpID
	key, value string
	hasValue   bool
}

// newPruner reads the history.
func (m KV) newPruner(ops []Operation) *pruner {
	f := &pruner{ops: ops, only: make([]bool, len(ops))}
	f.collect()
	f.fill()
	return f
}

// eachKnown calls use for every operation with a readable reply.
func (f *pruner) eachKnown(use func(id OpID, c *kv.Command, r *kv.Reply)) {
	var c kv.Command
	var r kv.Reply
	for i := range f.ops {
		op := &f.ops[i]
		if op.Outcome == OutcomeKnown && kv.DecodeCommand(op.Input, &c) == nil && kv.DecodeReply(op.Output, &r) == nil {
			use(OpID(i), &c, &r)
		}
	}
}

// changed reports whether the reply contains the revision of the command's own writes.
func changed(c *kv.Command, r *kv.Reply) bool {
	return r.Status == kv.StatusOK && !c.ReadOnly() && r.Version != 0
}

// versions calls use for each key and version, except for 0, that the reply shows to have
// existed before the command.
func versions(id OpID, c *kv.Command, r *kv.Reply, use func(s observation, version uint64)) {
	see := func(key, value []byte, hasValue bool, version uint64) {
		if version != 0 {
			use(observation{id, string(key), string(value), hasValue}, version)
		}
	}
	for i := range r.Items {
		see(r.Items[i].Key, r.Items[i].Value, true, r.Items[i].Version)
	}
	switch {
	case r.Status == kv.StatusOK && c.Op == kv.OpGet:
		see(c.Key, r.Value, true, r.Version)
	case r.Status == kv.StatusOK && c.Op == kv.OpCompareAndSet:
		see(c.Key, nil, false, c.Version)
	case r.Status == kv.StatusConflict && c.Op != kv.OpTxn:
		see(c.Key, r.Value, c.Op != kv.OpExpire, r.Version)
	case r.Status == kv.StatusConflict && int(r.Failed) < len(c.Conditions):
		see(c.Conditions[r.Failed].Key, r.Value, true, r.Version)
	case r.Status == kv.StatusOK && c.Op == kv.OpTxn:
		for i := range c.Conditions {
			if cond := &c.Conditions[i]; cond.Kind == kv.ConditionVersion {
				see(cond.Key, nil, false, cond.Version)
			}
		}
	}
}

// collect gathers what the replies say about revisions.
func (f *pruner) collect() {
	honest := func(version uint64) bool { return version <= uint64(len(f.ops)) }
	shown := make([]uint64, 2*len(f.ops)+1) // by event: the greatest revision that a reply has shown so far
	f.eachKnown(func(id OpID, c *kv.Command, r *kv.Reply) {
		at := &shown[f.ops[id].Return.Event]
		versions(id, c, r, func(_ observation, version uint64) {
			if honest(version) {
				*at = max(*at, version)
			}
		})
		if changed(c, r) && honest(r.Version) {
			*at = max(*at, r.Version)
		}
		f.last = max(f.last, *at)
	})
	f.revisions = make([]revision, f.last+1)
	for i := range f.revisions {
		f.revisions[i].shown = math.MaxUint64
	}
	for event := 1; event < len(shown); event++ {
		if v := shown[event]; v > shown[event-1] {
			for ; v > 0 && f.revisions[v].shown == math.MaxUint64; v-- {
				f.revisions[v].shown = uint64(event)
			}
		} else {
			shown[event] = shown[event-1]
		}
	}
	f.eachKnown(func(id OpID, c *kv.Command, r *kv.Reply) {
		known := shown[f.ops[id].Call.Event] // a lower bound on the revision that it saw
		if changed(c, r) && honest(r.Version) {
			f.revisions[r.Version].taken = true
			known = r.Version - 1
		}
		versions(id, c, r, func(_ observation, version uint64) {
			if honest(version) {
				known = max(known, version)
			}
		})
		versions(id, c, r, func(s observation, version uint64) {
			if !honest(version) {
				return
			}
			f.revisions[version].seen = append(f.revisions[version].seen, s)
			for v := version + 1; v <= known; v++ {
				f.revisions[v].unchanged = append(f.revisions[v].unchanged, s.key)
			}
		})
	})
}

// fill finds the candidates for each hole.
func (f *pruner) fill() {
	var holes []*revision
	for v := range f.revisions {
		if r := &f.revisions[v]; v > 0 && !r.taken {
			holes = append(holes, r)
		}
	}
	var c kv.Command
	for i := range f.ops {
		op := &f.ops[i]
		if op.Outcome != OutcomeUnknown || f.never(op) || kv.DecodeCommand(op.Input, &c) != nil {
			continue
		}
		for _, h := range holes {
			if op.Call.Event < h.shown && h.fits(&c) {
				h.candidates = append(h.candidates, OpID(i))
			}
		}
	}
	for again := true; again; {
		again = false
		for _, h := range holes {
			if len(h.candidates) != 1 || f.only[h.candidates[0]] {
				continue
			}
			id := h.candidates[0]
			f.only[id] = true
			again = true
			for _, other := range holes {
				if i := slices.Index(other.candidates, id); i >= 0 && other != h {
					other.candidates = slices.Delete(other.candidates, i, i+1)
				}
			}
		}
	}
}

// fits reports whether c may have made this revision.
func (r *revision) fits(c *kv.Command) bool {
	for _, s := range r.seen {
		if !mayLeave(c, s) {
			return false
		}
	}
	for _, key := range r.unchanged {
		if touches(c, key) {
			return false
		}
	}
	return true
}

// mayLeave reports whether c, in some state, writes what was seen.
func mayLeave(c *kv.Command, s observation) bool {
	may := func(op kv.Op, v []byte) bool {
		switch op {
		case kv.OpPut, kv.OpCompareAndSet, kv.OpPutIfAbsent:
			return !s.hasValue || string(v) == s.value
		case kv.OpAppend:
			return !s.hasValue || strings.HasSuffix(s.value, string(v))
		case kv.OpIncrement:
			_, err := strconv.ParseInt(s.value, 10, 64)
			return !s.hasValue || err == nil
		case kv.OpExpire:
			return true // It keeps the existing value.
		}
		return false
	}
	if c.Op != kv.OpTxn {
		return string(c.Key) == s.key && may(c.Op, c.Value)
	}
	for i := len(c.Writes) - 1; i >= 0; i-- {
		if w := &c.Writes[i]; string(w.Key) == s.key {
			return may(w.Op, w.Value)
		}
	}
	return false
}

// touches reports whether c, if it changes anything and key exists, changes key.
func touches(c *kv.Command, key string) bool {
	switch c.Op {
	case kv.OpTxn:
		for i := range c.Writes {
			if w := &c.Writes[i]; string(w.Key) == key && (w.Op != kv.OpExpire || w.When == kv.ExpireAlways) {
				return true
			}
		}
		return false
	case kv.OpDeleteRange:
		return key >= string(c.Key) && (len(c.End) == 0 || key < string(c.End))
	}
	return string(c.Key) == key
}

// never reports whether an unknown operation has no effect that a client could notice.
func (f *pruner) never(op *Operation) bool {
	var c kv.Command
	return kv.DecodeCommand(op.Input, &c) == nil &&
		(c.ReadOnly() || c.Op == kv.OpRegister || c.Op == kv.OpCloseSession)
}

// allows reports whether id, after the operations for which done is true, may lead to
// the state after.
func (f *pruner) allows(id OpID, done func(OpID) bool, after *kvState) bool {
	if len(after.changes) == 0 {
		return true
	}
	unknown := f.ops[id].Outcome == OutcomeUnknown
	for i := range after.changes {
		ch := &after.changes[i]
		was := ch.before.version
		if was == 0 || was == after.revision || was > f.last {
			continue
		}
		key := after.store.keys[ch.slot]
		for j := range f.revisions[was].seen {
			if s := &f.revisions[was].seen[j]; s.key == key && s.by != id && !done(s.by) {
				return false
			}
		}
	}
	if after.revision > f.last {
		return !unknown || !f.only[id]
	}
	r := &f.revisions[after.revision]
	return (!unknown || slices.Contains(r.candidates, id)) && r.agrees(after)
}

// agrees reports whether a state matches what was seen of its last change.
func (r *revision) agrees(state *kvState) bool {
	s := state.store
	s.goTo(state)
	for i := range r.seen {
		see := &r.seen[i]
		slot, ok := s.slots[see.key]
		if !ok || s.cells[slot].version != state.revision || (see.hasValue && string(s.cells[slot].value) != see.value) {
			return false
		}
	}
	return true
}
