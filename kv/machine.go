package kv

import (
	"fmt"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/session"
)

// Limits bounds the session table. The limits are part of the replicated state, because replicas with different limits
// would eventually diverge. Snapshots and the digest include them, and Restore rejects a snapshot with different
// limits.
type Limits struct {
	// SessionsMax is the largest number of sessions, at least 1. Beyond it, a new session
	// evicts the least recently active one.
	SessionsMax uint64
	// SessionBytesMax bounds the cached replies of all sessions together, in bytes. The latest
	// reply is always kept, even if it exceeds the bound on its own.
	SessionBytesMax uint64
	// SessionTicks is how long a session lives without a command, in ticks of
	// log time.
	SessionTicks uint64
}

// DefaultLimits returns limits suitable for a server with 10 ms ticks: a session expires after an hour without a
// command.
func DefaultLimits() Limits {
	return Limits{SessionsMax: 16384, SessionBytesMax: 64 << 20, SessionTicks: 360_000}
}

// Event is a bit set that records what happened during one Apply or Query. Events are not part of the state; tests and
// simulations use them to measure coverage.
type Event uint32

const (
	// EventChanged: the revision grew.
	EventChanged Event = 1 << iota
	// EventConflict: a compare-and-set, put-if-absent or expire was answered StatusConflict.
	EventConflict
	// EventTxnConflict: a transaction was answered StatusConflict.
	EventTxnConflict
	// EventTxnUndone: a write of a transaction failed, and at least one previous write was
	// undone.
	EventTxnUndone
	// EventScanCut: a scan stopped before the end of its range.
	EventScanCut
	// EventRetryAnswered: a retry was answered with the reply kept in its session.
	EventRetryAnswered
	// EventSerialOld: the command was answered StatusSerialOld.
	EventSerialOld
	// EventSerialGap: a session skipped at least one serial.
	EventSerialGap
	// EventSessionUnknown: the command was answered StatusSessionUnknown.
	EventSessionUnknown
	// EventSessionRegistered, EventSessionClosed: a command registered or closed a session.
	EventSessionRegistered
	EventSessionClosed
	// EventSessionExpired: at least one session expired after SessionTicks.
	EventSessionExpired
	// EventSessionEvicted: at least one session was evicted because of SessionsMax or
	// SessionBytesMax.
	EventSessionEvicted
	// EventKeyExpired: at least one expired key was removed.
	EventKeyExpired
	// EventDeadlineChanged: an expire, or one in a transaction, has changed the deadline of a key.
	EventDeadlineChanged
	// EventBadCommand, EventTooLarge: the command was rejected as malformed or too large.
	EventBadCommand
	EventTooLarge
	// EventRangeDropped: a range was large enough to be deleted as a whole instead of key by key.
	EventRangeDropped
)

// Machine is the store's state machine. It implements replica.StateMachine. Its methods, including Query, must not be
// called concurrently, but the result of Snapshot may be used from another goroutine.
type Machine struct {
	limits Limits

	// The state. Trees share branches, leaves and sessions with snapshots and clones.
	index    uint64 // of the last entry applied
	time     uint64 // log time of the last valid command, ticks
	revision uint64
	clock    uint64  // the wall clock of absolute deadlines, Unix milliseconds
	records  records // includes expired records that are not removed yet; see deadline.go
	table    session.Table

	version        uint32 // of the cluster; see version.go
	history, epoch uint64
	removals       removals

	// The current command.
	events  Event
	changed bool // a key was changed; the revision has not grown yet
	inTxn   bool // replaced records go to undo
	undo    []undo
	ranks   []undoRank
	was     footprint // of the record that is being changed, from writable to seal
	growth  int64     // net bytes that a transaction's writes have added
	overdue bool      // a query has met a key that has expired by Command.Clock, but not by clock

	claims []claim // not replicated state; see claims.go

	observer Observer // nil: there is none
	notified bool     // the observer has been notified of a change by the current command

	// Memory that is reused.
	command Command
	reply   Reply
	bound   []byte
	doomed  []*record
	digits  [numberBytesMax]byte

	// Only tests use other values than sweepKeys and dropRecords.
	sweepMax, dropMin int
}

// owner identifies, by its address, the machine that may change a leaf in place.
// A machine takes a new owner whenever a snapshot or clone begins to share what it has owned so
// far.
type owner struct{ _ byte }

// record is a key that exists, or that has expired. It is a copy of what is stored, and valid until the next command.
// The bytes of a stored key and value never change.
type record struct {
	key      []byte
	value    []byte
	version  uint64
	deadline uint64 // log time; 0: none
	digest   uint64 // recordDigest of the four above
}

// undo is what one write of a transaction replaced, and what it left. Either is nil if there is no record.
type undo struct {
	key      []byte
	old, now *record
}

