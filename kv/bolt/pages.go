package bolt

import (
	"encoding/binary"
	"fmt"
	"math"
	"os"

	"go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// bbolt's layout, version 2, in the byte order of the machine:
//
//	page        u64(id) u16(type) u16(count) u32(overflow) body      overflow counts the further pages of the body
//	meta        u32(magic) u32(version) u32(page size) u32(flags) bucket u64(free list) u64(pages) u64(txid) u64(checksum)
//	free list   count × u64(id), or, if count is 0xffff, u64(n) n × u64(id)
//	branch      count × { u32(offset) u32(key length) u64(child) } keys
//	leaf        count × { u32(flags) u32(offset) u32(key length) u32(value length) } keys and values
//	bucket      u64(root) u64(sequence), followed by a leaf page if root is 0
//
// An offset counts from its element. Pages 0 and 1 are the metas of even and odd transactions. Only they have a checksum.
const (
	headerBytes  = 16
	elementBytes = 16
	bucketBytes  = 16
	idBytes      = 8

	branchPage   = 0x01
	leafPage     = 0x02
	freeListPage = 0x10
	bucketFlag   = 0x01 // of a leaf's element

	metaPages     = 2
	longFreeList  = 0xffff         // as a count
	noFreeList    = math.MaxUint64 // as an ID
	metaRootAt    = headerBytes + 16
	metaFreeAt    = metaRootAt + bucketBytes
	metaPagesAt   = metaFreeAt + idBytes
	metaBytesUsed = metaPagesAt + idBytes
)

var native = binary.NativeEndian

// pageReader reads the pages of one committed transaction from the file, and not through bbolt's memory map.
type pageReader struct {
	file     *os.File
	pageSize int64

	root, freeList uint64
	pages          uint64 // all pages in use have a lower ID
}

func newPageReader(file *os.File, pageSize, txid int) (*pageReader, error) {
	r := &pageReader{file: file, pageSize: int64(pageSize)}
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if r.pageSize < metaBytesUsed || info.Size() < metaPages*r.pageSize {
		return nil, fmt.Errorf("%w: it has %d bytes, in pages of %d", kv.ErrDamaged, info.Size(), pageSize)
	}
	var meta [metaBytesUsed]byte
	if err := readAt(file, meta[:], int64(uint(txid)%metaPages)*r.pageSize); err != nil {
		return nil, err
	}
	r.root, r.freeList = native.Uint64(meta[metaRootAt:]), native.Uint64(meta[metaFreeAt:])
	r.pages = native.Uint64(meta[metaPagesAt:])
	if present := uint64(info.Size() / r.pageSize); r.pages > present {
		return nil, fmt.Errorf("%w: it is truncated to %d of its %d pages", kv.ErrDamaged, present, r.pages)
	}
	return r, nil
}

// readAt counts a part of the file that cannot be read as damage, as a fault in the memory map is counted.
func readAt(file *os.File, b []byte, offset int64) error {
	if _, err := file.ReadAt(b, offset); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrDamaged, err)
	}
	return nil
}

// A page is a page with its overflow, or the inline page of a bucket.
type page struct {
	id          uint64 // for an inline page, that of its container
	kind, count uint16
	overflow    uint32

	file         *os.File
	offset, size int64  // in the file
	head         []byte // its beginning
}

func damagedPage(id uint64, format string, args ...any) error {
	return fmt.Errorf("%w: page %d %s", kv.ErrDamaged, id, fmt.Sprintf(format, args...))
}

// read reads the beginning of a page into buffer, which has the size of one.
func (r *pageReader) read(id uint64, buffer []byte) (*page, error) {
	if id < metaPages || id >= r.pages {
		return nil, damagedPage(id, "is referred to, but the last one is %d", r.pages-1)
	}
	p := &page{id: id, file: r.file, offset: int64(id) * r.pageSize, head: buffer}
	if err := readAt(r.file, buffer, p.offset); err != nil {
		return nil, err
	}
	p.parseHeader()
	if own := native.Uint64(buffer); own != id {
		return nil, damagedPage(id, "has the ID %d", own)
	}
	if uint64(p.overflow) >= r.pages-id {
		return nil, damagedPage(id, "continues for %d pages, past the end", p.overflow)
	}
	p.size = (int64(p.overflow) + 1) * r.pageSize
	return p, nil
}

func (p *page) parseHeader() {
	p.kind, p.count, p.overflow = native.Uint16(p.head[8:]), native.Uint16(p.head[10:]), native.Uint32(p.head[12:])
}

// bytes returns a part of the page. Callers bound its length.
func (p *page) bytes(at, length int64) ([]byte, error) {
	if at+length > p.size {
		return nil, damagedPage(p.id, "has %d bytes, and its content needs %d", p.size, at+length)
	}
	if at+length <= int64(len(p.head)) {
		return p.head[at : at+length], nil
	}
	b := make([]byte, length)
	return b, readAt(p.file, b, p.offset+at)
}

// inline returns the page within a bucket's value.
func (p *page) inline(e element) (inner *page, err error) {
	inner = &page{id: p.id, file: p.file, offset: p.offset + e.valueAt() + bucketBytes, size: e.valueLength - bucketBytes}
	inner.head, err = inner.bytes(0, headerBytes)
	if err == nil {
		inner.parseHeader()
	}
	return inner, err
}

// An element is a child of a branch, or a key and value of a leaf. keyAt counts from the start of the page.
type element struct {
	keyAt, keyLength, valueLength int64
	flags                         uint32
	child                         uint64
}

func (e element) valueAt() int64 { return e.keyAt + e.keyLength }

// elements appends the elements of a branch or a leaf to into. bbolt packs them without gaps, into as few pages as it
// can, so every count, offset and length is implied by the others.
func (p *page) elements(into []element, pageSize int64) ([]element, error) {
	if p.kind != branchPage && p.kind != leafPage {
		return nil, damagedPage(p.id, "is in the tree, but has the type %#x", p.kind)
	}
	table, err := p.bytes(headerBytes, int64(p.count)*elementBytes)
	if err != nil {
		return nil, err
	}
	end := headerBytes + int64(len(table))
	for at := 0; at < len(table); at += elementBytes {
		var e element
		b := table[at:]
		if p.kind == branchPage {
			e.child = native.Uint64(b[8:])
		} else {
			e.flags, e.valueLength, b = native.Uint32(b), int64(native.Uint32(b[12:])), b[4:]
		}
		e.keyAt, e.keyLength = headerBytes+int64(at)+int64(native.Uint32(b)), int64(native.Uint32(b[4:]))
		if e.keyAt != end || e.keyLength == 0 || e.keyLength > bbolt.MaxKeySize {
			return nil, damagedPage(p.id, "has a corrupt element %d", at/elementBytes)
		}
		into, end = append(into, e), e.valueAt()+e.valueLength
	}
	if end > p.size || p.size-end > pageSize {
		return nil, damagedPage(p.id, "has %d bytes, and its content needs %d", p.size, end)
	}
	return into, nil
}
