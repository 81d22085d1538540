package kv

import (
	"encoding/binary"
	"errors"
)

// Fixed limits, the same on every replica. A command that exceeds one changes nothing, and its reply says so. Sizes are
// in bytes.
const (
	// KeyBytesMax bounds a key. The empty key is valid.
	KeyBytesMax = 1 << 10
	// ValueBytesMax bounds a value, including one that OpAppend extends.
	ValueBytesMax = 512 << 10
	// CommandBytesMax bounds an encoded command, and an encoded query.
	CommandBytesMax = 1 << 20
	// ReplyBytesMax bounds an encoded reply. A scan stops before it and sets More; a
	// transaction that reads more is refused as a whole.
	ReplyBytesMax = 1 << 20
	// ScanItemsMax is the largest number of items that one scan returns.
	ScanItemsMax = 1024
	// TxnReadsMax, TxnConditionsMax and TxnWritesMax are the largest numbers of reads,
	// conditions and writes in one transaction.
	TxnReadsMax      = 128
	TxnConditionsMax = 128
	TxnWritesMax     = 128
	// WideTxnPartsMax replaces each of those three limits in a transaction with Command.Wide.
	WideTxnPartsMax = 16384
	// TTLTicksMax is the longest time to live, in ticks. With 10 ms ticks it is 89,000 years.
	TTLTicksMax = 1<<48 - 1
	// KeyOverheadBytes is what each key counts against Command.Quota, in addition to its own bytes and its value.
	KeyOverheadBytes = 128
	// ClockSkewMillisMax is how far a Command.Clock may be behind the store's without setting it back.
	ClockSkewMillisMax = 10_000
)

// KeepTTL, as the TTL of a put, leaves the key's deadline unchanged.
const KeepTTL = TTLTicksMax + 1

// absolute marks a TTL or a deadline whose other bits are a Unix time in milliseconds.
const absolute = 1 << 63

// ExpiresAt returns the TTL of a key that expires at a Unix time in milliseconds, instead of after a number of ticks.
// Only a command with a Clock may have such a TTL. It becomes the key's deadline as it is.
func ExpiresAt(unixMilli int64) uint64 { return absolute | uint64(max(unixMilli, 1)) }

// UnixDeadline is the inverse of ExpiresAt. It reports false for a TTL in ticks, or a deadline in log time.
func UnixDeadline(deadline uint64) (unixMilli int64, ok bool) {
	if deadline < absolute {
		return 0, false
	}
	return int64(deadline - absolute), true
}

func ttlTooLong(ttl, max uint64, hasClock bool) bool {
	return ttl > max && !(hasClock && ttl > absolute)
}

var (
	// ErrBadCommand means that a command is malformed, or has a field that its Op does not allow.
	ErrBadCommand = errors.New("kv: bad command")
	// ErrTooLarge means that a command is well formed but exceeds a limit.
	ErrTooLarge = errors.New("kv: command too large")
)

// Op is the type of a command. The comment on each Op lists the fields of Command that it reads, and the fields of
// Reply that it sets on success. Other fields are ignored or left zero.
type Op uint8

