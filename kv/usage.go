package kv

// Usage describes the size of a store.
type Usage struct {
	// Keys is the number of keys, and Expiring the number of those that have a deadline.
	Keys, Expiring int
	// Bytes is what counts against Command.Quota: the keys and values, plus KeyOverheadBytes for each key. It includes
	// expired keys until they are removed.
	Bytes uint64
	// MemoryBytes estimates the memory that the keys take. Without an engine it equals Bytes. With one, it covers the
	// index and the keys that have a deadline.
	MemoryBytes uint64
	// NextExpiry is the earliest Unix time in milliseconds at which a key with an absolute deadline expires, or 0 if
	// there is none. It is also 0 while such keys have expired and wait to be removed.
	NextExpiry int64
}

// What a leaf and an entry of its list of deadlines take in memory, with the spare capacity around them.
const (
	leafMemoryBytes   = 320
	expiryMemoryBytes = 64
)

// Usage returns the size of the store. It costs as much as Len.
func (m *Machine) Usage() Usage {
	s := &m.records
	expired := s.expired(m.now())
	u := Usage{Keys: s.total.n - expired, Expiring: s.total.deadlines - expired, Bytes: s.total.bytes,
		MemoryBytes: s.total.bytes}
	if s.engine != nil {
		u.MemoryBytes = uint64(s.leaves.Len())*leafMemoryBytes + uint64(s.total.deadlines)*expiryMemoryBytes +
			s.total.deadlineBytes
	}
	if next, ok := s.due[wallClock].Min(); ok && !m.now().passed(next.deadline) {
		u.NextExpiry, _ = UnixDeadline(next.deadline)
	}
	return u
}

// Len returns the number of keys. It takes constant time, plus one step per hundred keys or so among which expired ones
// have not been removed yet.
func (m *Machine) Len() int { return m.records.len() - m.records.expired(m.now()) }

// StateBytes implements server.Sized. It returns Usage().Bytes in constant time.
func (m *Machine) StateBytes() uint64 { return m.records.total.bytes }

// SampleDeadlines returns the deadlines of up to n keys, evenly spread over those that have one.
func (m *Machine) SampleDeadlines(n int) (sample []uint64) {
	if n <= 0 || m.records.total.deadlines == 0 {
		return nil
	}
	step, at, now := (m.records.total.deadlines-1)/n+1, 0, m.now()
	m.records.leaves.Ascend(func(l *leaf) bool {
		for _, list := range l.expiring {
			for ; at < len(list); at += step {
				if !now.passed(list[at].deadline) {
					sample = append(sample, list[at].deadline)
				}
			}
			at -= len(list)
		}
		return true
	})
	return sample
}

func sizeOf(key []byte, valueBytes int) uint64 {
	return uint64(len(key) + valueBytes + KeyOverheadBytes)
}

func (r *record) size() uint64 { return sizeOf(r.key, len(r.value)) }

// admits reports whether the quota lets key, whose record is r or nil, get a value of the given length. A transaction
// is judged by its net effect instead, when it ends.
func (m *Machine) admits(r *record, key []byte, valueBytes int) bool {
	growth := int64(sizeOf(key, valueBytes))
	if r != nil {
		growth -= int64(r.size())
	}
	return m.inTxn || !m.exceedsQuota(growth, m.StateBytes()+uint64(growth))
}

// exceedsQuota reports whether the current command must be refused for growing the store to size.
func (m *Machine) exceedsQuota(growth int64, size uint64) bool {
	return m.command.Quota != 0 && growth > 0 && size > m.command.Quota
}
