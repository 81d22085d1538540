package bolt

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sort"

	"go.etcd.io/bbolt"
)

// bbolt trusts the structure of its file. It frees as many pages as a header names, allocates as many IDs as the free
// list counts, and follows a cycle forever, and none of that ends in a panic that could be recovered. It also overwrites
// a page that is both free and in use. So the structure is verified before bbolt relies on it: all of it once a file is
// opened (see walk.go), and before each commit the pages that the commit replaces. The store's own checksums cover keys
// and values.

// verifyFile verifies the structure of a file that is not open. The error wraps kv.ErrDamaged if it is corrupt. Of a
// file with at least deferFrom bytes, it returns what is left to verify.
func verifyFile(name string, deferFrom int64) (u *unverified, err error) {
	if info, err := os.Stat(name); err != nil || info.Size() == 0 { // bbolt initializes an empty file
		return nil, err
	}
	// In this mode bbolt reads only the metas. Its lock keeps writers out.
	var handle *os.File
	o := bbolt.Options{ReadOnly: true, Timeout: lockTimeout}
	o.OpenFile = func(name string, flag int, mode fs.FileMode) (_ *os.File, err error) {
		handle, err = os.OpenFile(name, flag, mode)
		return handle, err
	}
	db, err := bbolt.Open(name, 0, &o)
	if err != nil {
		return nil, openError(err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	err = db.View(func(tx *bbolt.Tx) error {
		r, err := newPageReader(handle, db.Info().PageSize, tx.ID())
		if err != nil {
			return err
		}
		v := &verifier{pageReader: r, claimed: make([]uint64, r.pages/64+1)}
		if int64(r.pages)*r.pageSize < deferFrom || r.freeList == noFreeList { // bbolt walks a file without a free list
			return v.verify(nil)
		}
		root, err := v.verifyRoot()
		if root != 0 {
			u = &unverified{root, v, &verifier{pageReader: r, free: slices.Clone(v.claimed)}}
		}
		return err
	})
	return u, err
}

// verifyChanged verifies the pages that the commit of the transaction will replace.
func (f *file) verifyChanged() error {
	r, err := newPageReader(f.handle, f.db.Info().PageSize, f.tx.ID()-1)
	if err != nil {
		return err
	}
	names := make([][]byte, len(f.changes))
	for i, c := range f.changes {
		names[i] = c.name
	}
	slices.SortFunc(names, bytes.Compare)
	return (&verifier{pageReader: r, neighbors: f.deleted}).verify(names)
}

// A verifier needs one bit for each page of the file, and one page for each level of the tree.
type verifier struct {
	*pageReader
	// claimed has a bit for each page that is in use or free. It is nil if only the paths to some names are verified.
	claimed []uint64
	// neighbors adds the pages beside those paths, which bbolt merges after deletions.
	neighbors bool
	// free, if not nil, has a bit for each page that must not be in the tree.
	free []uint64
	stop <-chan struct{} // ends the verification with an error

	levels [depthMax]level
	last   []byte // the latest key of a leaf
}

// level holds the buffers for one level of the tree.
type level struct {
	page     []byte
	elements []element
}

// depthMax exceeds the depth of any tree, because bbolt splits a page into parts of at least two keys.
const depthMax = 64

// verify verifies the free list and the tree. names are in order.
func (v *verifier) verify(names [][]byte) error {
	root, err := v.verifyRoot()
	if root == 0 {
		return err
	}
	return v.verifyTree(root, 1, nil, names)
}

// verifyRoot verifies everything but the pages of the bucket of keys. It returns their root, or zero if there is none.
func (v *verifier) verifyRoot() (id uint64, err error) {
	if err := v.verifyFreeList(); err != nil {
		return 0, err
	}
	root, err := v.claim(v.root, 0)
	if err != nil {
		return 0, err
	}
	buckets, err := root.elements(nil, v.pageSize)
	if err != nil {
		return 0, err
	}
	const initialRoot = 3 // the empty page with which bbolt initializes a file
	if len(buckets) == 0 && root.kind == leafPage && v.root == initialRoot && v.pages == initialRoot+1 {
		return 0, nil
	}
	if len(buckets) != 1 || buckets[0].flags != bucketFlag || buckets[0].valueLength < bucketBytes {
		return 0, damagedPage(root.id, "does not hold the bucket of keys")
	}
	e := buckets[0]
	b, err := root.bytes(e.keyAt, e.keyLength+bucketBytes)
	if err != nil {
		return 0, err
	}
	name, id := b[:e.keyLength], native.Uint64(b[e.keyLength:])
	switch {
	case !bytes.Equal(name, bucket) || (id != 0 && e.valueLength != bucketBytes):
		return 0, damagedPage(root.id, "does not hold the bucket of keys")
	case id != 0:
		return id, nil
	}
	return 0, v.verifyInline(root, e)
}

// claim reads a page into the buffer of a level, and notes that it is in use.
func (v *verifier) claim(id uint64, depth int) (*page, error) {
	if depth == depthMax {
		return nil, damagedPage(id, "is part of a cycle")
	}
	l := &v.levels[depth]
	if l.page == nil {
		l.page = make([]byte, v.pageSize)
	}
	p, err := v.read(id, l.page)
	for i := uint64(0); err == nil && v.claimed != nil && i <= uint64(p.overflow); i++ {
		err = v.mark(id + i)
	}
	for i := id; err == nil && v.free != nil && i <= id+uint64(p.overflow); i++ {
		if v.free[i/64]>>(i%64)&1 != 0 {
			err = damagedPage(i, "is both used and free")
		}
	}
	return p, err
}

// mark fails if a page has two owners. A page without an owner does no harm, and the next compaction drops it.
func (v *verifier) mark(id uint64) error {
	word, bit := &v.claimed[id/64], uint64(1)<<(id%64)
	if *word&bit != 0 {
		return damagedPage(id, "is used twice, or is both used and free")
	}
	*word |= bit
	return nil
}

func (v *verifier) verifyFreeList() error {
	if v.freeList == noFreeList { // bbolt derives it from the tree
		return nil
	}
	p, err := v.claim(v.freeList, 0)
	if err != nil {
		return err
	}
	at, count := int64(headerBytes), uint64(p.count)
	if p.count == longFreeList {
		at, count = at+idBytes, native.Uint64(p.head[at:])
	}
	// bbolt reserves the list's pages before it takes them off the list.
	end := at + int64(min(count, v.pages))*idBytes
	if p.kind != freeListPage || count > v.pages || end > p.size || p.size-end > v.pageSize+(int64(p.overflow)+2)*idBytes {
		return damagedPage(p.id, "is not a free list of %d pages", count)
	}
	for ; v.claimed != nil && at < end; at += v.pageSize {
		b, err := p.bytes(at, min(v.pageSize, end-at))
		for ; err == nil && len(b) > 0; b = b[idBytes:] {
			id := native.Uint64(b)
			if id < metaPages || id >= v.pages {
				return damagedPage(id, "is free, but the last one is %d", v.pages-1)
			}
			err = v.mark(id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// verifyInline verifies a bucket that is small enough to be a value of the root page.
func (v *verifier) verifyInline(root *page, e element) error {
	p, err := root.inline(e)
	if err != nil {
		return err
	}
	elements, err := p.elements(nil, 0)
	if err != nil {
		return err
	}
	if p.kind != leafPage {
		return damagedPage(p.id, "has an inline branch")
	}
	return v.verifyLeaf(p, elements)
}

// verifyTree verifies a page and what lies below it. first is the key that its parent has for it, or nil for the root.
func (v *verifier) verifyTree(id uint64, depth int, first []byte, names [][]byte) error {
	switch p, elements, err := v.node(id, depth, first); {
	case err != nil:
		return err
	case isClosed(v.stop):
		return fs.ErrClosed
	case p.kind == leafPage:
		return v.verifyLeaf(p, elements)
	default:
		return v.verifyBranch(p, elements, depth, names)
	}
}

// node reads a branch or a leaf into the buffers of its level.
func (v *verifier) node(id uint64, depth int, first []byte) (*page, []element, error) {
	p, err := v.claim(id, depth)
	if err != nil {
		return nil, nil, err
	}
	elements, err := p.elements(v.levels[depth].elements[:0], v.pageSize)
	if err != nil {
		return nil, nil, err
	}
	v.levels[depth].elements = elements
	if len(elements) == 0 {
		return nil, nil, damagedPage(id, "is empty")
	}
	// bbolt finds a page in its parent by this key. If they differed, a commit would leave the parent both versions.
	key, err := p.bytes(elements[0].keyAt, elements[0].keyLength)
	if err == nil && first != nil && !bytes.Equal(key, first) {
		err = damagedPage(id, "begins with the key %.40q, and its parent expects %.40q", key, first)
	}
	return p, elements, err
}

func (v *verifier) verifyBranch(p *page, elements []element, depth int, names [][]byte) error {
	key, err := p.bytes(elements[0].keyAt, elements[0].keyLength)
	var before []byte // the key of the previous child, unless that has been verified
	touched := false  // the previous child has one of the names
	for i := 0; i < len(elements) && err == nil; i++ {
		var next []byte
		own := len(names)
		if i+1 < len(elements) {
			if next, err = p.bytes(elements[i+1].keyAt, elements[i+1].keyLength); err != nil {
				return err
			}
			own = sort.Search(len(names), func(k int) bool { return bytes.Compare(names[k], next) >= 0 })
		}
		if v.neighbors && own > 0 && before != nil {
			err = v.verifyTree(elements[i-1].child, depth+1, before, nil)
		}
		before = key
		if err == nil && (v.claimed != nil || own > 0 || (v.neighbors && touched)) {
			before, err = nil, v.verifyTree(elements[i].child, depth+1, key, names[:own])
		}
		key, names, touched = next, names[own:], own > 0
	}
	return err
}

// verifyLeaf verifies that keys ascend through the whole tree, which also puts the keys of branches in order.
func (v *verifier) verifyLeaf(p *page, elements []element) error {
	last := v.last
	for i, e := range elements {
		key, err := p.bytes(e.keyAt, e.keyLength)
		if err != nil {
			return err
		}
		if e.flags != 0 {
			return damagedPage(p.id, "has a corrupt element %d", i)
		}
		if bytes.Compare(last, key) >= 0 {
			return damagedPage(p.id, "has the key %.40q out of order", key)
		}
		last = key
	}
	v.last = append(v.last[:0], last...)
	return nil
}
