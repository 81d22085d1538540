package trial

import (
	"errors"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A failingDir is a directory in which one call fails, whatever its kind.
type failingDir struct {
	files     *vfs.Mem
	calls     []fileCall
	failAt    int       // the number of the call that fails, from 1; zero means none
	failed    *fileCall // nil until that call
	lasting   bool      // once a read has failed, so do later reads of that file, which defeats a retry
	suspended bool      // calls are not counted for now
}

type fileCall struct{ verb, name string }

func (c *fileCall) String() string { return c.verb + " " + c.name }

// changes reports whether the call modifies the disk. The log may ignore an error from any other call, if that does no
// harm.
func (c *fileCall) changes() bool {
	return !slices.Contains([]string{"open", "list", "size", "read", "close"}, c.verb)
}

var errCall = errors.New("sim: this call fails")

// drawCall returns the number of one of the calls so far, from 1. Each kind of call, distinguished also by the two
// calls before it, is equally likely. Otherwise nearly all picks would be calls in a loop.
func (f *failingDir) drawCall(d *Rand) int {
	var kinds [][3]fileCall
	var calls [][]int
	var kind [3]fileCall
	for i, c := range f.calls {
		c.name, _, _ = strings.Cut(c.name, "-")
		kind = [3]fileCall{kind[1], kind[2], c}
		k := slices.Index(kinds, kind)
		if k < 0 {
			k, kinds, calls = len(kinds), append(kinds, kind), append(calls, nil)
		}
		calls[k] = append(calls[k], i+1)
	}
	some := calls[d.Index(len(calls))]
	return some[d.Index(len(some))]
}

func (f *failingDir) fails(verb, name string) bool {
	if f.suspended {
		return false
	}
	f.calls = append(f.calls, fileCall{verb, name})
	if len(f.calls) != f.failAt {
		return false
	}
	f.failed = &fileCall{verb, name}
	return true
}

// change makes a call that modifies the disk. If that call is the failing one, it has the partial effect of
// vfs.FaultShort.
func (f *failingDir) change(verb, name string, call func() error) error {
	if f.fails(verb, name) {
		f.files.Fault = func(vfs.Op) vfs.Fault { return vfs.FaultShort }
		_ = call()
		f.files.Fault = nil
		return errCall
	}
	return call()
}

func (f *failingDir) open(verb, name string, call func(string) (vfs.File, error)) (vfs.File, error) {
	if f.fails(verb, name) {
		return nil, errCall
	}
	file, err := call(name)
	if err != nil {
		return nil, err
	}
	return failingFile{file, f, name}, nil
}

func (f *failingDir) Create(name string) (vfs.File, error) {
	return f.open("create", name, f.files.Create)
}

func (f *failingDir) Open(name string) (vfs.File, error) { return f.open("open", name, f.files.Open) }

func (f *failingDir) Rename(from, to string) error {
	return f.change("rename", from, func() error { return f.files.Rename(from, to) })
}

func (f *failingDir) Remove(name string) error {
	return f.change("remove", name, func() error { return f.files.Remove(name) })
}

func (f *failingDir) Names() ([]string, error) {
	if f.fails("list", "the directory") {
		return nil, errCall
	}
	return f.files.Names()
}

func (f *failingDir) Sync() error { return f.change("sync", "the directory", f.files.Sync) }

type failingFile struct {
	vfs.File
	dir  *failingDir
	name string
}

func (f failingFile) ReadAt(p []byte, off int64) (int, error) {
	again := f.dir.lasting && f.dir.failed != nil && *f.dir.failed == fileCall{"read", f.name}
	if again || f.dir.fails("read", f.name) {
		return 0, errCall
	}
	return f.File.ReadAt(p, off)
}

func (f failingFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.dir.change("write", f.name, func() (err error) {
		n, err = f.File.WriteAt(p, off)
		return err
	})
	return n, err
}

func (f failingFile) Size() (int64, error) {
	if f.dir.fails("size", f.name) {
		return 0, errCall
	}
	return f.File.Size()
}

func (f failingFile) Fill(size int64) error {
	return f.dir.change("fill", f.name, func() error { return f.File.Fill(size) })
}

func (f failingFile) Sync() error { return f.dir.change("sync", f.name, f.File.Sync) }

func (f failingFile) Close() error { return f.dir.change("close", f.name, f.File.Close) }
