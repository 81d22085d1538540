package reboot

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
)

// This file finds the writes that no power loss could undo, because a test that missed them would pass.

// filesAdvice says where the state machine must keep its files.
func (w *worker) filesAdvice() string {
	if w.subject.WorkingDir {
		return "With Spec.New, it must keep all its files below the working directory."
	}
	return "It must keep all its files in the directory that Spec.Open receives."
}

// noteBypass follows the opening of a file for writing outside the disk. A temporary file holds no state, provided that
// the state machine removes it, since the next boot has a new temporary directory.
func (w *worker) noteBypass(path string) {
	if strings.HasPrefix(path, filepath.Join(engine.StableScratch, engine.TemporaryName)+"/") {
		w.temporary = append(w.temporary, path)
		return
	}
	w.refuseBypass(path)
}

// checkTemporaryFiles follows Close.
func (w *worker) checkTemporaryFiles() {
	for _, path := range w.temporary {
		// A database that lives there may have replaced the file, so the rest of its directory counts too.
		dir := filepath.Dir(path)
		entries, _ := os.ReadDir(dir) // It may have been removed.
		for _, e := range entries {
			if e.Type().IsRegular() {
				w.refuseBypass(filepath.Join(dir, e.Name()))
			}
		}
	}
}

func (w *worker) refuseBypass(path string) {
	path = strings.Replace(path, filepath.Join(engine.StableScratch, engine.TemporaryName), "$TMPDIR", 1)
	w.refuse("the state machine writes %s, which is outside the simulated disk. %s", path, w.filesAdvice())
}

// An audit finds the files on the disk that C code or a child process has written. The kernel sets a file's simulated
// time whenever it sees a write, so those are the files that have changed while that time has not.
type audit struct {
	files    map[string]auditedFile
	cgoCalls int64
}

type auditedFile struct{ simulated, real fs.FileInfo }

// check refuses the state machine if a file has changed unseen since the last check. The disk must have been empty before
// the first.
func (a *audit) check(w *worker) {
	usesCgo := runtime.NumCgoCall() > a.cgoCalls
	files := map[string]auditedFile{}
	eachFile(func(path string, simulated fs.FileInfo) {
		now := auditedFile{simulated: simulated}
		kernel.Outside(func() { now.real, _ = os.Lstat(path) }) // A file that is gone does not count.
		if simulated.IsDir() || now.real == nil {
			return
		}
		files[path] = now

		was, known := a.files[path]
		known = known && os.SameFile(was.real, now.real) && was.simulated.ModTime().Equal(simulated.ModTime())
		switch {
		case simulated.ModTime().Equal(kernel.UnwrittenTime()): // It has been created unseen.
		case known && was.real.Size() != now.real.Size():
		case known && usesCgo && !was.real.ModTime().Equal(now.real.ModTime()) && !isMapped(path):
		default:
			return
		}
		w.refuse("%s is written through cgo or by a child process, whose system calls the simulated disk does not see. "+
			"Test with an implementation in Go, such as modernc.org/sqlite for SQLite.", strings.TrimPrefix(path, diskPath+"/"))
	})
	a.files = files
	a.cgoCalls = runtime.NumCgoCall()
}

// isMapped reports whether a file is mapped into memory, where a store changes its real time without a system call.
func isMapped(path string) (mapped bool) {
	kernel.Outside(func() {
		real, err := filepath.EvalSymlinks(path)
		mappings, _ := os.ReadFile("/proc/self/maps") // Without it, the state machine is refused.
		mapped = err == nil && strings.Contains(string(mappings), real+"\n")
	})
	return mapped
}
