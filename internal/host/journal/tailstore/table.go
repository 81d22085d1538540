package tailstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
)

// The data of an entry or a snapshot of the journal's log is the byte format, followed by changes to the table:
//
//	1 life boot frame check commit term index kept length records    a tail; see logtail.Tail
//	2 life                                                           the log was removed
//
// The numbers have 8 bytes, little-endian. The new tail consists of the first kept bytes of the previous one, which are
// all or none, and of the records. No change says that a tail is obsolete, because its log can tell.
const (
	format = 1

	changeTail   = 1
	changeForget = 2

	lifeBytes     = len(logtail.Life{})
	tailHeadBytes = 8 * 8
)

var (
	errChange = errors.New("a record does not continue the previous ones")
	// ErrFormat means that a later version has written the journal.
	ErrFormat = errors.New("the journal was written by a newer version: run that version")
)

// A Table holds the latest tail of each log in memory, and collects the changes that the file lacks.
type Table struct {
	tailBytesMax, bytesMax int

	tails map[logtail.Life]*logtail.Tail // Records is only ever appended to, so an Image can share it
	bytes int                            // of all Records
	batch []byte
}

// Tail returns the tail of a log, or nil.
func (t *Table) Tail(life logtail.Life) *logtail.Tail {
	if old := t.tails[life]; old != nil {
		return new(*old)
	}
	return nil
}

// Add copies a tail into the table and the next batch. It returns false if that would exceed a bound.
func (t *Table) Add(tail *logtail.Tail) bool {
	kept, replaced := 0, 0
	if old := t.tails[tail.Life]; old != nil {
		replaced = len(old.Records)
		if old.Frame == tail.Frame && old.Check == tail.Check {
			kept = replaced
		}
	}
	if n := len(tail.Records); n > t.tailBytesMax || t.bytes-replaced+n > t.bytesMax {
		return false
	}
	t.batch = appendTail(t.open(), tail, kept)
	t.put(tail, kept, tail.Records[kept:])
	return true
}

// put sets a tail to head, with the first kept bytes of its present records followed by more.
func (t *Table) put(head *logtail.Tail, kept int, more []byte) {
	if kept == 0 {
		t.Release(head.Life)
		t.tails[head.Life] = new(logtail.Tail)
	}
	tail := t.tails[head.Life]
	records := append(tail.Records, more...)
	*tail = *head
	tail.Records = records
	t.bytes += len(more)
}

// Release drops an obsolete tail, and reports whether there was one. A crash may bring it back.
func (t *Table) Release(life logtail.Life) bool {
	old := t.tails[life]
	if old != nil {
		t.bytes -= len(old.Records)
		delete(t.tails, life)
	}
	return old != nil
}

// Forget drops the tail of a log that no longer exists. The next batch makes that durable.
func (t *Table) Forget(life logtail.Life) {
	t.Release(life)
	t.batch = append(append(t.open(), changeForget), life[:]...)
}

// Bytes returns the total size of the tails.
func (t *Table) Bytes() int { return t.bytes }

// BatchBytes returns the size of the next batch.
func (t *Table) BatchBytes() int { return len(t.batch) }

func (t *Table) open() []byte {
	if len(t.batch) == 0 {
		return append(t.batch, format)
	}
	return t.batch
}

// Take returns the changes since the last call, for File.Write. The table takes over spare as its next buffer.
func (t *Table) Take(spare []byte) (batch []byte) {
	batch, t.batch = t.batch, spare[:0]
	return batch
}

// An Image is a copy of a table, for File.Compact.
type Image []logtail.Tail

// Image returns the present tails. It must directly follow Take.
func (t *Table) Image() Image {
	image := make(Image, 0, len(t.tails))
	for _, life := range slices.SortedFunc(maps.Keys(t.tails), func(a, b logtail.Life) int { return bytes.Compare(a[:], b[:]) }) {
		image = append(image, *t.tails[life])
	}
	return image
}

// WriteTo implements io.WriterTo.
func (m Image) WriteTo(w io.Writer) (total int64, err error) {
	b := []byte{format}
	for i := 0; err == nil && i <= len(m); i++ {
		if i > 0 {
			b = appendTail(b[:0], &m[i-1], 0)
		}
		var n int
		n, err = w.Write(b)
		total += int64(n)
	}
	return total, err
}

func appendTail(dst []byte, t *logtail.Tail, kept int) []byte {
	dst = append(append(dst, changeTail), t.Life[:]...)
	for _, v := range [...]uint64{uint64(t.Boot), t.Frame, t.Check, uint64(t.Commit), uint64(t.Last.Term),
		uint64(t.Last.Index), uint64(kept), uint64(len(t.Records) - kept)} {
		dst = binary.LittleEndian.AppendUint64(dst, v)
	}
	return append(dst, t.Records[kept:]...)
}

// replay applies the data of an entry or a snapshot.
func (t *Table) replay(b []byte) error {
	if len(b) == 0 {
		return errChange
	} else if b[0] != format {
		return ErrFormat
	}
	for b = b[1:]; len(b) > lifeBytes; {
		kind, life := b[0], logtail.Life(b[1:])
		b = b[1+lifeBytes:]
		if kind == changeForget {
			t.Release(life)
			continue
		}
		if kind != changeTail || len(b) < tailHeadBytes {
			return errChange
		}
		v := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
		head := logtail.Tail{Life: life, Boot: core.Boot(v(0)), Frame: v(1), Check: v(2), Commit: core.Index(v(3)),
			Last: core.EntryID{Term: core.Term(v(4)), Index: core.Index(v(5))}}
		kept, length, old := v(6), v(7), t.tails[life]
		if b = b[tailHeadBytes:]; length > uint64(len(b)) ||
			(kept > 0 && (old == nil || old.Check != head.Check || kept != uint64(len(old.Records)))) {
			return errChange
		}
		t.put(&head, int(kept), b[:length])
		b = b[length:]
	}
	if len(b) > 0 {
		return errChange
	}
	return nil
}
