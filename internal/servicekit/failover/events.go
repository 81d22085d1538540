package failover

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strconv"
)

var errNoID = errors.New("client: an event has no ID; does a proxy rewrite the stream?")

// eventReader reads a replica's server-sent events in any spelling that the format allows, because a proxy may encode
// them again. It skips the comments and events that a proxy adds to keep the connection open.
type eventReader struct {
	in *bufio.Reader
	// alive is called while a long event arrives. What a proxy adds does not count, or it would hide a hung replica.
	alive func()

	id    uint64
	hasID bool // no data has been returned with id yet
}

func newEventReader(r io.Reader, alive func()) *eventReader {
	return &eventReader{in: bufio.NewReader(&lineFeeds{from: r}), alive: alive}
}

// next returns the ID of the next event, and its JSON array. An event that only reports progress may have no data.
func (r *eventReader) next() (id uint64, data []byte, err error) {
	named := false   // the event has a line with an ID
	foreign := false // it has a type that no replica sends
	for {
		line, err := r.in.ReadBytes('\n')
		if err != nil {
			return 0, nil, err
		}
		line = bytes.TrimPrefix(line[:len(line)-1], []byte("\ufeff"))

		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(name) {
		case "id":
			r.id, err = strconv.ParseUint(string(value), 10, 64)
			r.hasID = err == nil
			named = r.hasID
		case "event":
			foreign = len(value) > 0 && string(value) != "message" && string(value) != "progress"
		case "data":
			data = append(data, value...) // a line break within JSON is only white space
			if !foreign && bytes.HasPrefix(data, []byte("[")) {
				r.alive()
			}
		}
		if len(line) > 0 {
			continue
		}

		isArray := bytes.HasPrefix(data, []byte("["))
		switch {
		case foreign:
			r.hasID = false
		case named, isArray && r.hasID:
			r.hasID = len(data) == 0
			return r.id, data, nil
		case isArray && len(data) > len("[]"):
			return 0, nil, errNoID
		}
		data = nil
		named = false
		foreign = false
	}
}

// lineFeeds turns each CR and each CRLF into LF. It does not wait for the byte after a CR, which may be long in coming.
type lineFeeds struct {
	from    io.Reader
	afterCR bool
}

// Read implements io.Reader.
func (l *lineFeeds) Read(p []byte) (int, error) {
	n, err := l.from.Read(p)
	out := p[:0]
	for _, c := range p[:n] {
		if c == '\r' {
			out = append(out, '\n')
		} else if c != '\n' || !l.afterCR {
			out = append(out, c)
		}
		l.afterCR = c == '\r'
	}
	return len(out), err
}
