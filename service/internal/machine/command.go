package machine

import (
	"encoding/binary"
	"math"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// A command in the log is one of:
//
//	'c' uvarint(session) uvarint(serial) uvarint(len(name)) name argument    a call; session 0 is none
//	'w' uvarint(version) uvarint(fields) call                               a call with Call.ReadBy; from revision 2 on
//	'r' u64(history)                                                        opens a session
//	't'                                                                     advances log time for a Timer
//	'v' u8(revision)                                                        puts a revision into effect; see revision.go
//	'd' i64(date) u64(seed) u64(seed) command                               a command with a stamp; see entry.go
//	0xff ...                                                                an upgrade; see replica.ClusterVersion
//
// A query is a call without a session. A reply is a Status, followed by the result, the message of a rejection,
// u64(session), or for NoSuchOp the version in effect as a decimal number.
const (
	kindCall     = 'c'
	kindReadBy   = 'w'
	kindRegister = 'r'
	kindTimer    = 't'
	kindStamp    = 'd'
	kindRevise   = 'v'
)

// BytesMax bounds an encoded argument, a result, and the message of a rejection.
const BytesMax = 1 << 20

// Status is the first byte of a reply. Snapshots contain replies, so the values must not change. They are printable
// because the simulator's reports quote replies.
type Status byte

// Only OK and BadResult can mean that this copy of a command has had an effect.
const (
	OK             Status = '='
	Rejected       Status = '!'
	Refused        Status = 'E' // a Rejection with a reason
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
	// ReadBy is the proposer's build, if that has read all data in Argument, and otherwise zero; see read.go.
	ReadBy Build
}

// Encode returns the call as a command or a query.
func (c *Call) Encode() []byte {
	b := make([]byte, 0, 32+len(c.Name)+len(c.Argument))
	if c.ReadBy != (Build{}) {
		b = binary.AppendUvarint(append(b, kindReadBy), uint64(c.ReadBy.Version))
		b = binary.AppendUvarint(b, uint64(c.ReadBy.Fields))
	}
	b = append(b, kindCall)
	b = binary.AppendUvarint(binary.AppendUvarint(b, c.Session), c.Serial)
	b = append(binary.AppendUvarint(b, uint64(len(c.Name))), c.Name...)
	return append(b, c.Argument...)
}

// DecodeCall is the inverse of Encode, and skips a stamp. The argument shares b's memory.
func DecodeCall(b []byte) (c Call, ok bool) {
	_, b = cutStamp(b)
	if len(b) > 0 && b[0] == kindReadBy {
		d := decoder{rest: b[1:]}
		version := d.uvarint()
		fields := d.uvarint()
		if version == 0 || max(version, fields) > math.MaxUint32 {
			return c, false
		}
		c.ReadBy = Build{uint32(version), uint32(fields)}
		b = d.rest
	}

	if len(b) == 0 || b[0] != kindCall {
		return c, false
	}
	d := decoder{rest: b[1:]}
	c.Session, c.Serial, c.Name = d.uvarint(), d.uvarint(), string(d.bytes())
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
