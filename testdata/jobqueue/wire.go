package jobqueue

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"time"
)

const frameMax = 16 << 20

// A message is a request or a reply. On the wire it is two lengths, a JSON header and the raw payload.
type message struct {
	Op      string  `json:",omitempty"`
	Err     string  `json:",omitempty"`
	Epoch   int     `json:",omitempty"`
	Change  *change `json:",omitempty"`
	State   *state  `json:",omitempty"`
	Job     Job     `json:",omitzero"`
	Jobs    []Job   `json:",omitempty"`
	Payload []byte  `json:"-"`
}

// The values of message.Err.
const (
	errUnavailable = "unavailable"
	errOldEpoch    = "old epoch"
	errBehind      = "behind"
	errEmpty       = "empty"
	errFenced      = "fenced"
)

func writeMessage(w io.Writer, m message) error {
	header, err := json.Marshal(m)
	if err != nil {
		return err
	}
	out := binary.BigEndian.AppendUint32(nil, uint32(len(header)))
	out = binary.BigEndian.AppendUint32(out, uint32(len(m.Payload)))
	out = append(out, header...)
	_, err = w.Write(append(out, m.Payload...))
	return err
}

func readMessage(r io.Reader, bug Bug) (message, error) {
	var lengths [8]byte
	if _, err := io.ReadFull(r, lengths[:]); err != nil {
		return message{}, err
	}
	headerLen := binary.BigEndian.Uint32(lengths[:])
	payloadLen := binary.BigEndian.Uint32(lengths[4:])
	if headerLen > frameMax || payloadLen > frameMax {
		return message{}, errors.New("frame too large")
	}

	header := make([]byte, headerLen)
	if _, err := io.ReadFull(r, header); err != nil {
		return message{}, err
	}
	var m message
	err := json.Unmarshal(header, &m)
	if err != nil || payloadLen == 0 {
		return m, err
	}

	m.Payload = make([]byte, payloadLen)
	if bug == ShortRead {
		_, err = r.Read(m.Payload)
	} else {
		_, err = io.ReadFull(r, m.Payload)
	}
	return m, err
}

// A link makes one call at a time to a broker, and connects when it needs to.
type link struct {
	addr    string
	timeout time.Duration
	bug     Bug
	conn    net.Conn
}

var errNoReply = errors.New("the request was sent, but no reply came in time")

func (l *link) call(req message) (message, error) {
	if l.conn == nil {
		conn, err := net.DialTimeout("tcp", l.addr, l.timeout)
		if err != nil {
			return message{}, err
		}
		l.conn = conn
	}

	l.conn.SetDeadline(time.Now().Add(l.timeout))
	if err := writeMessage(l.conn, req); err != nil {
		l.close()
		return message{}, err
	}

	reply, err := readMessage(l.conn, l.bug)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		if l.bug != LateReply {
			l.close()
		}
		return message{}, errNoReply
	}
	if err != nil {
		l.close()
	}
	return reply, err
}

func (l *link) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}
