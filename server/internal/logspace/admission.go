package logspace

// These bound the disk space of what waits for the disk. The write that would free space waits behind it, so it must fit.
const (
	// writePaddingBytes is what a write adds if it shares its frame with no other: the rest of a block, and a block of parity.
	writePaddingBytes = 8 << 10
	// unwrittenFactor allows for a frame that does not fit into the rest of its segment, and leaves that rest unused.
	unwrittenFactor = 2
)

// Log has the sizes of a replica's entries, which change with every proposal.
type Log struct {
	// EntryBytes is as in Input. CompactedBytes are the entries up to the latest snapshot that are still in memory.
	EntryBytes, CompactedBytes uint64
	// PinnedBytes cannot leave memory yet, and UnwrittenBytes are not on the disk yet.
	PinnedBytes, UnwrittenBytes uint64
	// Writes is the number of writes that wait for the disk.
	Writes uint64
	// Written is wal.Usage.Written.
	Written int64
	// Joining means that no committed entry names the members yet, without which there can be no snapshot.
	Joining bool
	// CanCompact and CanEvict say that committed entries wait for a snapshot, and for their eviction from memory.
	CanCompact, CanEvict bool
	// Uncommitted says that the log ends with an uncommitted entry of the current term, which needs no later one to commit.
	Uncommitted bool
}

// Allowance says by how much the log may exceed its limits.
type Allowance uint8

const (
	// Proposal is the allowance of a leader: none.
	Proposal Allowance = iota
	// Follower lets a follower take what its leader has admitted.
	Follower
	// Emergency applies while saves fail. It admits the commands that delete data, which may let the next save succeed.
	Emergency
)

// Free returns how many more bytes of entries the log may take. It is zero only if a snapshot or an eviction can free some,
// now or once its entries have committed.
func (p *Policy) Free(log *Log, allowance Allowance) uint64 {
	inMemory := p.memory.bytesMax
	onDisk := p.disk.limit
	switch allowance {
	case Follower:
		inMemory += p.memory.reserve()
		onDisk += onDisk / reserveDivisor
	case Emergency:
		inMemory += p.memory.reserve()
		onDisk = p.disk.emergencyLimit
	}

	if log.Joining { // the leader's own limits bound what it sends
		return inMemory
	}

	// An entry that is admitted before a compaction is also written before it, so a snapshot alone frees nothing.
	unwritten := unwrittenFactor * (log.UnwrittenBytes + log.Writes*writePaddingBytes)
	free := minus(onDisk, uint64(max(log.Written-p.disk.freedAt, 0))+unwritten)
	if !log.CanCompact {
		if !log.Uncommitted { // only further entries can lead to a snapshot
			free = max(free, 1)
		}
		return min(free, inMemory)
	}

	// core.Limits may keep more of the compacted entries than a share.
	m := &p.memory
	used := log.EntryBytes + min(log.CompactedBytes, m.share())

	// A large state delays its snapshot by the excess, so the limit grows in the same proportion.
	entriesMax := inMemory + wholeOf(m.excess)
	free = min(free, inMemory, minus(entriesMax, used))
	if m.excess == 0 || !log.CanEvict {
		return free
	}

	// The log may be larger than the memory, which then fills up only with entries that cannot be evicted yet.
	return min(free, minus(inMemory, log.PinnedBytes+min(m.share(), residentBytesMax)))
}
