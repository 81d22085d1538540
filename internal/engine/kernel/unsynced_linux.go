//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// Export returns the unsynced changes, for a simulation in another real process. The disk's process must have been killed.
func (d *Disk) Export() (u *powerloss.Unsynced) {
	d.use(func(m *powerloss.Disk) { u = m.Export() })
	return u
}

// Import gives a new disk the unsynced changes of an earlier one in the same directories.
func (d *Disk) Import(u *powerloss.Unsynced) {
	d.use(func(m *powerloss.Disk) { m.Import(u) })
}

// UnwrittenTime returns the modification time that a process sees for a file that no process has written.
func UnwrittenTime() time.Time { return oldFileTime }
