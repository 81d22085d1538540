package kv

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// pack holds the records of one leaf in memory, encoded in a few chunks of bytes. Compared with an object per record,
// that halves the memory of small keys, and leaves the garbage collector nothing to trace.
//
//	slots    | head, chunk, offset | ... |                                      in the order of the keys
//	chunks   | u(len(key)) key u(len(value)) u(version) u(deadline) u64(digest) value | ... |   in the order of writing
//
// Bytes in a chunk are never changed: a write appends a new record, and the pack is copied when it has too much garbage.
// The key and value of a record therefore stay valid, and snapshots share the chunks.
type pack struct {
	slots  []slot
	chunks [][]byte
	skip   int32 // all keys of the leaf's range have this many bytes in common
	open   int32 // the chunk to append to, plus one; zero: none
	// used is the size of the small records, and garbage that of the bytes that were replaced or can no longer be used.
	used, garbage int32
}

type slot struct {
	head          uint32 // the four bytes of the key that follow the common ones
	chunk, offset uint16
}

const (
	// A record of more than smallRecordBytes has a chunk of its own, so it is never copied and is freed at once.
	smallRecordBytes = 2 << 10
	// A new chunk adds an eighth to a pack, but at least chunkBytesMin. chunkBytesMax keeps offsets within 16 bits.
	chunkBytesMin = 512
	chunkBytesMax = 32 << 10
	// chunkOverhead is what an unused position in chunks counts as garbage.
	chunkOverhead = 32
	// slotsStep is how many slots are added at a time. Doubling would waste 4 bytes per key.
	slotsStep = 16
)

// newPack returns an empty pack for the keys from start to before end, where an empty end is no bound.
func newPack(start, end []byte) pack { return pack{skip: int32(commonPrefix(start, end))} }

func (p *pack) headOf(key []byte) uint32 { return uint32(headOf(key[p.skip:]) >> 32) }

// packedUvarint decodes a number that this process has encoded, and returns the bytes after it.
func packedUvarint(b []byte) (uint64, []byte) {
	if b[0] < 0x80 {
		return uint64(b[0]), b[1:]
	}
	v, n := binary.Uvarint(b)
	return v, b[n:]
}

func (p *pack) key(s slot) []byte {
	n, b := packedUvarint(p.chunks[s.chunk][s.offset:])
	return b[:n:n]
}

// read decodes the record in a slot into r, and returns its encoding.
func (p *pack) read(s slot, r *record) (encoded []byte) {
	encoded = p.chunks[s.chunk][s.offset:]
	n, b := packedUvarint(encoded)
	r.key = b[:n:n]
	n, b = packedUvarint(b[n:])
	r.version, b = packedUvarint(b)
	r.deadline, b = packedUvarint(b)
	r.digest, b = binary.LittleEndian.Uint64(b), b[8:]
	r.value = b[:n:n]
	return encoded[:len(encoded)-len(b)+int(n)]
}

// search returns the position of the first key that is not less than key, and whether it is key. key must be in the
// leaf's range.
func (p *pack) search(key []byte) (at int, found bool) {
	if len(p.slots) == 0 {
		return 0, false
	}
	head := p.headOf(key)
	at = p.firstWithHead(head)
	if at == len(p.slots) || p.slots[at].head != head { // most searches are decided without loading a key
		return at, false
	}
	end := at + 1
	for end < len(p.slots) && p.slots[end].head == head {
		end++
	}
	for at < end {
		mid := int(uint(at+end) / 2)
		if order := bytes.Compare(p.key(p.slots[mid]), key); order == 0 {
			return mid, true
		} else if order < 0 {
			at = mid + 1
		} else {
			end = mid
		}
	}
	return at, false
}

// firstWithHead returns the position of the first slot whose head is not less than head. It counts instead of bisecting:
// the loads are then independent of each other, and there is no branch to mispredict.
func (p *pack) firstWithHead(head uint32) (at int) {
	for i := slotsPerLine - 1; i < len(p.slots); i += slotsPerLine {
		at += slotsPerLine * less(uint64(p.slots[i].head), uint64(head))
	}
	for _, s := range p.slots[at:min(at+slotsPerLine, len(p.slots))] {
		at += less(uint64(s.head), uint64(head))
	}
	return at
}

