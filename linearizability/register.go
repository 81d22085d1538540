package linearizability

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// Register models a single key of any store. The key starts without a value, and then holds the last value written. The
// model has no versions, sessions or deadlines. RegisterCall encodes its inputs, and Found and Done encode its outputs.
type Register struct{}

// RegisterOp is a kind of operation.
type RegisterOp uint8

const (
	// RegisterRead returns Found. If the key has no value, an empty value is accepted too.
	RegisterRead RegisterOp = iota + 1
	// RegisterWrite sets the value to A, RegisterAppend appends A, and RegisterDelete removes the value. They return
	// Done(true).
	RegisterWrite
	RegisterAppend
	RegisterDelete
	// RegisterCompareAndSet sets the value to B if it is A. It returns Done(true) if it did, and Done(false) otherwise.
	RegisterCompareAndSet
	// RegisterCreate sets the value to A if there is none. It returns Done(true) if it did, and Done(false) otherwise.
	RegisterCreate
)

var registerOps = [...]string{"", "read", "write", "append", "delete", "cas", "cas"}

func (o RegisterOp) String() string { return registerOps[o] }

// RegisterCall is one operation.
type RegisterCall struct {
	Op   RegisterOp
	A, B string
}

// Input returns the call as an input of the model.
func (c *RegisterCall) Input() []byte {
	b := binary.AppendUvarint([]byte{byte(c.Op)}, uint64(len(c.A)))
	return append(append(b, c.A...), c.B...)
}

// registerCall decodes an input. It returns the zero call for a malformed one, which may come from a file.
func registerCall(input []byte) RegisterCall {
	if len(input) == 0 || int(input[0]) >= len(registerOps) {
		return RegisterCall{}
	}
	n, size := binary.Uvarint(input[1:])
	if size <= 0 || n > uint64(len(input)-1-size) {
		return RegisterCall{}
	}
	rest := string(input[1+size:])
	return RegisterCall{RegisterOp(input[0]), rest[:n], rest[n:]}
}

// Found returns the output of a read that found value or, if there is false, found nothing.
func Found(value string, there bool) []byte {
	if !there {
		return []byte{}
	}
	return append([]byte{1}, value...)
}

// Done returns the output of an operation other than a read.
func Done(ok bool) []byte {
	if !ok {
		return []byte{}
	}
	return []byte{1}
}

// content is a value, stored as an earlier value plus an appended tail. Appending never copies, so every state has the
// same cost. A nil *content means no value.
type content struct {
	before *content
	tail   string
	bytes  int
	sum    uint64 // of all its bytes
}

func newContent(before *content, tail string) *content {
	c := &content{before: before, tail: tail, bytes: len(tail), sum: 1}
	if before != nil {
		c.bytes, c.sum = c.bytes+before.bytes, before.sum
	}
	for i := range len(tail) {
		c.sum = digest.Word(c.sum, uint64(tail[i]))
	}
	return c
}

func (c *content) is(text string) bool {
	if c.bytes != len(text) {
		return false
	}
	for ; c != nil; c = c.before {
		rest := len(text) - len(c.tail)
		if text[rest:] != c.tail {
			return false
		}
		text = text[:rest]
	}
	return true
}

func (c *content) String() string {
	text := c.tail
	for c = c.before; c != nil; c = c.before {
		text = c.tail + text
	}
	return text
}

// Init implements Model.
func (Register) Init() any { return (*content)(nil) }

// Step implements Model.
func (Register) Step(state any, input, output []byte) (any, bool, error) {
	now, c := state.(*content), registerCall(input)
	switch c.Op {
	case RegisterRead:
		switch {
		case output == nil:
			return now, true, nil
		case now == nil:
			return now, len(output) <= 1, nil // Some stores return an empty string for a missing key.
		}
		return now, len(output) > 0 && now.is(string(output[1:])), nil
	case RegisterWrite:
		return newContent(nil, c.A), true, nil
	case RegisterAppend:
		return newContent(now, c.A), true, nil
	case RegisterDelete:
		return (*content)(nil), true, nil
	case RegisterCompareAndSet:
		equal := now != nil && now.is(c.A)
		if output != nil && (len(output) > 0) != equal {
			return now, false, nil
		}
		if equal {
			return newContent(nil, c.B), true, nil
		}
		return now, true, nil
	case RegisterCreate:
		if output != nil && (len(output) > 0) != (now == nil) {
			return now, false, nil
		}
		if now == nil {
			return newContent(nil, c.A), true, nil
		}
		return now, true, nil
	}
	return nil, false, fmt.Errorf("not a register operation: %.40q", input)
}

// Equal implements Equaler. It compares 64-bit digests, as that of KV does.
func (m Register) Equal(a, b any) bool { return m.Hash(a) == m.Hash(b) }

// Hash implements Hasher.
func (Register) Hash(state any) uint64 {
	c := state.(*content)
	if c == nil {
		return 0
	}
	return digest.Finish(c.sum)
}

// Describe implements Describer.
func (Register) Describe(input, output []byte) string {
	c := registerCall(input)
	text := c.Op.String()
	switch c.Op {
	case RegisterWrite, RegisterAppend:
		text += " " + valueText(c.A)
	case RegisterCompareAndSet:
		text += " " + valueText(c.A) + " to " + valueText(c.B)
	case RegisterCreate:
		text += " nothing to " + valueText(c.A)
	}
	switch {
	case output == nil:
		return text + " -> ?"
	case c.Op == RegisterRead && len(output) > 0:
		return text + " -> " + valueText(string(output[1:]))
	case c.Op == RegisterRead:
		return text + " -> nothing"
	case len(output) == 0:
		return text + " -> comparison failed"
	}
	return text
}

// valueText quotes a value. Of a long value it keeps both ends, because the latest appends are at the end.
func valueText(s string) string {
	const end = 40
	if len(s) > 2*end+3 {
		return strconv.Quote(s[:end]) + "…" + strconv.Quote(s[len(s)-end:])
	}
	return strconv.Quote(s)
}

// DescribeState implements Describer.
func (Register) DescribeState(state any) string {
	if c := state.(*content); c != nil {
		return valueText(c.String())
	}
	return "nothing"
}
