package kv

import (
	"encoding/binary"
	"errors"
)

// ErrBadReply means that a reply is malformed.
var ErrBadReply = errors.New("kv: bad reply")

// Status is the outcome of a command.
type Status uint8

const (
	// StatusOK: the command succeeded.
	StatusOK Status = iota + 1
	// StatusNotFound: the key does not exist.
	StatusNotFound
	// StatusConflict: a condition does not hold; nothing was changed. Version, Value and Deadline are
	// those of its key, and Failed is the position of the condition.
	StatusConflict
	// StatusNotNumber: the value to increment is not a number; nothing was changed. In a
	// transaction, Failed is the position of the write.
	StatusNotNumber
	// StatusOverflow: the sum does not fit into 64 bits; nothing was changed. In a transaction,
	// Failed is the position of the write.
	StatusOverflow
	// StatusTooLarge: the command exceeds KeyBytesMax, ValueBytesMax, CommandBytesMax or a
	// bound on the parts of a transaction; nothing was changed. If a write of a transaction
	// would make its value too large, Failed is the position of that write.
	StatusTooLarge
	// StatusReplyTooLarge: the reads of a transaction exceed ReplyBytesMax; nothing was
	// changed.
	StatusReplyTooLarge
	// StatusBadCommand: the command is malformed; nothing was changed.
	StatusBadCommand
	// StatusNotRead: the query is not read-only, or has a session.
	StatusNotRead
	// StatusSessionUnknown: there is no such session: it was closed, has expired, was evicted,
	// or never existed. This copy of the command was not applied and never will be; an earlier
	// copy may have been.
	StatusSessionUnknown
	// StatusSerialOld: the session has already applied a higher serial. This copy of the command was not applied and
	// never will be; an earlier copy may have been.
	StatusSerialOld
	// StatusSerialReused: the session has used this serial for a command with another
	// Fingerprint. This command was not applied.
	StatusSerialReused
	// StatusFull: the command would make the store larger than its Quota; nothing was changed.
	StatusFull
	// StatusClockBehind: the query has met a key that has expired by the query's Clock, but not yet by the store's.
	// Apply any command with that Clock, and repeat the query.
	StatusClockBehind
	// StatusClaimed: the query has a Claim, and another sender is ahead of it for one of its keys. Repeat it shortly,
	// or without the Claim.
	StatusClaimed

	statusEnd
)

// Unknown reports whether the outcome is unknown: an earlier copy of the command may have been applied, but its reply
// is no longer cached.
func (s Status) Unknown() bool { return s == StatusSessionUnknown || s == StatusSerialOld }

// Reply is the result of one command or query. The comments on each Op and Status list the fields that are set; all
// others are zero.
//
// After DecodeReply, its byte slices alias the input.
type Reply struct {
	Status  Status
	Version uint64
	Value   []byte
	Number  int64
	Session uint64
	Count   uint64
	Failed  uint32 // position, from 0, of the condition or write that failed
	// Deadline is the log time at which the key expires, or 0 if it never does. See UnixDeadline for a key that
	// was given an absolute time.
	Deadline uint64
	More     bool
	Items    []Item
}

// Item is one key found by a scan, or one read of a transaction.
type Item struct {
	Key      []byte
	Value    []byte
	Version  uint64
	Deadline uint64 // as in Reply
}

var statusNames = [...]string{
	StatusOK: "ok", StatusNotFound: "not found", StatusConflict: "conflict",
	StatusNotNumber: "not a number", StatusOverflow: "overflow",
	StatusTooLarge: "too large", StatusReplyTooLarge: "reply too large",
	StatusBadCommand: "bad command", StatusNotRead: "not a read",
	StatusSessionUnknown: "session unknown", StatusSerialOld: "serial old",
	StatusSerialReused: "serial reused", StatusFull: "quota exceeded", StatusClockBehind: "clock behind",
	StatusClaimed: "claimed",
}

func (s Status) String() string { return name(statusNames[:], uint8(s)) }

// The encoding of a reply, with the parts described in codec.go:
//
//	reply     version=1  status  present  fields present, in the order of the bits
//	present   1: u(version)  2: bytes(value)  4: z(number)  8: u(session)
//	          16: u(count)  32: u(failed)  64: more, no bytes
//	          128: u(n) n × { bytes(key) u(version) bytes(value) }
//
// If a key in the reply has a deadline, the version is 2, u(deadline) follows the byte present, and
// each item ends with its own u(deadline).
const codecVersionDeadline = 2

const (
	hasVersion = 1 << iota
	hasValue
	hasNumber
	hasSession
	hasCount
	hasFailed
	hasMore
	hasItems
)

