package resp

import (
	"strconv"
	"strings"
)

// Reply is a buffer of encoded replies.
type Reply struct {
	Bytes []byte
	// V3 is set if the client has asked for RESP3.
	V3 bool
}

func (r *Reply) head(kind byte, n int64) {
	r.Bytes = append(r.Bytes, kind)
	r.Bytes = strconv.AppendInt(r.Bytes, n, 10)
	r.Bytes = append(r.Bytes, "\r\n"...)
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// Status appends a simple string, such as OK.
func (r *Reply) Status(s string) {
	r.Bytes = append(r.Bytes, '+')
	r.Bytes = append(r.Bytes, s...)
	r.Bytes = append(r.Bytes, "\r\n"...)
}

// Error appends an error. Clients treat the first word of text as the error code.
func (r *Reply) Error(text string) {
	r.Bytes = append(r.Bytes, '-')
	r.Bytes = append(r.Bytes, oneLine.Replace(strings.TrimRight(text, "\r\n"))...)
	r.Bytes = append(r.Bytes, "\r\n"...)
}

// Int appends an integer.
func (r *Reply) Int(n int64) { r.head(':', n) }

// Bulk appends a bulk string.
func (r *Reply) Bulk(b []byte) {
	r.head('$', int64(len(b)))
	r.Bytes = append(r.Bytes, b...)
	r.Bytes = append(r.Bytes, "\r\n"...)
}

// Text is Bulk for a string.
func (r *Reply) Text(s string) {
	r.head('$', int64(len(s)))
	r.Bytes = append(r.Bytes, s...)
	r.Bytes = append(r.Bytes, "\r\n"...)
}

// Null appends a null bulk string.
func (r *Reply) Null() { r.null("$-1\r\n") }

// NullArray appends a null array.
func (r *Reply) NullArray() { r.null("*-1\r\n") }

func (r *Reply) null(v2 string) {
	if r.V3 {
		v2 = "_\r\n"
	}
	r.Bytes = append(r.Bytes, v2...)
}

// Array begins an array. The next n replies are its elements.
func (r *Reply) Array(n int) { r.head('*', int64(n)) }

// Map begins a map of n pairs. In RESP2 it is an array of 2n elements.
func (r *Reply) Map(n int) {
	if r.V3 {
		r.head('%', int64(n))
		return
	}
	r.head('*', int64(2*n))
}