// New returns an empty in-memory store at revision 0. It panics if limits.SessionsMax is 0.
func New(limits Limits) *Machine {
	if limits.SessionsMax == 0 {
		panic("kv: Limits.SessionsMax is 0")
	}
	return &Machine{
		limits:   limits,
		records:  newRecords(),
		table:    session.NewTable(),
		version:  versionFirst,
		sweepMax: sweepKeys,
		dropMin:  dropRecords,
	}
}

// Limits returns the limits given to New.
func (m *Machine) Limits() Limits { return m.limits }

// Index returns the index of the last entry applied.
func (m *Machine) Index() uint64 { return m.index }

// Time returns the log time of the last valid command, in ticks.
func (m *Machine) Time() uint64 { return m.time }

// Revision returns the revision of the store.
func (m *Machine) Revision() uint64 { return m.revision }

// Sessions returns how many sessions exist.
func (m *Machine) Sessions() int { return m.table.Len() }

// Events returns what happened during the last Apply or Query.
func (m *Machine) Events() Event { return m.events }

// Apply executes the encoded command of the entry at index, appends the encoded reply to reply, and returns the result.
// It retains neither slice. index must increase from call to call, and time, the log time in ticks, must never
// decrease. Apply panics otherwise, because an entry has been applied twice or out of order.
//
// An invalid command changes nothing except Index.
func (m *Machine) Apply(index, time uint64, command, reply []byte) []byte {
	if index <= m.index || time < m.time {
		m.panicOrder(index, time)
	}
	m.index = index
	m.begin()
	if m.maybeUpgrade(command) {
		return AppendReply(reply, &m.reply)
	}
	c := &m.command
	if err := decodeCommand(command, c, m.version); err != nil {
		m.refuse(err)
		return AppendReply(reply, &m.reply)
	}
	m.time = time
	m.setClock(c.Clock)
	m.sweep(m.sweepBudget(c, len(command)))
	m.expireSessions()
	reply = m.run(c, reply)
	if c.Claim != 0 {
		m.updateClaims(c)
	}
	if m.notified && m.records.failure() == nil {
		m.notified = false
		m.observer.Applied(index)
	}
	return reply
}

// run carries out any command, and appends its encoded reply.
func (m *Machine) run(c *Command, reply []byte) []byte {
	switch {
	case c.Op == OpRegister:
		m.register()
	case c.Op == OpCloseSession:
		m.closeSession(c.Session)
	case c.Session != 0:
		return m.applyInSession(c, reply)
	default:
		m.execute(c)
	}
	return AppendReply(reply, &m.reply)
}

func (m *Machine) panicOrder(index, time uint64) {
	panic(fmt.Sprintf("kv: entry at index %d, log time %d applied after index %d, log time %d",
		index, time, m.index, m.time))
}

// begin forgets the previous command.
func (m *Machine) begin() {
	m.events, m.overdue = 0, false
	m.records.reclaim()
	items := m.reply.Items
	clear(items) // they would keep deleted values alive
	m.reply = Reply{Items: items[:0]}
}

// refuse answers bytes that are not a valid command.
func (m *Machine) refuse(err error) {
	if err == ErrTooLarge {
		m.reply.Status = StatusTooLarge
		m.events |= EventTooLarge
		return
	}
	m.reply.Status = StatusBadCommand
	m.events |= EventBadCommand
}

// execute runs any command other than register and close-session, and leaves its reply in
// m.reply.
func (m *Machine) execute(c *Command) {
	r := &m.reply
	r.Status = StatusOK
	switch c.Op {
	case OpGet:
		m.get(c.Key)
	case OpPut:
		r.Status = m.put(m.find(c.Key), c.Key, c.Value, c.TTL)
	case OpDelete:
		if !m.remove(c.Key) {
			r.Status = StatusNotFound
		}
	case OpAppend:
		r.Status = m.append(c.Key, c.Value)
	case OpIncrement:
		r.Number, r.Status = m.increment(c.Key, c.Delta)
	case OpCompareAndSet:
		m.compareAndSet(c.Key, c.Version, c.Value, c.TTL)
	case OpPutIfAbsent:
		m.compareAndSet(c.Key, 0, c.Value, c.TTL)
	case OpExpire:
		m.expire(c)
	case OpPassTime:
	case OpScan, OpScanPrefix:
		m.scan(c)
	case OpDeleteRange:
		r.Count = m.deleteRange(c.Key, c.End)
	case OpTxn:
		m.transaction(c)
	default:
		panic(fmt.Sprintf("kv: cannot execute %v, which the decoder should have rejected", c.Op))
	}
	if m.changed {
		m.changed = false
		m.revision++
		r.Version = m.revision
		m.events |= EventChanged
	}
	if c.Revision && r.Status == StatusOK {
		r.Version = m.revision
	}
}