// AppendReply appends the encoding of r to dst.
func AppendReply(dst []byte, r *Reply) []byte {
	dst = append(dst, codecVersion, byte(r.Status), 0)
	present := len(dst) - 1
	expires := r.expires()
	if expires {
		dst[present-2] = codecVersionDeadline
		dst = binary.AppendUvarint(dst, r.Deadline)
	}
	if r.Version != 0 {
		dst[present] |= hasVersion
		dst = binary.AppendUvarint(dst, r.Version)
	}
	if len(r.Value) != 0 {
		dst[present] |= hasValue
		dst = appendBytes(dst, r.Value)
	}
	if r.Number != 0 {
		dst[present] |= hasNumber
		dst = binary.AppendVarint(dst, r.Number)
	}
	if r.Session != 0 {
		dst[present] |= hasSession
		dst = binary.AppendUvarint(dst, r.Session)
	}
	if r.Count != 0 {
		dst[present] |= hasCount
		dst = binary.AppendUvarint(dst, r.Count)
	}
	if r.Failed != 0 {
		dst[present] |= hasFailed
		dst = binary.AppendUvarint(dst, uint64(r.Failed))
	}
	if r.More {
		dst[present] |= hasMore
	}
	if len(r.Items) != 0 {
		dst[present] |= hasItems
		dst = binary.AppendUvarint(dst, uint64(len(r.Items)))
		for i := range r.Items {
			it := &r.Items[i]
			dst = appendBytes(dst, it.Key)
			dst = binary.AppendUvarint(dst, it.Version)
			dst = appendBytes(dst, it.Value)
			if expires {
				dst = binary.AppendUvarint(dst, it.Deadline)
			}
		}
	}
	return dst
}

// expires reports whether any key in the reply has a deadline.
func (r *Reply) expires() bool {
	for i := range r.Items {
		if r.Items[i].Deadline != 0 {
			return true
		}
	}
	return r.Deadline != 0
}

// replyBytes and itemBytes are upper bounds for the encoding of a reply without items, and of
// an item, not counting keys and values. They are constants so that where a scan stops does not
// depend on the widths of encoded numbers.
const (
	replyBytes = 64
	itemBytes  = 24
)

func (it *Item) bytes() int { return len(it.Key) + len(it.Value) + itemBytes }

// ReplyDeadline returns the Deadline of an encoded reply without decoding or validating the rest.
func ReplyDeadline(b []byte) uint64 {
	d := decoder{b: b}
	if d.byte() != codecVersionDeadline {
		return 0
	}
	_, _ = d.byte(), d.byte()
	return d.uvarint()
}

// DecodeReply decodes b, which must contain exactly one reply, into r. It reuses r.Items. Keys and values alias b.
// After an error (ErrBadReply), the contents of r are undefined.
func DecodeReply(b []byte, r *Reply) error {
	*r = Reply{Items: r.Items[:0]}
	if len(b) > ReplyBytesMax {
		return ErrBadReply
	}
	d := decoder{b: b}
	version, status, present := d.byte(), d.byte(), d.byte()
	expires := version == codecVersionDeadline
	if d.failed || (version != codecVersion && !expires) || status == 0 || status >= uint8(statusEnd) {
		return ErrBadReply
	}
	r.Status = Status(status)
	if expires {
		r.Deadline = d.uvarint()
	}
	if present&hasVersion != 0 {
		r.Version = d.uvarint()
		d.failed = d.failed || r.Version == 0
	}
	if present&hasValue != 0 {
		r.Value = d.value()
		d.failed = d.failed || len(r.Value) == 0
	}
	if present&hasNumber != 0 {
		r.Number = d.varint()
		d.failed = d.failed || r.Number == 0
	}
	if present&hasSession != 0 {
		r.Session = d.uvarint()
		d.failed = d.failed || r.Session == 0
	}
	if present&hasCount != 0 {
		r.Count = d.uvarint()
		d.failed = d.failed || r.Count == 0
	}
	if present&hasFailed != 0 {
		r.Failed = d.uint32()
		d.failed = d.failed || r.Failed == 0
	}
	r.More = present&hasMore != 0
	if present&hasItems != 0 {
		n := d.count(WideTxnPartsMax)
		d.failed = d.failed || n == 0
		for i := 0; i < n && !d.failed; i++ {
			it := Item{Key: d.key(), Version: d.uvarint(), Value: d.value()}
			if expires {
				it.Deadline = d.uvarint()
			}
			r.Items = append(r.Items, it)
		}
	}
	d.failed = d.failed || (expires && !r.expires())
	if d.failed || d.tooLarge || len(d.b) != 0 {
		return ErrBadReply
	}
	return nil
}
