package bolt

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// A specimen is an intact file, with the places that describe its structure.
type specimen struct {
	data     []byte
	pageSize int
	keys     [][]byte
	// digests has the state of the last save and of the one before, to which bbolt returns if the newer meta is invalid.
	digests [2]uint64

	metas, structure []int // offsets of bytes: in the metas; in headers, elements, keys of branches, and the free list
	pointers         []int // offsets of page IDs
	used             []int // offsets of the pages in use
	freeList         int
}

// newSpecimen saves a store twice. With many keys, its file has three levels, overflow pages and free pages.
func newSpecimen(t *testing.T, keys int) *specimen {
	name := filepath.Join(testsize.TempDir(t), "keys")
	d := openDurable(t, name)
	m, s := resume(t, d), &specimen{pageSize: os.Getpagesize()}
	for save := range 2 {
		for i := 0; i < keys; i += 1 + 8*save {
			key, size := fmt.Appendf(nil, "%03d%0*d", i, keys*s.pageSize/512, 0), 1+save
			if i%16 == 15 {
				size = 2 * s.pageSize
			}
			put(t, m, key, bytes.Repeat([]byte("v"), size))
			if save == 0 {
				s.keys = append(s.keys, key)
			}
		}
		check(t, errors.Join(m.Commit(m.Index(), 1), m.Sync()))
		s.digests[1-save] = m.Digest()
	}
	f := d.engine.file
	r, err := newPageReader(f.handle, s.pageSize, f.tx.ID()-1)
	check(t, err)
	s.data = make([]byte, f.tx.Size())
	_, err = f.handle.ReadAt(s.data, 0)
	check(t, err)

	span := func(to *[]int, from, length int) {
		for i := range length {
			*to = append(*to, from+i)
		}
	}
	span(&s.metas, 0, metaBytesUsed+16)
	span(&s.metas, s.pageSize, metaBytesUsed+16)
	for id := metaPages; id < int(r.pages); id++ {
		info, err := f.tx.Page(id)
		check(t, err)
		if info.Type == "free" {
			continue
		}
		at, stride := id*s.pageSize, elementBytes
		s.used, id = append(s.used, at), id+info.OverflowCount
		if info.Type == "freelist" {
			s.freeList, stride = at, idBytes
		}
		span(&s.structure, at, headerBytes+info.Count*stride)
		for i := range info.Count {
			e := at + headerBytes + i*stride
			switch info.Type {
			case "freelist":
				s.pointers = append(s.pointers, e)
			case "branch":
				s.pointers = append(s.pointers, e+8)
				span(&s.structure, e+int(native.Uint32(s.data[e:])), 6)
			}
		}
	}
	nameAt := int(r.root)*s.pageSize + headerBytes + elementBytes
	s.pointers = append(s.pointers, nameAt+len(bucket))
	span(&s.structure, nameAt, len(bucket)+bucketBytes+headerBytes+(2+min(keys, 4))*elementBytes) // with an inline page
	return s
}

// A trial opens damaged copies of a specimen.
type trial struct {
	*specimen
	t                 *testing.T
	name              string
	refused, accepted int
}

// try requires that a file is either refused and left alone, or has one of the states in digests and stays usable.
func (r *trial) try(what string, data []byte, digests ...uint64) {
	t := r.t
	check(t, os.WriteFile(r.name, data, 0o600))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	d, err := OpenDurable(r.name)
	var m *kv.Machine
	if err == nil {
		if m, err = kv.Resume(kv.DefaultLimits(), d); err != nil {
			check(t, d.Close())
		}
	}
	if err != nil {
		left, readErr := os.ReadFile(r.name)
		r.refused++
		if !errors.Is(err, kv.ErrDamaged) || !bytes.Equal(left, data) {
			t.Fatalf("%s: the error is %v; the file has changed: %t (%v)", what, err, !bytes.Equal(left, data), readErr)
		}
	} else {
		r.accepted++
		if !slices.Contains(digests, m.Digest()) {
			t.Fatalf("%s: the file is accepted with another state", what)
		} else if err := r.rewrite(d, m); err != nil {
			t.Fatalf("%s: the file is accepted, and then: %v", what, err)
		}
	}
	runtime.ReadMemStats(&after)
	if after.TotalAlloc-before.TotalAlloc > 32<<20 {
		t.Fatalf("%s: %d MiB were allocated", what, (after.TotalAlloc-before.TotalAlloc)>>20)
	}
}

// rewrite changes keys all over a store, closes it, and checks that it resumes with those changes.
func (r *trial) rewrite(d *Durable, m *kv.Machine) error {
	d.engine.file.db.NoSync = true
	for i := 0; i < len(r.keys); i += 3 {
		put(r.t, m, r.keys[i], []byte("new"))
	}
	if err := errors.Join(m.Commit(m.Index(), 1), m.Sync(), d.Close()); err != nil {
		return err
	}
	d, err := OpenDurable(r.name)
	if err != nil {
		return err
	}
	found, err := kv.Resume(kv.DefaultLimits(), d)
	if err == nil && found.Digest() != m.Digest() {
		err = errors.New("it resumes with another state")
	}
	return errors.Join(err, d.Close())
}