const (
	// OpGet reads Key. The reply has Value, Version and Deadline, or StatusNotFound.
	OpGet Op = iota + 1
	// OpPut sets Key to Value, with TTL. The reply has the new Version.
	OpPut
	// OpDelete removes Key. The reply has the revision of the deletion in Version, or StatusNotFound, in which case
	// nothing changes.
	OpDelete
	// OpAppend appends Value to Key's value and keeps its deadline. It creates a missing key, even if Value is empty.
	// The reply has the new Version, or StatusTooLarge if the result would exceed ValueBytesMax.
	OpAppend
	// OpIncrement adds Delta, which may be negative or zero, to Key's value and keeps its deadline. A missing key
	// counts as 0. The value must be a base-10, 64-bit integer of at most 20 bytes, as accepted by strconv.ParseInt,
	// and the result is formatted by strconv.FormatInt. The reply has the sum in Number and the new Version, or
	// StatusNotNumber or StatusOverflow.
	OpIncrement
	// OpCompareAndSet sets Key to Value, with TTL, if the key's version is Version. Version 0 requires that the key
	// does not exist. To compare values, use a transaction. The reply has the new Version, or StatusConflict with the
	// current Version, Value and Deadline.
	OpCompareAndSet
	// OpPutIfAbsent sets Key to Value, with TTL, if Key does not exist. The reply is as for OpCompareAndSet.
	OpPutIfAbsent
	// OpScan reads the keys from Key, inclusive, to End, exclusive, in ascending order or, if Reverse is set, in
	// descending order. An empty End means no upper bound. It returns at most Limit items, and no more than fit in
	// ReplyBytesMax. A Limit of 0 or above ScanItemsMax means ScanItemsMax. The reply has Items, and More if the range
	// has further keys in the direction of the scan.
	OpScan
	// OpScanPrefix is OpScan over all keys that begin with Key.
	OpScanPrefix
	// OpDeleteRange removes the keys from Key, inclusive, to End, exclusive. An empty End means no upper bound. The
	// reply has Count, and the revision of the deletion in Version, which is 0 if Count is 0.
	OpDeleteRange
	// OpTxn executes Conditions, Reads and Writes atomically; see those fields of Command.
	OpTxn
	// OpRegister opens a session, and must not have a session itself. The reply has Session. A retry opens a second
	// session, and the first one eventually expires.
	OpRegister
	// OpCloseSession closes Session, and must not have a Serial. The reply has no fields. It is StatusSessionUnknown if
	// the session does not exist, as after a retry.
	OpCloseSession
	// OpExpire sets the deadline of an existing Key from TTL, or removes it if TTL is 0, provided that When holds. The
	// reply has the new Version, or StatusNotFound, or StatusConflict with the current Version and Deadline.
	OpExpire
	// OpPassTime only advances log time, which removes expired keys as any command does. It must not have a session. An
	// idle leader proposes it; see Machine.Due. The reply has no fields.
	OpPassTime

	opEnd
)

