package session

import (
	"bytes"
	"encoding/binary"
)

// The limits of the sessions of packages server and service. They decide replies, so every build must have the same.
const (
	CountMax      = 16384
	ReplyBytesMax = 64 << 20
	IdleSeconds   = 3600
)

// Append appends the encoding of the table, which snapshots contain. It leaves out the users. All numbers are uvarints:
//
//	count, then for each session in the order of their IDs: id serial active fingerprint len(reply) reply
func (t *Table) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(t.Len()))
	t.Ascend(func(s *Session) bool {
		for _, x := range [...]uint64{s.ID, s.Serial, s.Active, s.Fingerprint, uint64(len(s.Reply))} {
			b = binary.AppendUvarint(b, x)
		}
		b = append(b, s.Reply...)
		return true
	})
	return b
}

// Decode reads what Append has written, and returns the bytes after it. ok is false if b is corrupt.
func Decode(b []byte) (t Table, rest []byte, ok bool) {
	count, n := binary.Uvarint(b)
	if n <= 0 || count > CountMax {
		return Table{}, nil, false
	}
	b = b[n:]

	t = NewTable()
	for before := uint64(0); count > 0; count-- {
		var s Session
		var size uint64
		for _, field := range [...]*uint64{&s.ID, &s.Serial, &s.Active, &s.Fingerprint, &size} {
			*field, n = binary.Uvarint(b)
			if n <= 0 {
				return Table{}, nil, false
			}
			b = b[n:]
		}
		if s.ID <= before || size > uint64(len(b)) || (s.Serial == 0) != (size == 0) {
			return Table{}, nil, false
		}
		s.Reply = bytes.Clone(b[:size])
		b = b[size:]
		before = s.ID
		t.Add(&s)
	}
	return t, b, true
}
