package linearizability

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// KV is the model of package kv, written only from the comments on kv.Command and kv.Reply:
// a list of cells, a map that finds them by key, and a sorted list of the keys. Inputs are
// encoded commands, also for queries; outputs are encoded replies.
//
// The model knows only what a client can observe about sessions: a session is used only after it was registered and
// until it is closed, IDs and serials increase, and no serial takes effect twice. The history must therefore include
// the registrations. The model allows a session to expire at any time. A reply that reports this (kv.Status.Unknown)
// leaves the outcome open, and must be recorded with History.GiveUp.
//
// Keys expire according to the log times of the operations. Without log times (see History.Passed), no key expires.
//
// The model covers the commands of cluster version 1. An upgrade, or a command that needs a later version, such as one with
// a Fingerprint, a Clock or a Quota, ends the check with an error, unless the store has refused it as malformed.
//
// A state is a version of one shared store. It knows its parent and what has changed since,
// and the store moves between versions by undoing and redoing changes. So a state costs
// only what its command changed, never a copy of the whole store, and stays valid.
type KV struct{}

// Init returns the empty store.
func (m KV) Init() any { return newKVState(false) }

// initWithout returns the initial state for a history in which the answers to these operations are ignored. The sessions
// that they have registered exist from the start. Otherwise no write of those sessions could take effect, and ignoring an
// answer would make the history harder to explain.
func (m KV) initWithout(ignored []*Operation) any {
	v := newKVState(false)
	var c kv.Command
	var r kv.Reply
	for _, op := range ignored {
		if kv.DecodeCommand(op.Input, &c) == nil && c.Op == kv.OpRegister && kv.DecodeReply(op.Output, &r) == nil {
			v.store.serials[r.Session] = 1
		}
	}
	return v
}

func newKVState(group bool) *kvState {
	s := &kvStore{
		group:   group,
		slots:   make(map[string]int32),
		serials: make(map[uint64]uint64),
	}
	s.at = &kvState{store: s, digestIsComputed: true}
	return s.at
}

// Step implements Model.
func (m KV) Step(state any, input, output []byte) (any, bool, error) {
	return m.StepAt(state, 0, input, output)
}

// Passes implements Timed.
func (m KV) Passes(input []byte) bool { return refusal(input) == 0 }

// StepAt implements Timed.
func (m KV) StepAt(state any, time uint64, input, output []byte) (any, bool, error) {
	v := state.(*kvState)
	s := v.store
	s.now = time
	c, got := &s.command, (*kv.Reply)(nil)
	if output != nil {
		got = &s.got
		if kv.DecodeReply(output, got) != nil {
			return nil, false, nil
		}
	}
	if status := refusal(input); status != 0 {
		refusedAsMalformed := got != nil && got.Status == kv.StatusBadCommand
		if !refusedAsMalformed && needsLaterVersion(input) {
			return nil, false, errLaterVersion
		}
		s.want, s.items = kv.Reply{Status: status}, s.items[:0]
		return v, got == nil || s.matches(got), nil
	}
	if err := kv.DecodeCommand(input, c); err != nil {
		return nil, false, fmt.Errorf("a command is refused that is within all bounds: %w", err)
	}
	if got != nil {
		switch {
		case got.Status == kv.StatusNotRead:
			s.want, s.items = kv.Reply{Status: kv.StatusNotRead}, s.items[:0]
			return v, (c.Session != 0 || !c.ReadOnly()) && s.matches(got), nil
		case got.Status.Unknown() && c.Op != kv.OpCloseSession:
			return nil, false, fmt.Errorf("the reply %q leaves the outcome open: record it with GiveUp", got.Status)
		}
	}

	s.goTo(v)
	s.changes = s.changes[:0]
	next := kvState{store: s, parent: v, depth: v.depth + 1, revision: v.revision, newest: v.newest}
	if ok, done := s.stepSession(c, got, &next); done {
		if ok && next.session != 0 {
			return s.commit(&next), true, nil
		}
		return v, ok, nil
	}
	s.fresh = v.revision + 1
	if s.group {
		s.fresh = unseen
	}
	s.apply(c, got)
	if got != nil && !s.matches(got) {
		s.rollback()
		return nil, false, nil
	}
	switch {
	case len(s.changes) == 0 && (c.Session == 0 || got == nil):
		return v, true, nil // nothing that a client could notice
	case s.group:
		next.revision = max(next.revision, s.learnt())
	case len(s.changes) > 0:
		next.revision++
	}
	return s.commit(&next), true, nil
}

var errLaterVersion = errors.New("the model KV covers only cluster version 1, and this command needs a later one; record " +
	"a workload without upgrades, Fingerprint, Revision, Clock, Quota, Wide, Count, Claim and the newer conditions")

