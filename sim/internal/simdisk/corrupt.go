package simdisk

import (
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A Corruption is a kind of damage to durable data.
type Corruption uint8

// The kinds of corruption. Sectors and Tail may instead remove a whole file or truncate it, as fsck does. If
// there is a journal, they may strike that instead of the log, or remove all of it.
const (
	Sector  Corruption = iota // one sector of any file is zeroed, overwritten, or has a bit flipped
	Sectors                   // the same happens to several consecutive sectors of the log
	Tail                      // the same happens to the whole log from some sector on
)

// Corrupt damages files, with decisions from source. st is the stream for most of them.
func Corrupt(source *choice.Source, files *vfs.Mem, kind Corruption, st choice.Stream) {
	names, _ := files.Names()
	if kind != Sector && removeOrTruncate(source, files, names) {
		return
	}
	segments := "log-"
	if kind != Sector && slices.ContainsFunc(names, isJournal) {
		switch source.Choose(source.Stream("damage/journal", 0, 0), 6) {
		case 1, 2:
			segments = journalPrefix + segments
		case 3:
			removeJournal(files)
			return
		}
	}
	if kind == Sectors && !isJournal(segments) && corruptRecentFrame(source, files) {
		return
	}
	if kind != Sector {
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, segments) })
	}
	if len(names) == 0 {
		return
	}
	choose := func(n int) int { return int(source.ChooseRange(st, 0, uint64(n)-1)) }
	at := choose(len(names))
	data, _ := files.Read(names[at])
	if len(data) == 0 {
		return
	}
	first := choose((len(data) + vfs.SectorBytes - 1) / vfs.SectorBytes)
	count := 1
	switch kind {
	case Sectors:
		count = 2 + choose(15)
	case Tail:
		count = len(data)/vfs.SectorBytes + 1
		for _, name := range names[at+1:] {
			later, _ := files.Read(name)
			files.Put(name, make([]byte, len(later)))
		}
	}
	b := data[first*vfs.SectorBytes : min((first+count)*vfs.SectorBytes, len(data))]
	switch choose(3) {
	case 0:
		clear(b)
	case 1:
		for i := range b {
			b[i] = byte(i*i>>3 + first)
		}
	default:
		for i := choose(min(len(b), vfs.SectorBytes)); i < len(b); i += vfs.SectorBytes {
			b[i] ^= 1 << choose(8)
		}
	}
	files.Put(names[at], data)
}

// corruptRecentFrame sometimes zeroes just one of the last frames of the log, and reports whether it did. Only the
// frames after it can show that it was durable.
func corruptRecentFrame(source *choice.Source, files *vfs.Mem) bool {
	st := source.Stream("damage/late", 0, 0)
	if !source.Chance(st, 1, 2) {
		return false
	}
	late := Frames(files)
	if late = late[max(0, len(late)-4):]; len(late) == 0 {
		return false
	}
	f := &late[source.ChooseRange(st, 0, uint64(len(late))-1)]
	data, _ := files.Read(f.File)
	clear(data[f.Offset:min(f.Offset+f.Bytes, int64(len(data)))])
	files.Put(f.File, data)
	return true
}

// removeOrTruncate sometimes removes or truncates a file, and reports whether it did. It spares the founding members once
// there is a snapshot, because the log then has no copy of them. A replica that lost the snapshot too would wait until a leader
// sends it a configuration, which check.MayStall does not model.
func removeOrTruncate(source *choice.Source, files *vfs.Mem, names []string) bool {
	st := source.Stream("damage/file", 0, 0)
	if !source.Chance(st, 1, 6) {
		return false
	}
	name := names[source.ChooseRange(st, 0, uint64(len(names))-1)]
	hasSnapshot := slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "snapshot-") })
	if name == "founding" && hasSnapshot {
		return false
	}
	if data, _ := files.Read(name); len(data) > 0 && source.Chance(st, 1, 2) {
		files.Put(name, data[:source.ChooseRange(st, 0, uint64(len(data))-1)])
		return true
	}
	return files.Remove(name) == nil && files.Sync() == nil
}