func (s *specimen) with(at int, b ...byte) []byte {
	data := bytes.Clone(s.data)
	copy(data[at:], b)
	return data
}

func TestEveryDamageIsRefusedOrHarmless(t *testing.T) {
	testsize.Slow(t)
	for name, keys := range map[string]int{"inline": 2, "three levels": 48} {
		t.Run(name, func(t *testing.T) {
			r := &trial{specimen: newSpecimen(t, keys), t: t, name: filepath.Join(testsize.TempDir(t), "keys")}
			draw, last := rand.New(rand.NewPCG(1, uint64(keys))), r.digests[0]
			r.try("nothing", r.data, last)
			if r.accepted != 1 {
				t.Fatal("the intact file is refused")
			}
			flip := func(at int, digests ...uint64) {
				masks := []byte{1 << draw.IntN(8)}
				if testsize.Full() {
					masks = append(masks, 1, byte(1+draw.IntN(255)))
				}
				for _, mask := range masks {
					r.try(fmt.Sprintf("byte %d xor %#x", at, mask), r.with(at, r.data[at]^mask), digests...)
				}
			}
			for _, at := range r.structure {
				flip(at, last)
			}
			for range testsize.Pick(20, 200) {
				flip(r.metas[draw.IntN(len(r.metas))], r.digests[:]...)
				flip(r.used[draw.IntN(len(r.used))]+draw.IntN(r.pageSize), last)
			}
			pages := len(r.data) / r.pageSize
			for _, at := range r.pointers { // These make cycles, and pages with two owners or none.
				ids := []int{0, at / r.pageSize, r.freeList / r.pageSize, pages, draw.IntN(pages), draw.IntN(pages)}
				for _, id := range ids {
					r.try(fmt.Sprintf("page ID %d at %d", id, at), r.with(at, native.AppendUint64(nil, uint64(id))...), last)
				}
			}
			for _, at := range r.used {
				other := r.used[draw.IntN(len(r.used))]
				r.try(fmt.Sprint("zeros at ", at), r.with(at, make([]byte, 512)...), last)
				r.try(fmt.Sprint("no elements at ", at), r.with(at+10, 0, 0), last)
				r.try(fmt.Sprint("the most elements at ", at), r.with(at+10, 0xff, 0xff), last)
				r.try(fmt.Sprintf("the body of %d at %d", other, at), r.with(at+8, r.data[other+8:other+r.pageSize]...), last)
			}
			r.try("a free list of 2^36 pages", r.with(r.freeList+10, native.AppendUint64([]byte{0xff, 0xff, 0, 0, 0, 0}, 1<<36)...))
			for size := 1; size < len(r.data); size += r.pageSize / 2 {
				r.try(fmt.Sprint("truncated to ", size), r.data[:size])
			}
			t.Logf("%d pages: %d damaged files are refused, and %d are harmless", pages, r.refused, r.accepted-1)
		})
	}
}

// A commit frees pages by the lengths in their headers, which may have been damaged since the file was opened.
func TestDamageToAnOpenFileStopsTheCommit(t *testing.T) {
	s := newSpecimen(t, 48)
	for _, at := range s.used {
		name := filepath.Join(testsize.TempDir(t), "keys")
		check(t, os.WriteFile(name, s.data, 0o600))
		d := openDurable(t, name)
		_, err := d.engine.file.handle.WriteAt(native.AppendUint32(nil, 1<<16), int64(at+12))
		check(t, errors.Join(err, d.engine.Ascend(nil, lastKey, func(key, value []byte) bool { return d.Put(key, value) == nil })))
		if err := d.Save(nil); !errors.Is(err, kv.ErrDamaged) || d.engine.file.stuck {
			t.Errorf("the page at %d: %v; bbolt has panicked: %t", at, err, d.engine.file.stuck)
		}
	}
}

// bbolt stores the length of a long free list apart from the header.
func TestLongFreeList(t *testing.T) {
	name := filepath.Join(testsize.TempDir(t), "keys")
	db, err := bbolt.Open(name, 0o600, &bbolt.Options{PageSize: 128, NoSync: true, FreelistType: bbolt.FreelistMapType})
	check(t, err)
	for _, size := range []int{(longFreeList + 5000) * 128, 0, 1, 2} {
		check(t, db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists(bucket)
			return errors.Join(err, b.Put([]byte("key"), make([]byte, size)))
		}))
	}
	stats := db.Stats()
	check(t, db.Close())
	if stats.FreePageN+stats.PendingPageN < longFreeList {
		t.Fatalf("only %d pages are free", stats.FreePageN+stats.PendingPageN)
	}
	_, err = verifyFile(name, math.MaxInt64)
	check(t, err)
}
