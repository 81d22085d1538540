package kv

// Primitives shared by the encodings of commands and replies. u is an unsigned varint as in encoding/binary, at most 10
// bytes. z is a signed number, zigzag-encoded as u. bytes is u(length) followed by that many bytes. command.go and
// reply.go describe the rest.
//
// The encoding is canonical: anything that decodes is encoded to the same bytes again. An overlong varint, a field that
// is marked present but is zero, an unknown flag and a trailing byte are therefore all errors. There is no checksum,
// because the enclosing log, message or file has one.

import "encoding/binary"

const codecVersion = 1

// decoder takes fields from the front of b. After a failure it returns zeros.
type decoder struct {
	b        []byte
	failed   bool // the input is malformed
	tooLarge bool // well formed so far, but a bound is exceeded
	hasClock bool // a time to live may be absolute
}

func (d *decoder) byte() byte {
	if len(d.b) == 0 {
		d.failed = true
		return 0
	}
	c := d.b[0]
	d.b = d.b[1:]
	return c
}

func (d *decoder) uvarint() uint64 {
	if len(d.b) > 0 && d.b[0] < 0x80 { // nearly all lengths
		c := d.b[0]
		d.b = d.b[1:]
		return uint64(c)
	}
	v, n := binary.Uvarint(d.b)
	if n <= 0 || d.b[n-1] == 0 { // the last byte of a longer number is never zero
		d.failed, d.b = true, nil
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) varint() int64 {
	u := d.uvarint()
	return int64(u>>1) ^ -int64(u&1)
}

func (d *decoder) uint32() uint32 {
	v := d.uvarint()
	if v > 1<<32-1 {
		d.failed = true
		return 0
	}
	return uint32(v)
}

// count reads the length of a list of at most max elements. If there are more, it drops the
// rest of b.
func (d *decoder) count(max int) int {
	v := d.uvarint()
	if v > uint64(max) {
		d.tooLarge, d.b = true, nil
		return 0
	}
	return int(v)
}

// ttl reads a time to live of at most max ticks.
func (d *decoder) ttl(max uint64) uint64 {
	v := d.uvarint()
	d.tooLarge = d.tooLarge || ttlTooLong(v, max, d.hasClock)
	return v
}

// valueTTL reads the time to live of a value, which is there only if it is not zero.
func (d *decoder) valueTTL() uint64 {
	v := d.ttl(KeepTTL)
	if v == 0 {
		d.failed, d.b = true, nil
	}
	return v
}

func (d *decoder) when() ExpireWhen {
	w := ExpireWhen(d.byte())
	if w >= expireEnd {
		d.failed, d.b = true, nil
	}
	return w
}

func (d *decoder) key() []byte   { return d.bytes(KeyBytesMax) }
func (d *decoder) value() []byte { return d.bytes(ValueBytesMax) }

// bytes returns part of b, without capacity to grow into what follows.
func (d *decoder) bytes(max int) []byte {
	n := d.uvarint()
	if d.failed || n > uint64(len(d.b)) {
		d.failed, d.b = true, nil
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	if n > uint64(max) {
		d.tooLarge = true
		return nil
	}
	return v
}

func appendBytes(dst, b []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	return append(dst, b...)
}

// name returns names[i], or "?" if there is none.
func name(names []string, i uint8) string {
	if int(i) < len(names) && names[i] != "" {
		return names[i]
	}
	return "?"
}