// Command is a client request. The same type is used for queries; see Command.ReadOnly and Machine.Query.
//
// After DecodeCommand, its byte slices alias the input.
type Command struct {
	Op Op

	// Session and Serial make retries safe. The machine applies each serial of a session at most once, and answers a
	// retry of the latest one with the original reply. A session may have one command in flight at a time: a serial
	// that arrives after a higher one is never applied. Serials start at 1 and increase; a client that abandons a
	// command leaves a gap. Session 0 means no session. Serial must then be 0 too, and every copy of the command that
	// reaches the log is applied.
	Session uint64
	Serial  uint64

	Key     []byte
	End     []byte
	Value   []byte
	Version uint64
	Delta   int64
	Limit   uint32
	Reverse bool

	// TTL is the value's time to live, in ticks of log time. Zero means that it never expires. The key's deadline is
	// the command's log time plus TTL, and the key does not exist for any command at or after that time. TTL must be at
	// most TTLTicksMax, except that a command that sets a value may use KeepTTL, and one with a Clock
	// may use ExpiresAt.
	TTL  uint64
	When ExpireWhen

	// Reads, Conditions and Writes form a transaction (OpTxn), which runs in three phases:
	//
	//  1. The conditions are checked in order. If one fails, the reply is StatusConflict, with its position in Failed
	//     and its key's Version and Value.
	//  2. The reads are answered from the state before the command.
	//  3. The writes are applied in order, each seeing the previous ones. If one fails with StatusNotNumber,
	//     StatusOverflow or StatusTooLarge, Failed is its position and none of them takes effect.
	//
	// On success the reply has one item per read in Items, in the order of Reads; a missing key has Version 0 and no
	// Value. The reply's Version is the revision of the writes, or 0 if they changed nothing. Every write counts as a
	// change, except for deleting a missing key and an OpExpire that would not return StatusOK on its own.
	Reads      [][]byte
	Conditions []Condition
	Writes     []TxnWrite

	// Fingerprint optionally identifies the request behind a command with a session; zero means none. If a serial
	// arrives again with a different fingerprint, the reply is StatusSerialReused instead of the first command's reply.
	// It requires cluster version 2.
	Fingerprint uint64
	// Revision makes a successful transaction reply with the store's revision as Version, even if
	// it changed nothing. It needs cluster version 2, except in a query.
	Revision bool

	// Clock is the sender's wall clock, as Unix time in milliseconds; zero means none. Before the command is executed,
	// it advances the store's clock, and the keys whose absolute deadline that reaches expire. The store's clock goes
	// back only for a Clock that is more than ClockSkewMillisMax behind, so that it recovers from a sender whose clock
	// was wrong. An expired key never exists again.
	//
	// A query cannot advance the clock. If it would have to, it gets StatusClockBehind. Clock needs cluster version 3,
	// except in a query.
	Clock uint64
	// Quota bounds Usage.Bytes; zero means no bound. A command that would add bytes, and leave the store above the
	// quota, gets StatusFull. For a transaction, the net effect counts. Quota needs cluster version 3.
	Quota uint64

	// Wide allows a transaction WideTxnPartsMax reads, conditions and writes. It needs cluster version 4, except in a
	// query, and so do Count and Claim.
	Wide bool
	// Count makes a transaction reply with a Count instead of Items: the number of reads that find their key, plus the
	// number of deletes that remove one. The command must not have a session.
	Count bool
	// Claim lets optimistic transactions take turns. It is a random number that identifies the sender; zero means none.
	// A transaction with a Claim that fails with StatusConflict puts the sender in a queue for the key. A query with a
	// Claim gets StatusClaimed if it reads a key for which another sender is ahead. Any other outcome of a transaction
	// removes the sender from the queue, as does OpPassTime with its Claim, or 50 ticks without another conflict.
	//
	// Claims are advice: they change no command's outcome, and are not part of snapshots or of the digest.
	Claim uint64
}

// options returns the bits of the parts that need cluster version 4.
func (c *Command) options() (bits byte) {
	if c.Wide && c.Op == OpTxn {
		bits |= optionWide
	}
	if c.Count && c.Op == OpTxn {
		bits |= optionCount
	}
	if c.Claim != 0 && (c.Op == OpTxn || c.Op == OpPassTime) {
		bits |= optionClaim
	}
	return bits
}

// partsMax returns the limit on one kind of part of a transaction, given the usual one.
func (c *Command) partsMax(usual int) int {
	if c.Wide {
		return WideTxnPartsMax
	}
	return usual
}

// codec returns the lowest version of the encoding, and of the cluster, that can express c.
func (c *Command) codec() byte {
	if c.options() != 0 {
		return versionWide
	}
	if c.Clock != 0 || c.Quota != 0 {
		return versionBounded
	}
	checked := c.Fingerprint != 0 && c.Serial != 0
	if c.Op == OpTxn {
		checked = checked || c.Revision
		for i := range c.Conditions {
			checked = checked || c.Conditions[i].Kind == ConditionAbsentSince
		}
	}
	if checked {
		return versionChecked
	}
	return codecVersion
}

// ReadOnly reports whether the command itself changes no key and no session: a get, a scan, or
// a transaction without writes.
func (c *Command) ReadOnly() bool {
	switch c.Op {
	case OpGet, OpScan, OpScanPrefix:
		return true
	case OpTxn:
		return len(c.Writes) == 0
	}
	return false
}

// ExpireWhen is the condition under which OpExpire changes a deadline. In comparisons, no deadline counts as later than
// any deadline. An absolute deadline and one in log time are neither earlier nor later than each other.
type ExpireWhen uint8

