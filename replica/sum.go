package replica

import (
	"encoding/binary"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// Checksum computes the core.Snapshot.Checksum of a stream of bytes. The result depends only on
// the bytes, not on how they were split into writes. The zero Checksum is ready for use.
type Checksum struct {
	h    uint64
	size uint64
	tail [8]byte // the last size%8 bytes, not folded yet
}

// Write adds p to the checksum. It never fails.
func (s *Checksum) Write(p []byte) (int, error) {
	n := len(p)
	if k := int(s.size % 8); k > 0 {
		c := copy(s.tail[k:], p)
		s.size += uint64(c)
		if k+c < 8 {
			return n, nil
		}
		s.h = digest.Word(s.h, binary.LittleEndian.Uint64(s.tail[:]))
		p = p[c:]
	}
	s.size += uint64(len(p))
	s.h = digest.Words(s.h, p)
	copy(s.tail[:], p[len(p)&^7:])
	return n, nil
}

// Size returns how many bytes have been written.
func (s *Checksum) Size() uint64 { return s.size }

// Sum64 returns the checksum of what has been written so far.
func (s *Checksum) Sum64() uint64 {
	return digest.Finish(digest.Word(digest.Bytes(s.h, s.tail[:s.size%8]), s.size))
}
