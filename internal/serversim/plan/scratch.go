package plan

import "os"

// ScratchRoot returns a directory for real files. It prefers a file system in memory, where an fsync takes no time.
func ScratchRoot() string {
	const memory = "/dev/shm"
	if info, err := os.Stat(memory); err == nil && info.IsDir() && info.Mode().Perm()&0o002 != 0 {
		return memory
	}
	return os.TempDir()
}
