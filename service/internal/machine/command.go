package machine

import (
	"encoding/binary"
	"math"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// A command in the log is one of:
//
//	'c' uvarint(session) uvarint(serial) uvarint(len(name)) name argument    a call; session 0 is none
//	'w' uvarint(version) uvarint(fields) call                               a call with Call.AcceptedBy; from revision 2 on
//	'u' u64(user) call                                                      a call with Call.User, within any 'w'; from revision 3 on
//	'r' u64(history)                                                        opens a session
//	'r' u64(history) u64(user)                                              opens a user's session; from revision 3 on
//	't'                                                                     advances log time for a Timer
//	'v' u8(revision)                                                        puts a revision into effect; see revision.go
//	'v' u8(revision) initial                                                also sets the initial state; from revision 5 on; see initial.go
//	'd' i64(date) u64(seed) u64(seed) command                               a command with a stamp; see entry.go
//	0xff ...                                                                an upgrade; see replica.ClusterVersion
//
// In a call, len(name) has as many needless bytes as its Vetting says. Earlier releases read the same number, so this
// mark needs no revision, and also protects a cluster whose revision is held back.
//
// A query is a call without a session. A reply is a Status, followed by the result, the message of a rejection,
// u64(session), or for NoSuchOp the version in effect as a decimal number.
const (
	kindCall       = 'c'
	kindAcceptedBy = 'w'
	kindUser       = 'u'
	kindRegister   = 'r'
	kindTimer      = 't'
	kindStamp      = 'd'
	kindRevise     = 'v'
)

// BytesMax bounds an encoded argument, a result, and the message of a rejection.
const BytesMax = values.BytesMax

// Status is the first byte of a reply. Snapshots contain replies, so the values must not change. They are printable
// because the simulator's reports quote replies.
type Status byte

// Only OK and BadResult can mean that this copy of a command has had an effect.
const (
	OK             Status = '='
	Rejected       Status = '!'
	Refused        Status = 'E' // a Rejection with a reason
	Wrapping       Status = 'W' // a Rejection with Wraps; for a command, from revision 3 on
	NoSuchOp       Status = '?'
	BadArgument    Status = 'A'
	BadResult      Status = 'R' // the result is too large or cannot be encoded, or a query has panicked
	SessionUnknown Status = 'S'
	SerialOld      Status = 'O'
	SerialReused   Status = 'U'
	Malformed      Status = 'M'
)

// Call is a command or a query of the service.
type Call struct {
	Session, Serial uint64
	Name            string
	Argument        []byte
	// AcceptedBy is the version of the proposer's build, or zero if that version is in effect; see executable.go.
	AcceptedBy uint32
	// User identifies the user whose session this is, or is zero.
	User uint64
	// Vetting says what the proposer has found out about the other builds.
	Vetting Vetting
}

// Vetting is how far a call has been checked before it was proposed. The log stores it, so the values must not change.
type Vetting uint8

const (
	// Unvetted is for a call that was logged while a member ran v0.5.0 or earlier.
	Unvetted Vetting = iota
	// Vetted means that the other connected builds read the call as its proposer does.
	Vetted
	// VettedAlone is like Vetted, but another build may meet the call whose fields the proposer has not known.
	VettedAlone
)

// fieldsUnknown keeps v0.4.0 from examining an argument. That release wrote the number of the argument's fields, and
// leaves the argument alone if the number is higher than its own.
const fieldsUnknown = math.MaxUint32

// Encode returns the call as a command or a query.
func (c *Call) Encode() []byte {
	b := make([]byte, 0, 32+len(c.Name)+len(c.Argument))
	if c.AcceptedBy != 0 {
		b = binary.AppendUvarint(append(b, kindAcceptedBy), uint64(c.AcceptedBy))
		b = binary.AppendUvarint(b, fieldsUnknown)
	}
	if c.User != 0 {
		b = binary.LittleEndian.AppendUint64(append(b, kindUser), c.User)
	}
	b = append(b, kindCall)
	b = binary.AppendUvarint(binary.AppendUvarint(b, c.Session), c.Serial)
	b = binary.AppendUvarint(b, uint64(len(c.Name)))
	for range c.Vetting {
		b[len(b)-1] |= 0x80
		b = append(b, 0)
	}
	return append(append(b, c.Name...), c.Argument...)
}

// DecodeCall is the inverse of Encode, and skips a stamp. The argument shares b's memory.
func DecodeCall(b []byte) (c Call, ok bool) {
	_, b = cutStamp(b)
	if len(b) > 0 && b[0] == kindAcceptedBy {
		d := decoder{rest: b[1:]}
		version := d.uvarint()
		fields := d.uvarint()
		if version == 0 || max(version, fields) > math.MaxUint32 {
			return c, false
		}
		c.AcceptedBy = uint32(version)
		b = d.rest
	}
	if len(b) > 8 && b[0] == kindUser {
		c.User = binary.LittleEndian.Uint64(b[1:])
		b = b[9:]
	}

	if len(b) == 0 || b[0] != kindCall {
		return c, false
	}
	d := decoder{rest: b[1:]}
	c.Session = d.uvarint()
	c.Serial = d.uvarint()
	if length, size := binary.Uvarint(d.rest); size > 1 {
		var shortest [binary.MaxVarintLen64]byte
		c.Vetting = min(Vetting(size-binary.PutUvarint(shortest[:], length)), VettedAlone)
	}
	c.Name = string(d.bytes())
	c.Argument = d.rest
	return c, !d.failed && (c.Session == 0) == (c.Serial == 0)
}

func (c *Call) fingerprint() uint64 {
	return digest.Finish(digest.Bytes(digest.String(uint64(len(c.Name)), c.Name), c.Argument)) | 1
}

// Register returns a command that opens a session. history is from NewHistory. A cluster without a history ID adopts
// it, so that no client holds a session without knowing which cluster has issued it.
func Register(history uint64) []byte {
	return binary.LittleEndian.AppendUint64([]byte{kindRegister}, history)
}

// RegisterFor is like Register, for a session that only calls with this Call.User can use. user may be zero.
func RegisterFor(history, user uint64) []byte {
	if user == 0 {
		return Register(history)
	}
	return binary.LittleEndian.AppendUint64(Register(history), user)
}

// decoder reads from a slice. After a failure it returns zeros.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) uvarint() uint64 {
	x, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.rest, d.failed = nil, true
		return 0
	}
	d.rest = d.rest[n:]
	return x
}

func (d *decoder) bytes() (b []byte) {
	n := d.uvarint()
	if n > uint64(len(d.rest)) {
		d.rest, d.failed = nil, true
		return nil
	}
	b, d.rest = d.rest[:n], d.rest[n:]
	return b
}
