package damage

import "strings"

// Kinds is a set of kinds of fact. Each constant has one.
type Kinds uint64

// The facts that a disk records.
const (
	// IOError, NoSpace, NoDescriptors and Unreadable mean that an operation has failed. The last is a read from a log.
	IOError Kinds = 1 << iota
	NoSpace
	NoDescriptors
	Unreadable
	// Replaced means that files were changed while no process ran. It lasts until a replica is ready on them.
	Replaced
	// Corrupted means that the state machine's files have content that it has not written. It lasts until they are replaced.
	Corrupted
	// Wiped, RolledBack and Copied concern a whole disk. Both the original and the copy count as copied.
	Wiped
	RolledBack
	Copied

	// Garbled means that the network may have changed bytes.
	Garbled

	// The facts that a process records.

	// Removed means that a host runs a replica whose removal is committed.
	Removed
	// Drained means that a host was asked to drain one.
	Drained
	// Usurped means that a replica has started on an empty disk, at an address that another disk has had.
	Usurped
	// Misconfigured and Downgraded describe the settings and the build of a process.
	Misconfigured
	Downgraded
	// MachineFailed means that a state machine has returned an error.
	MachineFailed
	// WrongState means that a state differs from that of its peers, and StateDamaged that it differs from its own digest.
	WrongState
	StateDamaged
	// UserMachine means that the state machine is a user's, which may fail without recording that.
	UserMachine
)

var names = [...]string{
	"an I/O error", "a lack of space", "a lack of descriptors", "a failed read",
	"replaced files", "corrupted files", "a wiped disk", "a rolled-back disk", "a copied disk",
	"garbled bytes", "a removal", "a drain", "an empty disk at a used address", "wrong settings", "a downgrade",
	"a failed state machine", "a wrong state", "a damaged state", "a user's state machine",
}

func (k Kinds) String() string {
	var all []string
	for i, name := range names {
		if k&(1<<i) != 0 {
			all = append(all, name)
		}
	}
	return strings.Join(all, " or ")
}
