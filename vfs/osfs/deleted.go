package osfs

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/host/unlinked"
)

// ErrDeleted means that a file has lost its last name while it was open. Unix still syncs such a file without an error,
// although its content ends with the process. Moving a file to another file system has that effect too.
var ErrDeleted = errors.New("another program has deleted, replaced or moved the file; stop a replica before you change its files")

// namedFiles holds the open files of a Dir that should have a name, because the Dir itself has not removed it.
type namedFiles struct {
	mu    sync.Mutex
	names map[*file]string
}

func (n *namedFiles) add(f *file, name string) {
	if unlinked.Is(f.File) {
		return
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if n.names == nil {
		n.names = map[*file]string{}
	}
	n.names[f] = name
}

func (n *namedFiles) drop(f *file) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.names, f)
}

// forget is called before the Dir removes or replaces a name.
func (n *namedFiles) forget(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.names, func(_ *file, has string) bool { return has == name })
}

func (n *namedFiles) rename(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for f, name := range n.names {
		if name == from {
			n.names[f] = to
		}
	}
}

// relabel gives an error of f the name that the file has now, instead of the one under which it was opened.
func (n *namedFiles) relabel(f *file, err error) error {
	e, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return err
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if name, ok := n.names[f]; ok {
		e.Path = filepath.Join(filepath.Dir(e.Path), name)
	}
	return err
}

// check returns an error if another program has deleted f.
func (n *namedFiles) check(f *file) error {
	if !unlinked.Is(f.File) {
		return nil
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	name, expected := n.names[f]
	if !expected {
		return nil
	}
	return &fs.PathError{Op: "sync", Path: name, Err: ErrDeleted}
}