const (
	ExpireAlways   ExpireWhen = iota
	ExpireIfNone              // only if the key has no deadline
	ExpireIfAny               // only if it has one
	ExpireIfLater             // only if the new deadline is later
	ExpireIfSooner            // only if the new deadline is earlier
	expireEnd
)

// ConditionKind says what a condition requires of its key.
type ConditionKind uint8

const (
	// ConditionVersion: the key's version is Version. Version 0 means the same as
	// ConditionAbsent.
	ConditionVersion ConditionKind = iota + 1
	// ConditionValue: the key exists and its value is Value.
	ConditionValue
	// ConditionExists: the key exists.
	ConditionExists
	// ConditionAbsent: the key does not exist.
	ConditionAbsent

	// ConditionAbsentSince: the key does not exist, and was not written after the revision in
	// Version (see Command.Revision). It also fails if more than 8,192 keys written after that
	// revision were removed, because the store no longer knows which, and may fail if a large range
	// around the key was deleted. It needs cluster version 2, except in a query.
	ConditionAbsentSince ConditionKind = 0x21
)

// Condition is what a transaction requires of one key.
type Condition struct {
	Kind    ConditionKind
	Key     []byte
	Version uint64 // ConditionVersion, ConditionAbsentSince
	Value   []byte // ConditionValue
}

// TxnWrite is one write of a transaction. Op is OpPut, OpDelete, OpAppend, OpIncrement or OpExpire, and has the same
// effect as the command. However, deleting a missing key, or an OpExpire that changes nothing, does not fail the
// transaction.
type TxnWrite struct {
	Op    Op
	Key   []byte
	Value []byte // OpPut, OpAppend
	Delta int64  // OpIncrement
	TTL   uint64 // OpPut, OpExpire
	When  ExpireWhen
}

var opNames = [...]string{
	OpGet: "get", OpPut: "put", OpDelete: "delete", OpAppend: "append",
	OpIncrement: "increment", OpCompareAndSet: "compare-and-set",
	OpPutIfAbsent: "put-if-absent", OpScan: "scan", OpScanPrefix: "scan-prefix",
	OpDeleteRange: "delete-range", OpTxn: "txn", OpRegister: "register",
	OpCloseSession: "close-session", OpExpire: "expire", OpPassTime: "pass-time",
}

func (o Op) String() string { return name(opNames[:], uint8(o)) }

var conditionNames = [...]string{
	ConditionVersion: "version", ConditionValue: "value",
	ConditionExists: "exists", ConditionAbsent: "absent", ConditionAbsentSince: "absent-since",
}

func (k ConditionKind) String() string { return name(conditionNames[:], uint8(k)) }

var whenNames = [...]string{
	ExpireAlways: "always", ExpireIfNone: "if none", ExpireIfAny: "if any",
	ExpireIfLater: "if later", ExpireIfSooner: "if sooner",
}

func (w ExpireWhen) String() string { return name(whenNames[:], uint8(w)) }

// Check returns nil if the machine would accept the command, and otherwise ErrBadCommand or
// ErrTooLarge. Clients call it before sending.
func (c *Command) Check() error {
	if c.Clock >= absolute {
		return ErrBadCommand
	}
	switch c.Op {
	case OpRegister, OpPassTime:
		if c.Session != 0 || c.Serial != 0 {
			return ErrBadCommand
		}
		return nil
	case OpCloseSession:
		if c.Session == 0 || c.Serial != 0 {
			return ErrBadCommand
		}
		return nil
	}
	if c.Op == 0 || c.Op >= opEnd || (c.Session == 0) != (c.Serial == 0) {
		return ErrBadCommand
	}
	large := false
	switch c.Op {
	case OpPut, OpCompareAndSet, OpPutIfAbsent:
		large = len(c.Value) > ValueBytesMax || ttlTooLong(c.TTL, KeepTTL, c.Clock != 0)
	case OpAppend:
		large = len(c.Value) > ValueBytesMax
	case OpExpire:
		if c.When >= expireEnd {
			return ErrBadCommand
		}
		large = ttlTooLong(c.TTL, TTLTicksMax, c.Clock != 0)
	case OpScan, OpDeleteRange:
		large = len(c.End) > KeyBytesMax
	case OpTxn:
		return c.checkTransaction()
	}
	if large || len(c.Key) > KeyBytesMax {
		return ErrTooLarge
	}
	return nil
}

