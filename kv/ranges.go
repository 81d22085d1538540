package kv

// Deleting a range. Up to cluster version 2 it removes the keys one by one, however many there are. From version 3 on,
// a large range is dropped as a whole, at the cost of one step per leaf. Either way the keys are gone when the command
// returns. Dropping differs in what it leaves behind:
//
//   - It also removes the expired records in the range.
//   - It records one tombstone for the range instead of one for each key; see removals.go.
//   - A RangeObserver may skip the notification for each key.

// A range is dropped if it has more than dropRecords records, or more than dropBytes.
const (
	dropRecords = 512
	dropBytes   = 4 << 20
)

// deleteRange deletes a range and returns how many keys it had.
func (m *Machine) deleteRange(from, end []byte) uint64 {
	if m.version < versionBounded {
		return m.removeRange(from, end)
	}
	all, live := m.records.measure(from, end, m.now())
	if live == 0 || (all.n <= m.dropMin && all.bytes <= dropBytes) {
		return m.removeRange(from, end)
	}
	m.notifyRange(KeyRange{from, end}, all)
	m.records.drop(from, end)
	m.removals.addRange(from, end, m.revision)
	m.changed = true
	m.events |= EventRangeDropped
	return uint64(live)
}

// removeRange collects and removes keys in batches of about doomedBytes, so that a large range need not fit into memory
// and leaves no large buffer behind. Batches are small so that ordinary ranges exercise the multi-batch path too.
const (
	doomedBytes    = 1 << 10
	doomedOverhead = 64 // a lower bound on the size of a record without its value
)

// removeRange deletes the keys of a range one by one, and returns their number.
func (m *Machine) removeRange(from, end []byte) (n uint64) {
	for more := true; more; {
		size := 0
		more = false
		m.records.ascend(from, end, m.now(), func(r *record) bool {
			m.doomed = append(m.doomed, r)
			size += doomedOverhead + len(r.value)
			more = size >= doomedBytes
			return !more
		})
		for _, r := range m.doomed {
			m.remove(r.key)
			from = r.key
		}
		n += uint64(len(m.doomed))
		clear(m.doomed)
		m.doomed = m.doomed[:0]
	}
	return n
}
