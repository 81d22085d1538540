package logspace

// Settings.MemoryBytes is divided like this:
//
//	│ kept for lagging followers: 2/5 │ until a snapshot is due: 2/5 │ while it is being saved: 1/5 or more │
//
// If entries can be read back, applied ones beyond the first share leave memory. The log then grows with a large state, in
// the same proportions.

const (
	// A share is shareParts of the memoryParts in the picture above. Two shares must fit, because a compaction may keep
	// the entries of one snapshot while those of the next arrive. The rest lets writes go on during the save.
	shareParts  = 2
	memoryParts = 5
	// residentBytesMax bounds the applied entries in memory, if they can be read back. Followers rarely lag by more.
	residentBytesMax = 256 << 20
	// reserveDivisor gives the part by which a follower may exceed a limit, so that it takes what its leader has admitted.
	reserveDivisor = 8
)

// memory holds the limits on the size of the entries.
type memory struct {
	bytesMax uint64
	excess   uint64 // by which the state is larger than a share; zero if entries cannot be read back
}

func (m *memory) update(in *Input, state uint64) {
	m.bytesMax = min(max(in.MemoryBytes, in.StateBytes/100*uint64(in.MemoryPercent)), sizeMax)
	m.excess = 0
	if in.Fetches {
		m.excess = minus(state, m.share())
	}
}

func (m *memory) share() uint64   { return m.bytesMax / memoryParts * shareParts }
func (m *memory) reserve() uint64 { return m.bytesMax / reserveDivisor }

// wholeOf is the inverse of share: it returns the size at which writes wait, for a log whose snapshot is due at share.
func wholeOf(share uint64) uint64 { return share / shareParts * memoryParts }

func (m *memory) resident(in *Input) uint64 {
	return min(m.share(), residentBytesMax) + min(in.TrailingBytes, sizeMax)
}

// LoadBytes returns how much of the log a replica holds in memory when it starts.
func LoadBytes(s Settings) uint64 {
	in := &Input{Settings: s}
	var m memory
	m.update(in, 0)
	return m.resident(in)
}

// ShareBytes returns how much of the log a compaction may keep for followers that respond.
func (p *Policy) ShareBytes() uint64 { return p.memory.share() }
