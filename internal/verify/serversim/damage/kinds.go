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
	// Stalled means that an operation has blocked, and Saturated that syncs have kept the disk busy for a long time.
	Stalled
	Saturated
	// Replaced means that files were changed while no process ran. It lasts until a replica is ready on them.
	Replaced
	// Corrupted means that the state machine's files have content that it has not written. It lasts until they are replaced.
	Corrupted
	// Wiped, RolledBack and Copied concern a whole disk. Both the original and the copy count as copied.
	Wiped
	RolledBack
	Copied

	// The facts that the network records.

	// NetworkFault means that bytes were lost, held back or delayed. Garbled means that they may have been changed.
	NetworkFault
	Garbled
	// Congested means that a write between peers was large for the link's buffer and latency.
	Congested
	// Visited means that a program which is no replica has connected to a peer port.
	Visited

	// The facts that a process records.

	// Starting lasts from the start of a replica until it has known a leader for a while.
	Starting
	// Stopped means that a process or a replica has been killed or has begun to stop.
	Stopped
	Frozen
	ClockJumped
	// Transferred and Reconfigured mean that a transfer of leadership or a change of the membership has begun.
	Transferred
	Reconfigured
	// Removed means that a host runs a replica whose removal is committed.
	Removed
	// Drained means that a host was asked to drain one.
	Drained
	// Usurped means that a replica has started on an empty disk, at an address that another disk has had.
	Usurped
	// Misconfigured, Downgraded, TightLeases, SmallJournal and SmallVolume describe the settings and the build of a process.
	Misconfigured
	Downgraded
	TightLeases
	SmallJournal
	SmallVolume
	// MachineStuck and MachineFailed mean that a state machine has blocked, or has returned an error.
	MachineStuck
	MachineFailed
	// WrongState means that a state differs from that of its peers, and StateDamaged that it differs from its own digest.
	WrongState
	StateDamaged
	// UserMachine means that the state machine is a user's, which may be slow or fail without recording that.
	UserMachine
)

var names = [...]string{
	"an I/O error", "a lack of space", "a lack of descriptors", "a failed read", "a stalled disk", "a saturated disk",
	"replaced files", "corrupted files", "a wiped disk", "a rolled-back disk", "a copied disk",
	"a network fault", "garbled bytes", "a congested link", "a stranger's visit",
	"a starting replica", "a stopped replica", "a frozen process", "a clock jump", "a transfer", "a membership change",
	"a removal", "a drain", "an empty disk at a used address", "wrong settings", "a downgrade", "leases for too little drift",
	"a journal of few segments", "a volume of few segments",
	"a stuck state machine", "a failed state machine", "a wrong state", "a damaged state", "a user's state machine",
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
