package wire

import (
	"encoding/binary"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

// The encoding of an entry, in messages and in logs:
//
//	 0      8       16     24       32     33           37
//	┌──────┬───────┬──────┬────────┬──────┬────────────┬──────┐
//	│ term │ index │ time │ digest │ kind │ length:u32 │ data │
//	└──────┴───────┴──────┴────────┴──────┴────────────┴──────┘
//
// It has no checksum of its own: the message or log that contains it has one. The digest has a
// different purpose: it shows that the entry continues its log.
const entryHeadBytes = 37

// EntryBytes returns the length of the encoding of e.
func EntryBytes(e *core.Entry) int { return entryHeadBytes + len(e.Data) }

// AppendEntry appends the encoding of e to dst. The data must be shorter than 4 GiB. There is
// no checksum: add one when writing to a disk.
func AppendEntry(dst []byte, e *core.Entry) []byte {
	le := binary.LittleEndian
	b := appendID(dst, e.EntryID)
	b = le.AppendUint64(b, e.Time)
	b = le.AppendUint64(b, e.Digest)
	b = append(b, byte(e.Kind))
	b = le.AppendUint32(b, uint32(len(e.Data)))
	return append(b, e.Data...)
}

// DecodeEntry decodes the entry at the beginning of b into e and returns the rest of b. The
// data of e aliases b, or is nil if it is empty. On an error e is not changed.
func DecodeEntry(b []byte, e *core.Entry) (rest []byte, err error) {
	if len(b) < entryHeadBytes {
		return nil, ErrTruncated
	}
	n := uint64(binary.LittleEndian.Uint32(b[33:]))
	if uint64(len(b)-entryHeadBytes) < n {
		return nil, ErrTruncated
	}
	e.EntryID = entryID(b)
	e.Time = u64(b[16:])
	e.Digest = u64(b[24:])
	e.Kind = core.EntryKind(b[32])
	b = b[entryHeadBytes:]
	e.Data = nil
	if n > 0 {
		e.Data = b[:n:n]
	}
	return b[n:], nil
}

// The encoding of a snapshot's metadata:
//
//	 0      8       16       24     32     40    48           52
//	┌──────┬───────┬────────┬──────┬──────┬─────┬────────────┬───────────────┐
//	│ term │ index │ digest │ time │ size │ sum │ length:u32 │ configuration │
//	└──────┴───────┴────────┴──────┴──────┴─────┴────────────┴───────────────┘
//
// sum is the snapshot's Checksum. length is the length of the configuration, which package confchange encodes and the
// core validates.
const snapshotHeadBytes = 52

// AppendSnapshot appends the encoding of s to dst. Its configuration must be within the bounds
// of package confchange. There is no checksum of the encoding.
func AppendSnapshot(dst []byte, s *core.Snapshot) []byte {
	le := binary.LittleEndian
	b := appendID(dst, s.EntryID)
	b = le.AppendUint64(b, s.Digest)
	b = le.AppendUint64(b, s.Time)
	b = le.AppendUint64(b, s.Size)
	b = le.AppendUint64(b, s.Checksum)
	at := len(b)
	b = append(b, 0, 0, 0, 0)
	b = s.Configuration.Append(b)
	le.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

// DecodeSnapshot decodes the snapshot at the beginning of b into s and returns the rest of b.
// Configurations are shared and never changed, so the decoded one gets new slices, unless s
// already contains the same configuration. On an error s is not changed.
func DecodeSnapshot(b []byte, s *core.Snapshot) (rest []byte, err error) {
	if len(b) < snapshotHeadBytes {
		return nil, ErrTruncated
	}
	n := uint64(binary.LittleEndian.Uint32(b[48:]))
	rest = b[snapshotHeadBytes:]
	if uint64(len(rest)) < n {
		return nil, ErrTruncated
	}
	c := s.Configuration
	if !c.Encodes(rest[:n]) {
		if c, err = confchange.Decode(rest[:n]); err != nil {
			return nil, ErrMalformed
		}
	}
	*s = core.Snapshot{
		EntryID:       entryID(b),
		Digest:        u64(b[16:]),
		Time:          u64(b[24:]),
		Size:          u64(b[32:]),
		Checksum:      u64(b[40:]),
		Configuration: c,
	}
	return rest[n:], nil
}
