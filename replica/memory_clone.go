package replica

import "slices"

// Clone returns a copy of m that shares no mutable state with it.
func (m *Memory) Clone() *Memory {
	c := *m
	c.saveBuffer = nil
	c.durable.log = slices.Clone(m.durable.log)
	c.durable.snapshots = slices.Clone(m.durable.snapshots) // their contents no longer change
	c.unsynced = ring[memoryWrite]{}
	for i := range m.unsynced.len() {
		u := c.unsynced.push()
		*u = *m.unsynced.at(i)
		u.entries, u.released = slices.Clone(u.entries), slices.Clone(u.released)
	}
	if m.incoming != nil {
		incoming := *m.incoming
		incoming.data = slices.Clone(incoming.data)
		c.incoming = &incoming
	}
	return &c
}
