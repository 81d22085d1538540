package web

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
)

// smallBodyBytes is the size up to which a body needs no reservation: connections have buffers of that order anyway.
const smallBodyBytes = 16 << 10

var errSlowUpload = node.Busy("the body arrives too slowly while other requests wait for memory; send it again")

// ReadBody reads the whole body, which may have up to limit bytes. A large body first waits for its part of the memory
// budget, and holds it until the request is answered. Call ReadBody at most once.
func (q *Request) ReadBody(limit int64) ([]byte, error) {
	b, err := q.readBody(limit)
	if err == nil {
		return b, nil
	}
	q.W.Header().Set("Connection", "close") // or net/http would wait for the rest of the body before it responds
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, node.NewError("too_large", "the body has more than "+strconv.FormatInt(limit, 10)+" bytes")
	}
	if _, refused := errors.AsType[*node.Error](err); refused {
		return nil, err
	}
	return nil, BadRequest("the body cannot be read: " + err.Error())
}

func (q *Request) readBody(limit int64) ([]byte, error) {
	if q.ContentLength > 0 && q.ContentLength <= min(limit, smallBodyBytes) {
		b := make([]byte, q.ContentLength)
		_, err := io.ReadFull(q.Body, b)
		return b, err
	}
	body := http.MaxBytesReader(q.W, q.Body, limit)
	if q.ContentLength > limit {
		// Most clients read no response before they have sent everything.
		_, err := io.Copy(io.Discard, body)
		return nil, errors.Join(err, &http.MaxBytesError{Limit: limit})
	}
	head, err := readHead(body, q.ContentLength)
	if err != nil || len(head) <= smallBodyBytes {
		return head, err
	}
	size := limit
	if q.ContentLength >= int64(len(head)) {
		size = q.ContentLength
	}
	q.upload, err = q.node.ReserveUpload(q.Context(), size)
	if err != nil {
		return nil, err
	}
	all := bytes.NewBuffer(head)
	if size == q.ContentLength {
		all.Grow(int(size) - len(head) + bytes.MinRead)
	}
	_, err = all.ReadFrom(q.pace(body))
	if err == node.ErrTooSlow {
		return nil, errSlowUpload
	}
	q.upload.Keep(int64(all.Len()))
	return all.Bytes(), err
}

// readHead reads up to one byte more than smallBodyBytes from a body of the given length, which is negative if unknown.
func readHead(body io.Reader, length int64) ([]byte, error) {
	if length <= smallBodyBytes {
		return io.ReadAll(io.LimitReader(body, smallBodyBytes+1))
	}
	head := make([]byte, smallBodyBytes+1)
	_, err := io.ReadFull(body, head)
	return head, err
}

// NoBody refuses a body, except for the empty JSON values that some clients always send.
func (q *Request) NoBody() error {
	if q.ContentLength == 0 {
		return nil
	}
	b, err := io.ReadAll(io.LimitReader(q.Body, smallBodyBytes+1))
	if text := string(bytes.TrimSpace(b)); len(b) > smallBodyBytes || (text != "" && text != "{}" && text != "null") {
		return BadRequest("this request takes no body")
	} else if err != nil {
		return BadRequest("the body cannot be read: " + err.Error())
	}
	return nil
}