// needsLaterVersion reports whether a store at some cluster version understands an input that version 1 refuses.
func needsLaterVersion(input []byte) bool {
	if len(input) == 0 || input[0] == 1 {
		return false
	}
	return bytes.HasPrefix(input, []byte("\xffupgrade")) || !errors.Is(kv.DecodeCommand(input, new(kv.Command)), kv.ErrBadCommand)
}

// stepSession does the part of a step that concerns sessions. done reports whether that is
// the whole step.
func (s *kvStore) stepSession(c *kv.Command, got *kv.Reply, next *kvState) (ok, done bool) {
	switch c.Op {
	case kv.OpRegister:
		if got == nil {
			return true, true // no client knows the id of this session
		}
		if got.Session <= next.newest {
			return false, true
		}
		s.want, s.items = kv.Reply{Status: kv.StatusOK, Session: got.Session}, s.items[:0]
		next.newest = got.Session
		next.session, next.serialBefore, next.serialAfter = got.Session, s.serials[got.Session], 1
		return s.matches(got), true
	case kv.OpCloseSession:
		if got == nil {
			return true, true // it may have expired before
		}
		s.want, s.items = kv.Reply{Status: kv.StatusSessionUnknown}, s.items[:0]
		if got.Status != kv.StatusSessionUnknown {
			last := s.serials[c.Session]
			if last == 0 || last == sessionClosed {
				return false, true
			}
			s.want.Status = kv.StatusOK
			next.session, next.serialBefore, next.serialAfter = c.Session, last, sessionClosed
		}
		return s.matches(got), true
	}
	if c.Session != 0 {
		last := s.serials[c.Session]
		if last == sessionClosed || c.Serial < last || (last == 0 && !s.group) {
			return false, true
		}
		next.session, next.serialBefore, next.serialAfter = c.Session, last, c.Serial+1
	}
	return true, false
}

// apply executes the command, and leaves in want and items what the machine must answer. In
// a group, where a version may be unseen, the actual answer (got, or nil) decides whether
// it is the version that the command asks for.
func (s *kvStore) apply(c *kv.Command, got *kv.Reply) {
	s.want, s.items, s.about = kv.Reply{Status: kv.StatusOK}, s.items[:0], aboutWrite
	switch c.Op {
	case kv.OpGet:
		slot, x := s.find(c.Key)
		if x.version == 0 {
			s.want.Status = kv.StatusNotFound
			return
		}
		s.want.Version, s.want.Value, s.want.Deadline, s.about = x.version, x.value, x.deadline, slot
	case kv.OpPut, kv.OpAppend, kv.OpIncrement:
		s.want.Status, s.want.Number = s.write(&kv.TxnWrite{Op: c.Op, Key: c.Key, Value: c.Value, Delta: c.Delta, TTL: c.TTL})
	case kv.OpExpire:
		s.want.Status, _ = s.write(&kv.TxnWrite{Op: c.Op, Key: c.Key, TTL: c.TTL, When: c.When})
		if slot, x := s.find(c.Key); s.want.Status == kv.StatusConflict {
			s.want.Version, s.want.Deadline, s.about = x.version, x.deadline, slot
		}
	case kv.OpDelete:
		if _, x := s.find(c.Key); x.version == 0 {
			s.want.Status = kv.StatusNotFound
			return
		}
		s.write(&kv.TxnWrite{Op: c.Op, Key: c.Key})
	case kv.OpCompareAndSet:
		slot, x := s.find(c.Key)
		if !s.versionIs(x, c.Version, got, got != nil && got.Status == kv.StatusOK) {
			s.conflict(slot, x, 0)
			return
		}
		s.write(&kv.TxnWrite{Op: kv.OpPut, Key: c.Key, Value: c.Value, TTL: c.TTL})
	case kv.OpPutIfAbsent:
		slot, x := s.find(c.Key)
		if x.version != 0 {
			s.conflict(slot, x, 0)
			return
		}
		s.write(&kv.TxnWrite{Op: kv.OpPut, Key: c.Key, Value: c.Value, TTL: c.TTL})
	case kv.OpScan, kv.OpScanPrefix:
		s.scan(c)
	case kv.OpDeleteRange:
		for _, slot := range s.within(c) {
			if s.cell(slot).version != 0 {
				s.set(slot, cell{})
				s.want.Count++
			}
		}
	case kv.OpTxn:
		s.transaction(c, got)
	}
	if len(s.changes) > 0 {
		s.want.Version = s.fresh
	}
}

