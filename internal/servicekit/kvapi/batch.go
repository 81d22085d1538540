package kvapi

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
)

// A batch carries several independent calls of CommandPath in one HTTP exchange. The response streams their answers in
// the order in which they are ready. u is a uvarint, u32 is little-endian, and s is u(length) followed by the bytes.
//
//	request   0x00 0x01  { u32(timeout in ms) s(query) s(command) }
//	response             { u(length of the rest) u(call) u(status) u(index) u(TTL in ms) s(leader) body }
//
// No command begins with a zero, so a batch that is redirected to CommandPath is refused. 0x01 is the format.

const (
	CommandPath = "/v1/command"
	BatchPath   = "/v1/batch"
	// BatchHeader, in a response of CommandPath, offers BatchPath. Its value is BatchFormat.
	BatchHeader = "Seaworthy-Batch"
	BatchFormat = "1"
	// BatchType is the content type of the response.
	BatchType = "application/vnd.seaworthy.batch"

	// BatchCallsMax and BatchBytesMax bound a request.
	BatchCallsMax = 256
	BatchBytesMax = 512 << 10
	// AnswerBytesMax bounds an answer. It exceeds the longest reply to a command.
	AnswerBytesMax = 2 << 20

	// BatchPrefix begins a request.
	BatchPrefix = "\x00\x01"
	// StatusAlone is the status of a call that had no effect, and must be sent to CommandPath instead.
	StatusAlone = 0
)

// Call is one call of a batch.
type Call struct {
	// TimeoutMillis is as in TimeoutHeader. A call whose timeout is zero is not executed.
	TimeoutMillis uint32
	// Query is the part of the URL after the question mark.
	Query   string
	Command []byte
}

// CallOverheadMax bounds the bytes that a call takes besides its query and command.
const CallOverheadMax = 4 + 2*binary.MaxVarintLen32

// AppendCall appends a call to a request.
func AppendCall(dst []byte, c *Call) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, c.TimeoutMillis)
	dst = append(binary.AppendUvarint(dst, uint64(len(c.Query))), c.Query...)
	return append(binary.AppendUvarint(dst, uint64(len(c.Command))), c.Command...)
}

// SetTimeout changes the timeout of the call at the start of encoded.
func SetTimeout(encoded []byte, millis uint32) { binary.LittleEndian.PutUint32(encoded, millis) }

// DecodeBatch returns the calls of a request, of which there is at least one. Their commands alias b.
func DecodeBatch(b []byte) ([]Call, error) {
	d := fields{rest: b}
	if string(d.take(uint64(len(BatchPrefix)))) != BatchPrefix {
		return nil, errors.New("the body is not a batch of format " + BatchFormat)
	}

	var calls []Call
	for len(calls) == 0 || len(d.rest) > 0 {
		if len(calls) == BatchCallsMax {
			return nil, fmt.Errorf("a batch may have %d calls", BatchCallsMax)
		}
		timeout := d.take(4)
		query := d.take(d.number())
		command := d.take(d.number())
		if d.failed {
			return nil, fmt.Errorf("call %d of the batch is truncated", len(calls))
		}
		calls = append(calls, Call{binary.LittleEndian.Uint32(timeout), string(query), command})
	}
	return calls, nil
}

// Answer is the response to one call of a batch.
type Answer struct {
	// Call is the position of the call in the request, from zero.
	Call int
	// Status is StatusAlone, or the HTTP status that CommandPath would have sent with Body.
	Status int
	// Index, TTLMillis and Leader are the headers Index, Ttl-Ms and Leader of that response, or zero.
	Index     uint64
	TTLMillis uint64
	Leader    string
	Body      []byte
}

// AppendAnswer appends an answer to a response.
func AppendAnswer(dst []byte, a *Answer) []byte {
	head := make([]byte, 0, 64)
	for _, n := range [...]uint64{uint64(a.Call), uint64(a.Status), a.Index, a.TTLMillis, uint64(len(a.Leader))} {
		head = binary.AppendUvarint(head, n)
	}
	dst = binary.AppendUvarint(dst, uint64(len(head)+len(a.Leader)+len(a.Body)))
	return append(append(append(dst, head...), a.Leader...), a.Body...)
}

// ErrBadAnswer means that the response to a batch is malformed.
var ErrBadAnswer = errors.New("the response to a batch is malformed")

// ReadAnswer reads the next answer of a response. It returns io.EOF at the end.
func ReadAnswer(r *bufio.Reader) (a Answer, err error) {
	length, err := binary.ReadUvarint(r)
	if err != nil {
		return a, err
	}
	if length > AnswerBytesMax {
		return a, ErrBadAnswer
	}
	d := fields{rest: make([]byte, length)}
	if _, err := io.ReadFull(r, d.rest); err == io.EOF {
		return a, io.ErrUnexpectedEOF
	} else if err != nil {
		return a, err
	}

	call := d.number()
	status := d.number()
	a.Index = d.number()
	a.TTLMillis = d.number()
	a.Leader = string(d.take(d.number()))
	if d.failed || call >= BatchCallsMax || status > math.MaxInt16 {
		return Answer{}, ErrBadAnswer
	}
	a.Call = int(call)
	a.Status = int(status)
	a.Body = d.rest
	return a, nil
}

// fields decodes a sequence of fields. One that is malformed sets failed.
type fields struct {
	rest   []byte
	failed bool
}

func (d *fields) number() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.failed = true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *fields) take(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.failed = true
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}
