package plan

import "os"

// ScratchVariable is the environment variable that names the directory for a run's real files. Their paths appear in
// errors, so a run repeats exactly only if that is a relative path to a directory of its own.
const ScratchVariable = "SEAWORTHY_SERVER_SCRATCH"

// ScratchRoot returns the default. It prefers a file system in memory, where an fsync takes no time.
func ScratchRoot() string {
	const memory = "/dev/shm"
	if info, err := os.Stat(memory); err == nil && info.IsDir() && info.Mode().Perm()&0o002 != 0 {
		return memory
	}
	return os.TempDir()
}
