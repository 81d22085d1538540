package wal

import (
	"encoding/binary"
	"errors"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// The initial configuration is stored in its own file, twice, with each copy aligned to a block:
//
//	length:u32 configuration digest:u64
//
// A replica that has lost all its snapshots needs it, because no log entry contains the initial configuration.
const foundingName = "founding"

func encodeFounding(c *core.Configuration, block int) []byte {
	le := binary.LittleEndian
	b := c.Append(make([]byte, 4))
	le.PutUint32(b, uint32(len(b)-4))
	b = le.AppendUint64(b, digest.Finish(digest.Bytes(0, b)))
	b = append(b, make([]byte, (block-len(b)%block)%block)...)
	return append(b, b...)
}

func decodeFounding(b []byte) (core.Configuration, bool) {
	le := binary.LittleEndian
	if len(b) < 12 || uint64(le.Uint32(b)) > uint64(len(b)-12) {
		return core.Configuration{}, false
	}
	n := 4 + int(le.Uint32(b))
	if le.Uint64(b[n:]) != digest.Finish(digest.Bytes(0, b[:n])) {
		return core.Configuration{}, false
	}
	c, err := confchange.Decode(b[4:n])
	return c, err == nil
}

// readFounding reads the initial configuration, and rewrites the file if a copy is corrupt. Until the first snapshot, the log
// has a third copy. Without any, the replica learns the membership with the next snapshot or change that a leader sends.
func (r *recovery) readFounding() error {
	l := r.log
	data, err := readAll(l.dir, foundingName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	first, ok := decodeFounding(data[:len(data)/2])
	second, too := decodeFounding(data[len(data)/2:])
	l.founding = first
	if !ok {
		l.founding = second
	}
	switch logged := &l.image.latest; {
	case ok && too:
		return nil
	case !ok && !too && logged.IsZero() && len(logged.Configuration.Voters) > 0:
		l.founding = logged.Configuration
		r.noteRepair(replica.RepairCopy, foundingName, 0, "the founding members can be read only from the log")
	case !ok && !too:
		r.noteRepair(replica.RepairFounding, foundingName, 0, "the founding members cannot be read")
		return nil
	case !ok:
		r.noteRepair(replica.RepairCopy, foundingName, 0, "a copy of the founding members cannot be read")
	default:
		r.noteRepair(replica.RepairCopy, foundingName, len(data)/2, "a copy of the founding members cannot be read")
	}

	err = writeFile(l.dir, newName, encodeFounding(&l.founding, l.block))
	if errors.Is(err, vfs.ErrFull) {
		return nil // the replica can run without the file, and the next start tries again
	}
	if err != nil {
		return err
	}
	if err := l.dir.Rename(newName, foundingName); err != nil {
		return err
	}
	return l.dir.Sync()
}
