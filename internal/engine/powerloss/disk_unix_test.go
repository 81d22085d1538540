//go:build unix

package powerloss

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// A bench makes changes to a real directory, and announces them.
type bench struct {
	*Disk
	t *testing.T
}

func newBench(t *testing.T) bench {
	b := bench{New(t.TempDir(), t.TempDir(), Options{}), t}
	t.Cleanup(func() { b.must(b.Err()) })
	return b
}

func (b bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b bench) path(name string) string { return filepath.Join(b.root, name) }

func (b bench) inode(name string) uint64 {
	info, err := os.Lstat(b.path(name))
	if err != nil || info.IsDir() {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Ino
}

func (b bench) create(name string) {
	b.must(os.WriteFile(b.path(name), nil, 0o600))
	b.ChangeName(NameChange{Op: Create, Path: b.path(name), Inode: b.inode(name)}, func() bool { return true })
}

func (b bench) mkdir(name string) {
	b.ChangeName(NameChange{Op: Create, Path: b.path(name)}, func() bool { return os.Mkdir(b.path(name), 0o700) == nil })
}

func (b bench) remove(name string) {
	b.ChangeName(NameChange{Op: Remove, Path: b.path(name), Victim: b.inode(name)}, func() bool { return os.Remove(b.path(name)) == nil })
}

func (b bench) rename(from, to string) {
	c := NameChange{Op: Rename, Path: b.path(to), From: b.path(from), Inode: b.inode(from), Victim: b.inode(to)}
	b.ChangeName(c, func() bool { return os.Rename(c.From, c.Path) == nil })
}

func (b bench) with(name string, use func(*File)) {
	f := b.Hold(b.inode(name), b.path(name), b.path(name))
	defer f.Release()
	use(f)
}

func (b bench) write(name string, off int64, data string) {
	b.with(name, func(f *File) { f.Write(off, int64(len(data)), nil, func() { f.writeAt([]byte(data), off) }) })
}

func (b bench) resize(name string, size int64) {
	b.with(name, func(f *File) { f.Resize(size, nil, func() { b.must(f.real.Truncate(size)) }) })
}

func (b bench) sync(name string) {
	if b.inode(name) == 0 {
		b.EndSync(nil, b.path(name), b.BeginSync(nil))
	} else {
		b.with(name, func(f *File) { b.EndSync(f, b.path(name), b.BeginSync(f)) })
	}
}

// sectors returns a sector for each letter.
func sectors(letters string) (data string) {
	for _, letter := range letters {
		data += strings.Repeat(string(letter), sectorBytes)
	}
	return data
}

// state lists the names, and the first byte of each sector with a dot for zero.
func (b bench) state() string {
	var entries []string
	b.must(filepath.WalkDir(b.root, func(path string, entry fs.DirEntry, err error) error {
		if path == b.root || err != nil {
			return err
		}
		text := b.relative(path) + "/"
		if !entry.IsDir() {
			data, _ := os.ReadFile(path)
			text = b.relative(path) + "="
			for sector := range slices.Chunk(data, sectorBytes) {
				text += strings.ReplaceAll(string(sector[:1]), "\x00", ".")
			}
		}
		entries = append(entries, text)
		return nil
	}))
	return strings.Join(entries, " ")
}

// Each history must leave exactly the listed states. It begins with the durable file f=aa.
func TestStatesAfterPowerLoss(t *testing.T) {
	for name, c := range map[string]struct {
		history func(bench)
		states  string
	}{
		"overwrite": {func(b bench) { b.write("f", 0, sectors("bb")) }, "f=aa|f=ab|f=ba|f=bb"},
		"append":    {func(b bench) { b.write("f", 1024, sectors("bb")) }, "f=aa|f=aa..|f=aa.b|f=aab|f=aab.|f=aabb"},
		"two versions": {func(b bench) {
			b.write("f", 0, sectors("b"))
			b.write("f", 0, sectors("c"))
		}, "f=aa|f=ba|f=ca"},
		"truncate and write": {func(b bench) {
			b.resize("f", 0)
			b.write("f", 0, sectors("b"))
		}, "f=|f=.|f=aa|f=b"},
		"write during a sync": {func(b bench) {
			b.with("f", func(f *File) {
				b.write("f", 0, sectors("b"))
				began := b.BeginSync(f)
				b.write("f", 512, sectors("c"))
				b.EndSync(f, b.path("f"), began)
			})
		}, "f=ba|f=bc"},
		"failed sync": {func(b bench) {
			b.write("f", 512, sectors("bb"))
			b.with("f", (*File).FailSync)
			b.sync("f")
		}, "f=aa."},
		"failed sync, cached": {func(b bench) {
			b.options.CacheFailedWrites = true
			b.write("f", 512, sectors("bb"))
			b.with("f", (*File).FailSync)
			b.sync("f")
			if got := b.state(); got != "f=abb" {
				b.t.Errorf("the cache has %s", got)
			}
		}, "f=aa."},
		"failed sync, one page written again": {func(b bench) {
			b.options.CacheFailedWrites = true
			b.write("f", 512, sectors("bbbbbbbbb"))
			b.with("f", (*File).FailSync)
			b.write("f", 0, sectors("c"))
			b.sync("f")
		}, "f=cbbbbbbb.."},
		"POSIX: sync of a new file": {func(b bench) {
			b.options.POSIX = true
			b.create("g")
			b.sync("g")
			b.remove("f")
		}, "|f=aa|f=aa g=|g="},
		"POSIX: sync of a new directory": {func(b bench) {
			b.options.POSIX = true
			b.mkdir("d")
			b.create("d/g")
			b.sync("d")
		}, "d/ d/g= f=aa|f=aa"},
		"POSIX: rename of an unsynced directory": {func(b bench) {
			b.options.POSIX = true
			b.mkdir("g")
			b.create("g/x")
			b.rename("g", "d")
			b.sync("")
		}, "d/ d/x= f=aa|d/ f=aa"},
		"POSIX: sync after the rename of a directory": {func(b bench) {
			b.options.POSIX = true
			b.mkdir("g")
			b.sync("")
			b.create("g/x")
			b.rename("g", "d")
			b.sync("d")
		}, "d/ d/x= f=aa|f=aa g/ g/x="},
		"POSIX: changes of one name stay in order": {func(b bench) {
			b.options.POSIX = true
			b.rename("f", "g")
			b.create("f")
		}, "f= g=aa|f=aa|g=aa"},
		"rename without a sync": {func(b bench) {
			b.create("g")
			b.write("g", 0, sectors("b"))
			b.rename("g", "f")
		}, "f=|f=.|f=aa|f=aa g=|f=aa g=.|f=aa g=b|f=b"},
		"rename after a sync": {func(b bench) {
			b.create("g")
			b.write("g", 0, sectors("b"))
			b.sync("g")
			b.rename("g", "f")
		}, "f=aa g=b|f=b"},
		"sync of the source directory": {func(b bench) {
			b.mkdir("d")
			b.rename("f", "d/f")
			b.sync("")
			b.remove("d/f")
			b.remove("d")
		}, "|d/|d/ d/f=aa"},
		"sync of another file": {func(b bench) {
			b.mkdir("d")
			b.create("d/g")
			b.write("f", 0, sectors("b"))
			b.sync("d/g")
			b.remove("f")
		}, "d/ d/g=|d/ d/g= f=aa|d/ d/g= f=ba"},
		"mapping": {func(b bench) {
			b.with("f", func(f *File) {
				f.Map(wholeFile{}, nil)
				f.writeAt([]byte(sectors("b")), 0)
				b.sync("f")
				b.write("f", 0, sectors("c"))
				f.writeAt([]byte(sectors("d")), 512)
				f.Unmap(wholeFile{})
			})
		}, "f=ba|f=bd|f=ca|f=cd"},
	} {
		t.Run(name, func(t *testing.T) {
			b, seen := newBench(t), map[string]bool{}
			for seed := range uint64(300) {
				if testsize.Quick() && seed >= 30 && len(seen) == len(strings.Split(c.states, "|")) {
					break
				}
				b.must(os.RemoveAll(b.path("d")))
				b.must(os.RemoveAll(b.path("g")))
				b.must(os.RemoveAll(b.path("f")))
				b.must(os.WriteFile(b.path("f"), []byte(sectors("aa")), 0o600))
				c.history(b)
				before := b.state()
				lost := b.LosePower(rand.New(rand.NewPCG(seed, 0)))

				seen[b.state()] = true
				if b.state() != before && len(lost) == 0 {
					t.Fatalf("%s has become %s without a report", before, b.state())
				}
				if attic, _ := os.ReadDir(b.attic); len(attic)+len(b.files)+len(b.hidden)+b.undoBytes > 0 {
					t.Fatalf("the disk still has %v, %v, %v and %d bytes", attic, b.files, b.hidden, b.undoBytes)
				}
			}
			if got := strings.Join(slices.Sorted(maps.Keys(seen)), "|"); got != c.states {
				t.Errorf("got  %s\nwant %s", got, c.states)
			}
		})
	}
}

// After random unaligned changes, the size and each sector must be as they have been at some time since the last sync.
func TestEverySectorHasAnEarlierContent(t *testing.T) {
	b := newBench(t)
	b.create("f")
	b.sync("f")
	read := func() []byte {
		data, err := os.ReadFile(b.path("f"))
		b.must(err)
		return data
	}
	sector := func(data []byte, off, n int) []byte {
		return append(slices.Clone(data[min(off, len(data)):min(off+n, len(data))]), make([]byte, n)...)[:n]
	}
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		versions := [][]byte{read()}
		for range 1 + r.IntN(8) {
			switch r.IntN(8) {
			case 0:
				b.resize("f", r.Int64N(100_000))
			case 1:
				b.sync("f")
				versions = nil
			default:
				b.write("f", r.Int64N(20_000), strings.Repeat(string(rune('a'+r.IntN(26))), 1+r.IntN(9000)))
			}
			versions = append(versions, read())
		}
		b.LosePower(r)

		got := read()
		if len(got)%sectorBytes != 0 && !slices.ContainsFunc(versions, func(v []byte) bool { return len(v) == len(got) }) {
			t.Fatalf("seed %d: the file has never had %d bytes", seed, len(got))
		}
		for off := 0; off < len(got); off += sectorBytes {
			n := min(sectorBytes, len(got)-off)
			if !slices.ContainsFunc(versions, func(v []byte) bool { return bytes.Equal(sector(v, off, n), got[off:off+n]) }) {
				t.Fatalf("seed %d: the sector at %d has never had %q", seed, off, got[off:off+n])
			}
		}
	}
}

func TestOldChangesBecomeDurable(t *testing.T) {
	b := newBench(t)
	for i := range dirtyFilesMax + 1 {
		b.create(fmt.Sprint(i))
		b.write(fmt.Sprint(i), 0, "data")
	}
	if len(b.dirty) != dirtyFilesMax || len(b.files) != dirtyFilesMax {
		t.Errorf("%d files are dirty, and %d open", len(b.dirty), len(b.files))
	}

	for range namesMax / 2 {
		b.rename("1", "one")
		b.rename("one", "1")
	}
	megabyte := strings.Repeat("x", 1<<20)
	for range undoBytesMax>>20 + 2 {
		b.write("0", 0, megabyte)
	}
	if len(b.names) > namesMax || b.undoBytes > undoBytesMax || b.undoBytes < undoBytesMax/4 {
		t.Errorf("the disk can undo %d names and %d bytes", len(b.names), b.undoBytes)
	}
	b.SyncAll()
}

// wholeFile is a Mapping that does not know where it was written.
type wholeFile struct{}

func (wholeFile) Written(visit func(off, end int64)) { visit(0, everything) }