// checkTransaction assumes 24 bytes of encoding around each key and value, which is more than
// it ever takes. So it may refuse a transaction that just fits, but never accepts one that does
// not. A wide transaction has so many parts that it gets tighter bounds.
func (c *Command) checkTransaction() error {
	if c.Count && c.Session != 0 {
		return ErrBadCommand
	}
	if len(c.Reads) > c.partsMax(TxnReadsMax) || len(c.Conditions) > c.partsMax(TxnConditionsMax) ||
		len(c.Writes) > c.partsMax(TxnWritesMax) {
		return ErrTooLarge
	}
	around, aroundKey := 24, 24                  // the latter for a read or a delete
	size, key, value, ttl := around, 0, 0, false // lengths of the longest key and value; a TTL is too long
	if c.options() != 0 {
		size += 3 * around // the largest header
	} else if c.Clock != 0 || c.Quota != 0 {
		size += around
	}
	if c.Wide {
		around, aroundKey = 16, 3
	}
	for _, k := range c.Reads {
		size += aroundKey + len(k)
		key = max(key, len(k))
	}
	for i := range c.Conditions {
		cond := &c.Conditions[i]
		size += around + len(cond.Key)
		key = max(key, len(cond.Key))
		switch cond.Kind {
		case ConditionValue:
			size += len(cond.Value)
			value = max(value, len(cond.Value))
		case ConditionVersion, ConditionExists, ConditionAbsent, ConditionAbsentSince:
		default:
			return ErrBadCommand
		}
	}
	for i := range c.Writes {
		w := &c.Writes[i]
		size += around + len(w.Key)
		key = max(key, len(w.Key))
		switch w.Op {
		case OpPut, OpAppend:
			size += len(w.Value)
			value = max(value, len(w.Value))
			ttl = ttl || (w.Op == OpPut && ttlTooLong(w.TTL, KeepTTL, c.Clock != 0))
		case OpExpire:
			if w.When >= expireEnd {
				return ErrBadCommand
			}
			ttl = ttl || ttlTooLong(w.TTL, TTLTicksMax, c.Clock != 0)
		case OpDelete:
			size += aroundKey - around
		case OpIncrement:
		default:
			return ErrBadCommand
		}
	}
	if ttl || key > KeyBytesMax || value > ValueBytesMax || size > CommandBytesMax {
		return ErrTooLarge
	}
	return nil
}

// The encoding of a command, with the parts described in codec.go:
//
//	command   version=1  op  flags  [u(session) u(serial)]  fields
//	flags     1: session and serial follow   2: Reverse (scans only)
//	          4: u(ttl), never 0, follows the fields (put, put-if-absent, compare-and-set only)
//	fields
//	  get, delete                    bytes(key)
//	  put, append, put-if-absent     bytes(key) bytes(value)
//	  increment                      bytes(key) z(delta)
//	  compare-and-set                bytes(key) u(version) bytes(value)
//	  scan                           bytes(key) bytes(end) u(limit)
//	  scan-prefix                    bytes(key) u(limit)
//	  delete-range                   bytes(key) bytes(end)
//	  expire                         bytes(key) when u(ttl)
//	  txn                            u(n) n × bytes(key)
//	                                 u(n) n × { kind bytes(key) [u(version) | bytes(value)] }
//	                                 u(n) n × { op bytes(key) [bytes(value) | z(delta) | when u(ttl)] }
//	                                 The op of a put with a ttl has 128 added, and u(ttl), never 0, follows its value.
//	  register, close-session, pass-time   none
//
// The version is 4 exactly if the command has options, which directly precede the fields:
//
//	flags     128: a byte of options follows, never 0
//	options   1: Wide (txn only)   2: Count (txn without a session only)
//	          4: u(claim), never 0, follows (txn and pass-time only)
//
// Otherwise it is 3 exactly if the command has one of these parts, which follow in this order after the serial and the
// fingerprint:
//
//	flags     32: u(clock), from 1 to 2^63-1   64: u(quota), never 0
//
// With a clock, a ttl above 2^63 is an absolute time. Otherwise the version is 2 exactly if the command has one of
// these parts:
//
//	flags     8: u(fingerprint), never 0, follows the serial   16: Revision (txn only)
//	txn       a condition absent-since, which is followed by u(version)
const (
	flagSession = 1 << iota
	flagReverse
	flagTTL
	flagFingerprint
	flagRevision
	flagClock
	flagQuota
	flagOptions

	writeTTL = 128 // added to the op of a write
)