// transaction checks the conditions, then reads, then writes. See kv.Command.
func (s *kvStore) transaction(c *kv.Command, got *kv.Reply) {
	for i := range c.Conditions {
		cond := &c.Conditions[i]
		slot, x := s.find(cond.Key)
		var holds bool
		switch cond.Kind {
		case kv.ConditionVersion:
			failed := got != nil && got.Status == kv.StatusConflict && got.Failed == uint32(i)
			holds = s.versionIs(x, cond.Version, got, !failed)
		case kv.ConditionValue:
			holds = x.version != 0 && bytes.Equal(x.value, cond.Value)
		case kv.ConditionExists:
			holds = x.version != 0
		case kv.ConditionAbsent:
			holds = x.version == 0
		}
		if !holds {
			s.conflict(slot, x, i)
			return
		}
	}
	size := replySizeMax
	for _, key := range c.Reads {
		slot := s.slot(key)
		s.items = append(s.items, kvItem{slot, s.cell(slot)})
		size += s.itemSize(slot)
	}
	if size > kv.ReplyBytesMax {
		s.want.Status, s.items = kv.StatusReplyTooLarge, s.items[:0]
		return
	}
	for i := range c.Writes {
		w := &c.Writes[i]
		if status, _ := s.write(w); status != kv.StatusOK && w.Op != kv.OpExpire {
			s.rollback()
			s.want, s.items = kv.Reply{Status: status, Failed: uint32(i)}, s.items[:0]
			return
		}
	}
}

// replySizeMax and itemSizeMax are the sizes that the machine assumes for a reply and an
// item, without keys and values, when it decides whether a reply is too large.
const (
	replySizeMax = 64
	itemSizeMax  = 24
)

func (s *kvStore) itemSize(slot int32) int {
	return itemSizeMax + len(s.keys[slot]) + len(s.cell(slot).value)
}

// scan collects the items of a range until the limit or the size is reached.
func (s *kvStore) scan(c *kv.Command) {
	limit := int(min(c.Limit, kv.ScanItemsMax))
	if limit == 0 {
		limit = kv.ScanItemsMax
	}
	size := replySizeMax
	found := s.within(c)
	for i := range found {
		slot := found[i]
		if c.Reverse {
			slot = found[len(found)-1-i]
		}
		if s.cell(slot).version == 0 {
			continue
		}
		size += s.itemSize(slot)
		if len(s.items) == limit || size > kv.ReplyBytesMax {
			s.want.More = true
			return
		}
		s.items = append(s.items, kvItem{slot, s.cells[slot]})
	}
}

// within returns the slots in the range of c, by key. Some may be empty.
func (s *kvStore) within(c *kv.Command) []int32 {
	var end []byte // nil: no bound
	if c.Op == kv.OpScanPrefix {
		end = prefixEnd(c.Key)
	} else if len(c.End) > 0 {
		end = c.End
	}
	lo, hi := s.position(c.Key), len(s.sorted)
	if end != nil {
		hi = s.position(end)
	}
	return s.sorted[lo:max(lo, hi)]
}

// prefixEnd returns the first key after all keys that begin with prefix, or nil if
// there is none.
func prefixEnd(prefix []byte) []byte {
	for n := len(prefix); n > 0; n-- {
		if prefix[n-1] != 0xff {
			end := bytes.Clone(prefix[:n])
			end[n-1]++
			return end
		}
	}
	return nil
}

// write does one of the plain writes. It changes nothing unless the status
// is StatusOK.
func (s *kvStore) write(w *kv.TxnWrite) (kv.Status, int64) {
	slot := s.slot(w.Key)
	x := s.cell(slot)
	value, delta, deadline := w.Value, w.Delta, x.deadline // Only a put or an expire changes the deadline.
	switch w.Op {
	case kv.OpPut:
		if w.TTL != kv.KeepTTL {
			deadline = s.deadline(w.TTL)
		}
	case kv.OpExpire:
		if x.version == 0 {
			return kv.StatusNotFound, 0
		}
		value, deadline = x.value, s.deadline(w.TTL)
		if !allowed(w.When, x.deadline, deadline) {
			return kv.StatusConflict, 0
		}
	case kv.OpDelete:
		if x.version != 0 {
			s.set(slot, cell{})
		}
		return kv.StatusOK, 0
	case kv.OpAppend:
		if len(x.value)+len(value) > kv.ValueBytesMax {
			return kv.StatusTooLarge, 0
		}
		// Clipped, so that the value of another version is never overwritten.
		value = append(slices.Clip(x.value), value...)
	case kv.OpIncrement:
		var n int64
		if x.version != 0 {
			var err error
			if n, err = strconv.ParseInt(string(x.value), 10, 64); err != nil || len(x.value) > 20 {
				return kv.StatusNotNumber, 0
			}
		}
		if sum := n + delta; (sum > n) != (delta > 0) && delta != 0 {
			return kv.StatusOverflow, 0
		}
		delta += n
		value = strconv.AppendInt(nil, delta, 10)
	}
	s.set(slot, cell{value: value, version: s.fresh, floor: s.at.revision, deadline: deadline})
	return kv.StatusOK, delta
}

