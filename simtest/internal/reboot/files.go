package reboot

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
)

// diskPath is the disk as a worker sees it.
const diskPath = engine.StableScratch + "/" + diskName

// eachFile calls f for the regular files and directories on the disk. A goroutine of a simulated process sees simulated
// times and inode numbers, and any other sees the real ones.
func eachFile(f func(path string, info fs.FileInfo)) {
	_ = filepath.Walk(diskPath, func(path string, info fs.FileInfo, err error) error { // The function returns no error.
		if err == nil && (info.IsDir() || info.Mode().IsRegular()) {
			f(path, info)
		}
		return nil
	})
}

func emptyFiles() (paths []string) {
	eachFile(func(path string, info fs.FileInfo) {
		if !info.IsDir() && info.Size() == 0 {
			paths = append(paths, path)
		}
	})
	return paths
}

func hasContent(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() > 0
}

// modificationTimes returns the simulated times of the files, which the kernel would forget with the real process.
func modificationTimes() map[string]time.Time {
	times := map[string]time.Time{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		new(kernel.Process).Enter()
		eachFile(func(path string, info fs.FileInfo) { times[path] = info.ModTime() })
	}()
	<-done
	return times
}

// setModificationTimes restores a result of modificationTimes. The caller must belong to a simulated process.
func setModificationTimes(times map[string]time.Time) {
	for _, path := range slices.Sorted(maps.Keys(times)) {
		_ = os.Chtimes(path, times[path], times[path]) // The file would only look older.
	}
}