// find returns the record of key, or nil if the key does not exist.
func (m *Machine) find(key []byte) *record {
	r := m.records.get(key)
	if r == nil || m.expired(r) {
		return nil
	}
	m.noteRead(r)
	return r
}

// put sets key, whose record is r, to value.
func (m *Machine) put(r *record, key, value []byte, ttl uint64) Status {
	if !m.admits(r, key, len(value)) {
		return StatusFull
	}
	w := m.writable(r, key)
	w.value = value
	if ttl != KeepTTL {
		w.deadline = m.deadline(ttl)
	}
	m.seal(w)
	return StatusOK
}

// writable returns a new record of key, which seal then stores in place of r. r is nil if key does not exist. The result
// has no value, but the deadline of r. Within a transaction, the bytes of key must not change until its end.
func (m *Machine) writable(r *record, key []byte) *record {
	old, deadline := r, uint64(0)
	if r != nil {
		m.growth -= int64(r.size())
		key, deadline = r.key, r.deadline
	} else if old = m.findExpired(key); old != nil {
		m.notify(old, GoneExpired)
	}
	m.was = footprintOf(old)
	w := m.records.lend()
	w.key, w.deadline = key, deadline
	if m.inTxn {
		m.undo = append(m.undo, undo{key: key, old: old, now: w})
	}
	return w
}

// seal completes a change that writable began.
func (m *Machine) seal(w *record) {
	w.version = m.revision + 1
	w.digest = recordDigest(w)
	m.records.put(w, m.was)
	m.growth += int64(w.size())
	m.changed = true
	m.notify(w, "")
}

// remove deletes key and reports whether it existed.
func (m *Machine) remove(key []byte) bool {
	old := m.records.remove(key)
	if old == nil {
		return false
	}
	if m.inTxn {
		m.undo = append(m.undo, undo{key: old.key, old: old})
	}
	m.noteRemoved(old)
	if m.expired(old) {
		m.notify(old, GoneExpired)
		return false
	}
	m.growth -= int64(old.size())
	m.changed = true
	m.notify(old, GoneDeleted)
	return true
}

func (m *Machine) append(key, suffix []byte) Status {
	r := m.find(key)
	var old []byte
	if r != nil {
		old = r.value
	}
	if len(old)+len(suffix) > ValueBytesMax {
		return StatusTooLarge
	}
	if !m.admits(r, key, len(old)+len(suffix)) {
		return StatusFull
	}
	w := m.writable(r, key)
	w.value = append(old[:len(old):len(old)], suffix...)
	m.seal(w)
	return StatusOK
}

// numberBytesMax is the length of the smallest int64 in decimal.
const numberBytesMax = 20

func (m *Machine) increment(key []byte, delta int64) (int64, Status) {
	r := m.find(key)
	var n int64
	if r != nil {
		if len(r.value) > numberBytesMax {
			return 0, StatusNotNumber
		}
		var err error
		if n, err = strconv.ParseInt(string(r.value), 10, 64); err != nil {
			return 0, StatusNotNumber
		}
	}
	sum := n + delta
	if (delta > 0 && sum < n) || (delta < 0 && sum > n) {
		return 0, StatusOverflow
	}
	if status := m.put(r, key, strconv.AppendInt(m.digits[:0], sum, 10), KeepTTL); status != StatusOK {
		return 0, status
	}
	return sum, StatusOK
}

func (m *Machine) compareAndSet(key []byte, version uint64, value []byte, ttl uint64) {
	r := m.find(key)
	if versionOf(r) != version {
		m.conflict(r)
		m.events |= EventConflict
		return
	}
	m.reply.Status = m.put(r, key, value, ttl)
}

// versionOf returns the version of r, or 0 if r is nil.
func versionOf(r *record) uint64 {
	if r == nil {
		return 0
	}
	return r.version
}

// conflict answers that r, which is nil if the key does not exist, did not meet a condition.
func (m *Machine) conflict(r *record) {
	m.reply.Status = StatusConflict
	if r != nil {
		m.reply.Version, m.reply.Value, m.reply.Deadline = r.version, r.value, r.deadline
	}
}

// Clone returns an independent machine with the same state. It is about as cheap as Snapshot, unless m uses an engine:
// then it copies all keys into memory, and the clone is valid only if m.Err is nil afterwards.
func (m *Machine) Clone() *Machine {
	return &Machine{
		limits:   m.limits,
		index:    m.index,
		time:     m.time,
		revision: m.revision,
		clock:    m.clock,
		records:  m.records.clone(),
		table:    m.table.Clone(),
		version:  m.version,
		history:  m.history,
		epoch:    m.epoch,
		removals: m.removals.shared(),
		events:   m.events,
		sweepMax: m.sweepMax,
		dropMin:  m.dropMin,
	}
}