// allowed reports whether an OpExpire may replace the deadline before by after; 0 is none.
func allowed(when kv.ExpireWhen, before, after uint64) bool {
	switch when {
	case kv.ExpireIfNone:
		return before == 0
	case kv.ExpireIfAny:
		return before > 0
	case kv.ExpireIfLater:
		return before > 0 && (after == 0 || after > before)
	case kv.ExpireIfSooner:
		return after > 0 && (before == 0 || after < before)
	}
	return true
}

func (s *kvStore) conflict(slot int32, x cell, failed int) {
	s.want = kv.Reply{Status: kv.StatusConflict, Version: x.version, Value: x.value, Deadline: x.deadline, Failed: uint32(failed)}
	s.about = slot
}

// versionIs reports whether a cell has that version. If the cell's version is unseen, implied says whether the reply
// got implies a match. Without a reply, kvGroup tries both assumptions.
func (s *kvStore) versionIs(x cell, version uint64, got *kv.Reply, implied bool) bool {
	switch {
	case x.version != unseen:
		return x.version == version
	case version <= x.floor:
		return false
	case got != nil:
		return implied
	}
	s.hasAssumed = true
	return s.assumesMatch
}

// matches reports whether got is the reply that the model expects. In a group it also
// learns from got the versions that were unseen.
func (s *kvStore) matches(got *kv.Reply) bool {
	w := &s.want
	if got.Status != w.Status || got.Number != w.Number || got.Session != w.Session ||
		got.Count != w.Count || got.Failed != w.Failed || got.More != w.More || got.Deadline != w.Deadline ||
		len(got.Items) != len(s.items) || !bytes.Equal(got.Value, w.Value) {
		return false
	}
	for i := range s.items {
		it, g := &s.items[i], &got.Items[i]
		if string(g.Key) != s.keys[it.slot] || !bytes.Equal(g.Value, it.cell.value) || g.Deadline != it.cell.deadline ||
			!s.sees(it.slot, it.cell, g.Version) {
			return false
		}
	}
	if w.Version != unseen {
		return got.Version == w.Version
	}
	if s.about != aboutWrite {
		return s.sees(s.about, s.cells[s.about], got.Version)
	}
	if got.Version <= s.at.revision || got.Version == unseen {
		return false
	}
	for i := range s.changes {
		ch := &s.changes[i]
		if ch.after.version == unseen {
			ch.after.version = got.Version
		}
		s.cells[ch.slot] = ch.after
	}
	return true
}

// sees reports whether a read of x may return version.
func (s *kvStore) sees(slot int32, x cell, version uint64) bool {
	if x.version != unseen {
		return version == x.version
	}
	if version <= x.floor || version == unseen {
		return false
	}
	for i := range s.changes {
		if s.changes[i].slot == slot {
			return true // and by now overwritten
		}
	}
	s.set(slot, cell{value: x.value, version: version, deadline: x.deadline})
	return true
}

// Equal compares 64-bit digests. If two different states ever had the same digest, the
// search could miss an order, and the verdict could be a wrong Illegal.
func (m KV) Equal(a, b any) bool {
	return a == b || m.Hash(a) == m.Hash(b)
}

// Hash implements Hasher.
func (m KV) Hash(state any) uint64 {
	v := state.(*kvState)
	return digest.Finish(digest.Word(digest.Word(v.store.hash(v), v.revision), v.newest))
}

// Spans implements Grouper. Sessions belong to no group.
func (m KV) Spans(dst []Span, input []byte) ([]Span, error) {
	var c kv.Command
	if kv.DecodeCommand(input, &c) != nil {
		return dst, nil // it is refused, and touches nothing
	}
	one := func(key []byte) { dst = append(dst, Span{From: string(key), To: string(key) + "\x00"}) }
	switch c.Op {
	case kv.OpRegister, kv.OpCloseSession, kv.OpPassTime:
	case kv.OpScan, kv.OpDeleteRange:
		if len(c.End) == 0 || bytes.Compare(c.Key, c.End) < 0 {
			dst = append(dst, Span{From: string(c.Key), To: string(c.End)})
		}
	case kv.OpScanPrefix:
		dst = append(dst, Span{From: string(c.Key), To: string(prefixEnd(c.Key))})
	case kv.OpTxn:
		for _, key := range c.Reads {
			one(key)
		}
		for i := range c.Conditions {
			one(c.Conditions[i].Key)
		}
		for i := range c.Writes {
			one(c.Writes[i].Key)
		}
	default:
		one(c.Key)
	}
	return dst, nil
}

// Group implements Grouper. A group's model differs in one way: other groups also consume revisions, so it knows only
// that a new revision is greater than the previous ones. It accepts each group of a history that KV accepts.
func (m KV) Group() Model { return kvGroup{} }
