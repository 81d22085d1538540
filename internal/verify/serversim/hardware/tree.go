package hardware

import (
	"strings"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A Tree is the content of a directory. It is never modified, and the zero Tree is empty.
type Tree struct {
	files Files
	logs  Logs
}

// Attach puts a copy of a tree at an unused path. No process may be running.
func (d *Disk) Attach(path string, t Tree) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, content := range t.files {
		d.files[path+name] = content
	}
	for name, log := range t.logs {
		d.logs[path+name] = log.Clone()
	}
}

// Detach removes the directory at a path, and returns it. No process may be running.
func (d *Disk) Detach(path string) Tree {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Tree{takeBelow(d.files, path), takeBelow(d.logs, path)}
}

func takeBelow[T *vfs.Mem | []byte](entries map[string]T, path string) map[string]T {
	taken := map[string]T{}
	for name, entry := range entries {
		if strings.HasPrefix(name+"/", path+"/") {
			taken[name[len(path):]] = entry
			delete(entries, name)
		}
	}
	return taken
}
