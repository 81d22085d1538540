// Package resp implements the server side of the Redis protocol. It parses commands, including inline ones, and writes
// replies in RESP2 or RESP3. Its protocol errors are those of redis-server 7.0, word for word. A [Guard] finds the end of a
// pipeline, where that keeps clients from applying one twice.
package resp

import (
	"bytes"
	"errors"
	"io"
)

// Limits on what a client may send.
const (
	// GuestArgsMax and GuestBulkMax bound the number and the length of the arguments of an unauthenticated client.
	GuestArgsMax = 10
	GuestBulkMax = 16 << 10
	// lineMax bounds an inline command, and a line that holds a length.
	lineMax = 64 << 10
)

const (
	// bufferMin is the buffer size of an idle connection, and bufferKept the most that is kept between commands.
	// Pipelines are read in chunks of that size.
	bufferMin  = 1 << 10
	bufferKept = 16 << 10
	// argsKept is the largest argument list that is kept between commands.
	argsKept = 4 << 10
	// skippedKept bounds what is kept of a skipped command: its name, and a line that holds a length. No valid one is longer.
	skippedKept = 32
)

// ErrSkipped is the error of [Reader.Next] at the end of a command that [Reader.Skip] has discarded. The stream goes on.
var ErrSkipped = errors.New("the command was skipped")

// Error is a protocol error. The rest of the stream cannot be parsed.
type Error string

func (e Error) Error() string { return "Protocol error: " + string(e) }

// The errors for a command that exceeds GuestArgsMax or GuestBulkMax.
const (
	ErrGuestArgs Error = "unauthenticated multibulk length"
	ErrGuestBulk Error = "unauthenticated bulk length"
)

// Reader parses a client's commands. It allocates memory only for bytes that have arrived, never for a declared length.
type Reader struct {
	// ArgsMax bounds the number of arguments of a command, and BytesMax its encoded size.
	ArgsMax, BytesMax int
	// Guest is set while the client is unauthenticated. Lower limits then apply.
	Guest bool

	from       io.Reader
	buf        []byte
	begin, end int  // of the bytes that have arrived and are not returned yet
	full       bool // the last read filled the buffer

	// The partly parsed command. Positions are relative to begin, so that the bytes can be moved.
	at   int // bytes parsed so far
	left int // arguments still to come; zero between commands
	bulk int // the length of the next argument; -1 if not known yet
	args []span

	// While skipping is set, the bytes of the partly parsed command are dropped instead of kept.
	skipping bool
	dropped  int
	name     []byte

	all [][]byte // the arguments returned since the last Fill
}

type span struct{ from, to int }

// NewReader returns a reader of a client's commands.
func NewReader(from io.Reader, argsMax, bytesMax int) *Reader {
	return &Reader{ArgsMax: argsMax, BytesMax: bytesMax, from: from, bulk: -1}
}

// Next returns the next complete command, or nil if the caller must call Fill first. A command has at least one
// argument, and its arguments are valid until the next Fill. With ErrSkipped the only argument is the command's name,
// which may be cut short or empty. Any other error is of type Error.
func (r *Reader) Next() ([][]byte, error) {
	for r.begin < r.end {
		var done bool
		var err error
		if r.isInline() {
			done, err = r.inline()
		} else {
			done, err = r.array()
		}
		if err == nil && r.skipping {
			return r.drop(done)
		}
		if err != nil || !done {
			return nil, err
		}
		first := len(r.all)
		for _, s := range r.args {
			r.all = append(r.all, r.buf[r.begin+s.from:r.begin+s.to:r.begin+s.to])
		}
		r.begin += r.at
		r.at, r.args = 0, r.args[:0]
		if len(r.all) > first {
			return r.all[first:len(r.all):len(r.all)], nil
		}
	}
	return nil, nil
}

// isInline reports whether the current command, of which some bytes have arrived, is an inline command.
func (r *Reader) isInline() bool {
	return r.left == 0 && (r.dropped > 0 || r.buf[r.begin] != '*')
}

// Skip discards the command that is arriving, so that the buffer need not grow. Call it instead of Fill if there is no
// memory for [Reader.NextSize], and then call Next.
func (r *Reader) Skip() {
	if r.skipping || r.Buffered() == 0 {
		return
	}

	var name []byte
	arrived := r.buf[r.begin:r.end]
	if r.isInline() {
		name = bytes.TrimLeft(arrived, blanksAndQuotes)
		end := bytes.IndexAny(name, blanksAndQuotes)
		if end >= 0 {
			name = name[:end]
		}
	} else if len(r.args) > 0 {
		name = arrived[r.args[0].from:r.args[0].to]
	}
	r.name = bytes.Clone(name[:min(len(name), skippedKept)])
	r.args = nil
	r.skipping = true
}

// blanksAndQuotes are the bytes that surround the name of an inline command.
const blanksAndQuotes = " \t\r\v\f\"'"

// drop discards the parsed bytes of a skipped command, and returns the results of Next.
func (r *Reader) drop(done bool) ([][]byte, error) {
	r.begin += r.at
	r.dropped += r.at
	r.at = 0
	r.args = r.args[:0]
	if !done {
		return nil, nil
	}

	r.skipping = false
	r.dropped = 0
	return [][]byte{r.name}, ErrSkipped
}

// Buffered returns the number of bytes that have arrived and are not yet returned as a command, even if they were skipped.
func (r *Reader) Buffered() int { return r.end - r.begin + r.dropped }