const (
	optionWide = 1 << iota
	optionCount
	optionClaim
)

// setsValue reports whether op sets a value as a whole, and with it a time to live.
func (o Op) setsValue() bool { return o == OpPut || o == OpPutIfAbsent || o == OpCompareAndSet }

// AppendCommand appends the encoding of c to dst. It writes only the fields that c.Op reads,
// whether or not they pass Check.
func AppendCommand(dst []byte, c *Command) []byte {
	var flags byte
	if c.Session != 0 || c.Serial != 0 {
		flags |= flagSession
	}
	if c.Reverse && (c.Op == OpScan || c.Op == OpScanPrefix) {
		flags |= flagReverse
	}
	if c.TTL != 0 && c.Op.setsValue() {
		flags |= flagTTL
	}
	if c.Fingerprint != 0 && c.Serial != 0 {
		flags |= flagFingerprint
	}
	if c.Revision && c.Op == OpTxn {
		flags |= flagRevision
	}
	if c.Clock != 0 {
		flags |= flagClock
	}
	if c.Quota != 0 {
		flags |= flagQuota
	}
	options := c.options()
	if options != 0 {
		flags |= flagOptions
	}
	dst = append(dst, c.codec(), byte(c.Op), flags)
	if flags&flagSession != 0 {
		dst = binary.AppendUvarint(dst, c.Session)
		dst = binary.AppendUvarint(dst, c.Serial)
	}
	if flags&flagFingerprint != 0 {
		dst = binary.AppendUvarint(dst, c.Fingerprint)
	}
	if flags&flagClock != 0 {
		dst = binary.AppendUvarint(dst, c.Clock)
	}
	if flags&flagQuota != 0 {
		dst = binary.AppendUvarint(dst, c.Quota)
	}
	if options != 0 {
		dst = append(dst, options)
	}
	if options&optionClaim != 0 {
		dst = binary.AppendUvarint(dst, c.Claim)
	}
	switch c.Op {
	case OpGet, OpDelete:
		dst = appendBytes(dst, c.Key)
	case OpPut, OpAppend, OpPutIfAbsent:
		dst = appendBytes(dst, c.Key)
		dst = appendBytes(dst, c.Value)
	case OpIncrement:
		dst = appendBytes(dst, c.Key)
		dst = binary.AppendVarint(dst, c.Delta)
	case OpCompareAndSet:
		dst = appendBytes(dst, c.Key)
		dst = binary.AppendUvarint(dst, c.Version)
		dst = appendBytes(dst, c.Value)
	case OpExpire:
		dst = append(appendBytes(dst, c.Key), byte(c.When))
		dst = binary.AppendUvarint(dst, c.TTL)
	case OpScan:
		dst = appendBytes(dst, c.Key)
		dst = appendBytes(dst, c.End)
		dst = binary.AppendUvarint(dst, uint64(c.Limit))
	case OpScanPrefix:
		dst = appendBytes(dst, c.Key)
		dst = binary.AppendUvarint(dst, uint64(c.Limit))
	case OpDeleteRange:
		dst = appendBytes(dst, c.Key)
		dst = appendBytes(dst, c.End)
	case OpTxn:
		dst = binary.AppendUvarint(dst, uint64(len(c.Reads)))
		for _, k := range c.Reads {
			dst = appendBytes(dst, k)
		}
		dst = binary.AppendUvarint(dst, uint64(len(c.Conditions)))
		for i := range c.Conditions {
			cond := &c.Conditions[i]
			dst = append(dst, byte(cond.Kind))
			dst = appendBytes(dst, cond.Key)
			switch cond.Kind {
			case ConditionVersion, ConditionAbsentSince:
				dst = binary.AppendUvarint(dst, cond.Version)
			case ConditionValue:
				dst = appendBytes(dst, cond.Value)
			}
		}
		dst = binary.AppendUvarint(dst, uint64(len(c.Writes)))
		for i := range c.Writes {
			w := &c.Writes[i]
			op := byte(w.Op)
			if w.Op == OpPut && w.TTL != 0 {
				op |= writeTTL
			}
			dst = append(dst, op)
			dst = appendBytes(dst, w.Key)
			switch w.Op {
			case OpPut, OpAppend:
				dst = appendBytes(dst, w.Value)
				if op&writeTTL != 0 {
					dst = binary.AppendUvarint(dst, w.TTL)
				}
			case OpIncrement:
				dst = binary.AppendVarint(dst, w.Delta)
			case OpExpire:
				dst = append(dst, byte(w.When))
				dst = binary.AppendUvarint(dst, w.TTL)
			}
		}
	}
	if flags&flagTTL != 0 {
		dst = binary.AppendUvarint(dst, c.TTL)
	}
	return dst
}

