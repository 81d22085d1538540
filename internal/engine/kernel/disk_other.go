//go:build !seaworthy_exact || !linux || !(amd64 || arm64)

package kernel

import (
	"math/rand/v2"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// Disks reports whether a Disk has any effect. That needs the patched runtime, and Linux on amd64 or arm64.
const Disks = false

// A Disk is a directory whose changes are moments, and can fail or be lost.
type Disk struct{}

// NewDisk returns the disk of an existing directory. If attic is not empty, the disk can lose unsynced changes, and
// keeps removed files in that directory.
func NewDisk(dir, attic string, o powerloss.Options) (*Disk, error) { return new(Disk), nil }

// LosePower undoes a part of the unsynced changes. The disk's process must have been killed.
func (*Disk) LosePower(*rand.Rand) []powerloss.Loss { return nil }

// Evict drops from the cache the writes whose sync has failed.
func (*Disk) Evict() []powerloss.Loss { return nil }
