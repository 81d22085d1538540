//go:build !seaworthy_exact || !linux || !(amd64 || arm64)

package kernel

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// Export returns the unsynced changes, for a simulation in another real process. The disk's process must have been killed.
func (*Disk) Export() *powerloss.Unsynced { return nil }

// Import gives a new disk the unsynced changes of an earlier one in the same directories.
func (*Disk) Import(*powerloss.Unsynced) {}

// UnwrittenTime returns the modification time that a process sees for a file that no process has written.
func UnwrittenTime() time.Time { return time.Time{} }