// DecodeCommand decodes b, which must contain exactly one command, into c. It reuses c's Reads, Conditions and Writes
// slices. Keys and values alias b. After an error (ErrBadCommand or ErrTooLarge), the contents of c are undefined.
func DecodeCommand(b []byte, c *Command) error { return decodeCommand(b, c, versionLatest) }

// decodeCommand decodes b like a build that supports no cluster version above latest.
func decodeCommand(b []byte, c *Command, latest uint32) error {
	reads, conditions, writes := c.Reads[:0], c.Conditions[:0], c.Writes[:0]
	*c = Command{} // a composite literal with fields would be built in a temporary and copied
	c.Reads, c.Conditions, c.Writes = reads, conditions, writes
	if len(b) > CommandBytesMax {
		return ErrTooLarge
	}
	d := decoder{b: b}
	version, op, flags := d.byte(), d.byte(), d.byte()
	if d.failed || version == 0 || uint32(version) > latest || op == 0 || op >= uint8(opEnd) {
		return ErrBadCommand
	}
	if (version == codecVersion && flags&(flagFingerprint|flagRevision) != 0) ||
		(version == versionWide) != (flags&flagOptions != 0) ||
		(version != versionWide && (version == versionBounded) != (flags&(flagClock|flagQuota) != 0)) {
		return ErrBadCommand
	}
	c.Op = Op(op)
	if flags&flagSession != 0 {
		c.Session, c.Serial = d.uvarint(), d.uvarint()
		if c.Session == 0 || (c.Serial == 0) != (c.Op == OpCloseSession) || c.Op == OpRegister || c.Op == OpPassTime {
			return ErrBadCommand
		}
	} else if c.Op == OpCloseSession {
		return ErrBadCommand
	}
	if flags&flagFingerprint != 0 {
		c.Fingerprint = d.uvarint()
		if c.Fingerprint == 0 || c.Serial == 0 {
			return ErrBadCommand
		}
	}
	d.hasClock = flags&flagClock != 0
	if d.hasClock {
		c.Clock = d.uvarint()
		if c.Clock == 0 || c.Clock >= absolute {
			return ErrBadCommand
		}
	}
	if flags&flagQuota != 0 {
		c.Quota = d.uvarint()
		if c.Quota == 0 {
			return ErrBadCommand
		}
	}
	if flags&flagOptions != 0 {
		options := d.byte()
		c.Wide, c.Count = options&optionWide != 0, options&optionCount != 0
		if options&optionClaim != 0 {
			c.Claim = d.uvarint()
		}
		if options == 0 || options != c.options() || (c.Count && c.Session != 0) {
			return ErrBadCommand
		}
	}
	c.Revision = flags&flagRevision != 0
	if c.Revision && c.Op != OpTxn {
		return ErrBadCommand
	}
	if flags&flagReverse != 0 {
		if c.Op != OpScan && c.Op != OpScanPrefix {
			return ErrBadCommand
		}
		c.Reverse = true
	}
	if flags&flagTTL != 0 && !c.Op.setsValue() {
		return ErrBadCommand
	}
	switch c.Op {
	case OpGet, OpDelete:
		c.Key = d.key()
	case OpPut, OpAppend, OpPutIfAbsent:
		c.Key, c.Value = d.key(), d.value()
	case OpIncrement:
		c.Key, c.Delta = d.key(), d.varint()
	case OpCompareAndSet:
		c.Key, c.Version, c.Value = d.key(), d.uvarint(), d.value()
	case OpScan:
		c.Key, c.End, c.Limit = d.key(), d.key(), d.uint32()
	case OpScanPrefix:
		c.Key, c.Limit = d.key(), d.uint32()
	case OpDeleteRange:
		c.Key, c.End = d.key(), d.key()
	case OpExpire:
		c.Key, c.When, c.TTL = d.key(), d.when(), d.ttl(TTLTicksMax)
	case OpTxn:
		d.transaction(c, version)
	}
	if flags&flagTTL != 0 {
		c.TTL = d.valueTTL()
	}
	if version != codecVersion && version != c.codec() {
		return ErrBadCommand
	}
	if d.tooLarge {
		return ErrTooLarge
	}
	if d.failed || len(d.b) != 0 {
		return ErrBadCommand
	}
	return nil
}

