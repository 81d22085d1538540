package realdisk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// The pool of a thinly provisioned volume is full for a while. The file system still has space, so it accepts every write,
// and only the sync of a new block fails. A replica that meets that may exit with the cause. Once the pool has space, it must
// continue, and a reboot must find every write, also those that have reused the blocks of the failed sync.
func TestFullPool(t *testing.T) {
	forEachSeedOf(t, slices.Concat(subjects, []subject{boltnode}), func(r *run) {
		r.snapshotBytes = 1 << 20
		c := r.meetFullPool()

		const when = "after the pool was full"
		r.must(c, when, r.history.verifyAll(c, never))
		r.must(c, when, r.history.write(c[0], writesPerSnapshot, never))
		r.halt(c, pick(r, []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}))

		c = r.boot()
		r.must(c, "after a reboot", r.history.verifyAll(c, never))
		r.must(c, "after a reboot", r.history.write(c[0], 1, never))

		// A replica that still has its whole log hides the loss of keys.db.
		rebuilt, err := filepath.Glob(filepath.Join(r.disk.dir, "*", "keys.db.damaged"))
		if err != nil || len(rebuilt) > 0 {
			r.Fatalf("after a reboot, these files were corrupt: %v (%v)%s", rebuilt, err, c.outputs())
		}
	})
}

// writesPerSnapshot is how many values each writer sends to make kvd take a snapshot or save keys.db.
const writesPerSnapshot = 10

// meetFullPool starts the replicas on an empty disk, and writes to them while the pool is full. It returns running replicas,
// and a pool with space. Unless the file system has given up, the page cache still has what the failed syncs left in it.
func (r *run) meetFullPool() cluster {
	// The files grow only at the beginning, because the same few keys are written again and again.
	warmUp := pick(r, []int{1, 4, 8, 16, 32})
	// With a few blocks left, a replica gets past its small files, and the pool refuses only a part of a large sync.
	freeBlocks := pick(r, []int{0, 8, 32, 128})
	atFirstStart := r.random.IntN(5) == 0

	r.disk.mount()
	if atFirstStart {
		r.disk.fillPool(freeBlocks)
	}
	c := r.start(r.T, r.disk)
	if !atFirstStart {
		r.must(c, "before any fault", r.history.write(c[0], warmUp, never))
		r.disk.fillPool(freeBlocks)
	}

	// A writer gives up at its first error after a refusal, because a replica may wait for space.
	refused := func() bool { return r.disk.report().Errors > 0 }
	err := r.history.write(c[0], 2*writesPerSnapshot, refused)
	outcome := "continued"
	if !refused() {
		r.must(c, "with a full pool that has refused nothing", err)
		outcome = "never refused"
	}
	r.disk.set(Faults{})

	// A replica may still be on its way out, which its next write or snapshot shows.
	err = r.history.write(c[0], writesPerSnapshot, c.anyExited)
	if !c.anyExited() {
		r.must(c, "after the pool was full", err)
	}
	for _, p := range c {
		if !p.exited() {
			continue
		}
		if !slices.ContainsFunc(poolErrors, func(e syscall.Errno) bool { return p.refusedWith(e.Error()) }) {
			r.Fatalf("with a full pool, replica %d has exited without the cause%s", p.id, c.outputs())
		}
		outcome = "halted"
	}

	switch {
	case !r.disk.isWritable():
		outcome = "the file system gave up"
		r.halt(c, syscall.SIGKILL)
		c = r.boot()
	case outcome == "halted":
		c.stop(syscall.SIGKILL)
		c = r.start(r.T, r.disk)
	}
	r.counts["full pools"]++
	r.counts["full pools under "+r.subject.name+": "+outcome]++
	return c
}

// poolErrors are what a program gets for a write that the pool has refused. The last follows a refused write of metadata.
var poolErrors = []syscall.Errno{syscall.ENOSPC, syscall.EIO, syscall.EROFS}

// The log overwrites files that an earlier process has written, whose sync may have failed. In a vfs.Mem, the next
// successful sync makes those writes durable. Package osfs must do the same.
func TestRewriteAfterAFailedSyncIsDurable(t *testing.T) {
	if unavailable != nil {
		t.Skip(unavailable)
	}
	const name = "file"
	want := bytes.Repeat([]byte("contents"), 2*blockBytes)

	for _, fs := range fileSystems {
		t.Run(fs.name, func(t *testing.T) {
			d := newDisk(t, fs)
			d.mount()
			dir, err := osfs.Open(d.dir)
			check(t, err)
			write := func(open func(string) (vfs.File, error)) error {
				f, err := open(name)
				check(t, err)
				_, err = f.WriteAt(want, 0)
				return errors.Join(err, f.Sync(), f.Close())
			}

			d.fillPool(0)
			if write(dir.Create) == nil {
				t.Error("a sync succeeds although the pool is full")
			}
			d.set(Faults{})
			if got, _ := os.ReadFile(filepath.Join(d.dir, name)); bytes.Equal(got, want) {
				t.Error("the page cache still has what the disk has refused")
			}
			check(t, errors.Join(write(dir.Open), dir.Sync(), dir.Close()))

			d.unmount()
			d.mount()
			got, err := os.ReadFile(filepath.Join(d.dir, name))
			check(t, err)
			if !bytes.Equal(got, want) {
				t.Errorf("after a reboot, the file has %d bytes, of which %d are zero", len(got), bytes.Count(got, []byte{0}))
			}
		})
	}
}