// put copies r to a position, where it replaces a record or is inserted. It points r.value to the copy.
func (p *pack) put(at int, replace bool, r *record) {
	if replace {
		p.discard(p.slots[at])
	} else {
		if len(p.slots) == cap(p.slots) {
			p.slots = append(make([]slot, 0, len(p.slots)+slotsStep), p.slots...)
		}
		p.slots = slices.Insert(p.slots, at, slot{})
	}
	var lengthBytes [binary.MaxVarintLen16]byte
	var fieldBytes [3*binary.MaxVarintLen64 + 8]byte
	length := binary.AppendUvarint(lengthBytes[:0], uint64(len(r.key)))
	fields := binary.AppendUvarint(fieldBytes[:0], uint64(len(r.value)))
	fields = binary.AppendUvarint(binary.AppendUvarint(fields, r.version), r.deadline)
	fields = binary.LittleEndian.AppendUint64(fields, r.digest)
	chunk := p.reserve(len(length)+len(r.key)+len(fields)+len(r.value), max(int(p.used)/8, chunkBytesMin))
	b := p.chunks[chunk]
	p.slots[at] = slot{p.headOf(r.key), chunk, uint16(len(b))}
	b = append(append(append(append(b, length...), r.key...), fields...), r.value...)
	p.chunks[chunk], r.value = b, b[len(b)-len(r.value):len(b):len(b)]
	p.maybeCompact()
}

// reserve returns a chunk with room for a record of the given size. If it must add one for a small record, that gets
// about growth bytes.
func (p *pack) reserve(size, growth int) uint16 {
	if size > smallRecordBytes {
		p.chunks = append(p.chunks, slices.Grow([]byte(nil), size))
		return uint16(len(p.chunks) - 1)
	}
	p.used += int32(size)
	if p.open == 0 || cap(p.chunks[p.open-1])-len(p.chunks[p.open-1]) < size {
		p.close()
		p.chunks = append(p.chunks, slices.Grow([]byte(nil), max(size, min(growth, chunkBytesMax))))
		p.open = int32(len(p.chunks))
	}
	return uint16(p.open - 1)
}

// close gives up the rest of the open chunk.
func (p *pack) close() {
	if p.open != 0 {
		b := p.chunks[p.open-1]
		p.garbage += int32(cap(b) - len(b))
		p.open = 0
	}
}

func (p *pack) remove(at int) {
	p.discard(p.slots[at])
	p.slots = slices.Delete(p.slots, at, at+1)
	p.maybeCompact()
}

// discard accounts for a record that is about to lose its slot.
func (p *pack) discard(s slot) {
	var r record
	if size := int32(len(p.read(s, &r))); size > smallRecordBytes {
		p.chunks[s.chunk] = nil
		p.garbage += chunkOverhead
	} else {
		p.used -= size
		p.garbage += size
	}
}

// maybeCompact bounds the garbage to about a quarter of the records, so that a write copies four of them on average.
func (p *pack) maybeCompact() {
	if p.garbage <= p.used/4+chunkBytesMin {
		return
	}
	p.prefetch()
	fresh := pack{skip: p.skip, slots: p.slots[:0]} // each slot is read before it is overwritten
	fresh.extend(p, p.slots, int(p.used))
	*p = fresh
}

// extend appends the records in some slots of another pack. size is that of all small records that are still to be
// appended, by this call and later ones.
func (p *pack) extend(from *pack, slots []slot, size int) {
	p.slots = slices.Grow(p.slots, len(slots))
	var r record
	for _, s := range slots {
		encoded := from.read(s, &r)
		to := slot{head: p.headOf(r.key)}
		if len(encoded) > smallRecordBytes {
			to.chunk, p.chunks = uint16(len(p.chunks)), append(p.chunks, encoded)
		} else {
			to.chunk = p.reserve(len(encoded), size)
			to.offset = uint16(len(p.chunks[to.chunk]))
			p.chunks[to.chunk] = append(p.chunks[to.chunk], encoded...)
			size -= len(encoded)
		}
		p.slots = append(p.slots, to)
	}
}

// smallBytes returns the size of the small records in some slots.
func (p *pack) smallBytes(slots []slot) (size int) {
	var r record
	for _, s := range slots {
		if n := len(p.read(s, &r)); n <= smallRecordBytes {
			size += n
		}
	}
	return size
}

// each visits the records in some slots, and reports whether visit has always returned true. It decodes them into r.
func (p *pack) each(slots []slot, r *record, visit func(*record) bool) bool {
	for _, s := range slots {
		p.read(s, r)
		if !visit(r) {
			return false
		}
	}
	return true
}