func (d *decoder) transaction(c *Command, version byte) {
	n := d.count(c.partsMax(TxnReadsMax))
	for i := 0; i < n && !d.failed; i++ {
		c.Reads = append(c.Reads, d.key())
	}
	n = d.count(c.partsMax(TxnConditionsMax))
	for i := 0; i < n && !d.failed; i++ {
		cond := Condition{Kind: ConditionKind(d.byte()), Key: d.key()}
		switch cond.Kind {
		case ConditionVersion:
			cond.Version = d.uvarint()
		case ConditionValue:
			cond.Value = d.value()
		case ConditionExists, ConditionAbsent:
		case ConditionAbsentSince:
			if version == codecVersion {
				d.failed, d.b = true, nil
			}
			cond.Version = d.uvarint()
		default:
			d.failed, d.b = true, nil
		}
		c.Conditions = append(c.Conditions, cond)
	}
	n = d.count(c.partsMax(TxnWritesMax))
	for i := 0; i < n && !d.failed; i++ {
		op := d.byte()
		w := TxnWrite{Op: Op(op &^ writeTTL), Key: d.key()}
		if op&writeTTL != 0 && w.Op != OpPut {
			w.Op = 0
		}
		switch w.Op {
		case OpPut, OpAppend:
			w.Value = d.value()
			if op&writeTTL != 0 {
				w.TTL = d.valueTTL()
			}
		case OpExpire:
			w.When, w.TTL = d.when(), d.ttl(TTLTicksMax)
		case OpIncrement:
			w.Delta = d.varint()
		case OpDelete:
		default:
			d.failed, d.b = true, nil
		}
		c.Writes = append(c.Writes, w)
	}
}