// Midway reports whether the client has probably sent more than has been read: the input ends within a command, or the
// last read has filled the buffer. Call it after Next has returned no command.
func (r *Reader) Midway() bool { return r.Buffered() > 0 || r.full }

// Size returns the size of the read buffer.
func (r *Reader) Size() int { return len(r.buf) }

// NextSize returns the size that the read buffer will have in the next Fill. Beyond 16 KiB, it grows only if one command
// fills it. Call it after Next has returned no command.
func (r *Reader) NextSize() int {
	size := len(r.buf)
	kept := r.end - r.begin
	switch {
	case size == 0, size > bufferKept && (kept == 0 || r.skipping):
		return bufferMin
	case kept == size, r.full && size < bufferKept:
		return 2 * size
	}
	return size
}

// Fill blocks until more bytes have arrived.
func (r *Reader) Fill() error {
	r.all = r.all[:0]
	if cap(r.all) > argsKept {
		r.all = nil
	}
	if cap(r.args) > argsKept && len(r.args) == 0 {
		r.args = nil
	}

	kept := r.buf[r.begin:r.end]
	size := r.NextSize()
	resized := size != len(r.buf)
	if resized {
		r.buf = make([]byte, size)
	}
	if resized || len(kept) == 0 || r.end == size {
		r.end = copy(r.buf, kept)
		r.begin = 0
	}

	n, err := r.from.Read(r.buf[r.end:])
	r.end += n
	r.full = r.end == len(r.buf)
	if n > 0 {
		return nil
	}
	if err == nil {
		err = io.ErrNoProgress
	}
	return err
}

// inline parses an inline command.
func (r *Reader) inline() (done bool, err error) {
	n := bytes.IndexByte(r.buf[r.begin+r.at:r.end], '\n')
	length := r.at + n
	if n < 0 {
		length = r.end - r.begin
		r.at = length
	}
	if r.dropped+length > r.lineMax() {
		return false, Error("too big inline request")
	}
	if n < 0 {
		return false, nil
	}
	r.at = length + 1
	if r.skipping {
		return true, nil
	}
	line := r.buf[r.begin : r.begin+length]
	return true, split(line, &r.args)
}

func (r *Reader) lineMax() int {
	if r.Guest {
		return GuestBulkMax
	}
	return lineMax
}

// array continues to parse an array of arguments.
func (r *Reader) array() (done bool, err error) {
	if r.left == 0 {
		n, ok, err := r.length("mbulk", "multibulk")
		switch {
		case err != nil || !ok:
			return false, err
		case n > int64(r.ArgsMax):
			return false, Error("invalid multibulk length")
		case n > GuestArgsMax && r.Guest:
			return false, ErrGuestArgs
		case n <= 0:
			return true, nil
		}
		r.left = int(n)
	}
	for r.left > 0 {
		if r.bulk < 0 {
			if at := r.begin + r.at; at < r.end && r.buf[at] != '$' {
				return false, Error("expected '$', got '" + string(r.buf[at:at+1]) + "'")
			}
			n, ok, err := r.length("bulk", "bulk")
			switch {
			case err != nil || !ok:
				return false, err
			case n < 0 || n > int64(r.BytesMax-r.dropped-r.at):
				return false, Error("invalid bulk length")
			case n > GuestBulkMax && r.Guest:
				return false, ErrGuestBulk
			}
			r.bulk = int(n)
		}
		arrived := r.end - r.begin - r.at
		if arrived < r.bulk+2 {
			if r.skipping { // what is still to come counts as the whole argument
				passed := min(arrived, r.bulk)
				r.at += passed
				r.bulk -= passed
			}
			return false, nil
		}
		r.args = append(r.args, span{r.at, r.at + r.bulk})
		r.at += r.bulk + 2
		r.left, r.bulk = r.left-1, -1
	}
	return true, nil
}

// length parses a line that holds a type byte and a length. It returns false if the line is incomplete.
func (r *Reader) length(short, long string) (n int64, ok bool, err error) {
	rest := r.buf[r.begin+r.at : r.end]
	end := bytes.IndexByte(rest, '\r')
	if end < 0 && len(rest) > r.lineMax() {
		return 0, false, Error("too big " + short + " count string")
	}
	incomplete := end < 0 || end+1 == len(rest)
	if incomplete && r.skipping && len(rest) > skippedKept {
		return 0, false, Error("invalid " + long + " length")
	}
	if incomplete {
		return 0, false, nil
	}
	if n, ok = ParseInt(rest[1:end]); !ok {
		return 0, false, Error("invalid " + long + " length")
	}
	r.at += end + 2
	return n, true, nil
}

// ParseInt parses an integer as Redis does: decimal, within 64 bits, without a plus sign, spaces or leading zeros.
func ParseInt(b []byte) (int64, bool) {
	digits, negative := b, false
	if len(b) > 0 && b[0] == '-' {
		digits, negative = b[1:], true
	}
	if len(digits) == 0 || len(digits) > 19 || (digits[0] == '0' && len(b) > 1) {
		return 0, false
	}
	n := uint64(0)
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = 10*n + uint64(c-'0')
	}
	switch {
	case negative && n <= 1<<63:
		return -int64(n), true // also correct for the smallest int64, which is its own negation
	case !negative && n < 1<<63:
		return int64(n), true
	}
	return 0, false
}
