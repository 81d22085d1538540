package kv

import "slices"

// An optimistic transaction that is sent from a follower loses every race against one from the leader, whose reads are
// more recent. Every replica applies the loser's entry, so the log itself can tell the winners to wait; see
// Command.Claim. Only queries consult the queue, so replicas need not agree on it.

// claimTicks is how long a sender stays in the queue after its latest conflict, in ticks of log time.
const claimTicks = 50

const (
	claimsMax    = 1024
	claimKeysMax = 8
	// starvedLosses is more consecutive conflicts than senders that take turns usually cause each other.
	starvedLosses = 3
)

// claim is a sender that has lost a race.
type claim struct {
	sender uint64
	losses int
	time   uint64   // of its latest conflict
	keys   []uint64 // hashes of the latest keys whose conditions have failed
}

// updateClaims follows an applied command with a Claim, whose reply is in m.reply.
func (m *Machine) updateClaims(c *Command) {
	lost := m.reply.Status == StatusConflict
	m.claims = slices.DeleteFunc(m.claims, func(one claim) bool {
		return m.time-one.time >= claimTicks || (one.sender == c.Claim && !lost)
	})
	if !lost {
		return
	}
	i := slices.IndexFunc(m.claims, func(one claim) bool { return one.sender == c.Claim })
	if i < 0 {
		if i = len(m.claims); i == claimsMax {
			return
		}
		m.claims = append(m.claims, claim{sender: c.Claim})
	}
	own, key := &m.claims[i], hashKey(c.Conditions[m.reply.Failed].Key)
	own.losses++
	own.time = m.time
	if !slices.Contains(own.keys, key) {
		own.keys = append(own.keys[max(len(own.keys)+1-claimKeysMax, 0):], key)
	}
}

// mustWait reports whether a query reads a key that a sender ahead of its own has claimed.
func (m *Machine) mustWait(c *Command) bool {
	if c.Claim == 0 || len(m.claims) == 0 {
		return false
	}
	reads := make(map[uint64]bool, len(c.Reads))
	for _, key := range c.Reads {
		reads[hashKey(key)] = true
	}
	for _, one := range m.claims {
		switch {
		case m.time-one.time >= claimTicks:
		case one.sender == c.Claim:
			return false
		case slices.ContainsFunc(one.keys, func(key uint64) bool { return reads[key] }):
			return true
		}
	}
	return false
}

// Starved returns a function that reports whether transactions with a [Command.Claim] keep conflicting on a key, or nil
// if there is no such key. A server should briefly delay other writes to those keys. The function describes the time of
// this call, and is safe for concurrent use.
func (m *Machine) Starved() func(key []byte) bool {
	var keys []uint64
	for _, one := range m.claims {
		if one.losses >= starvedLosses && m.time-one.time < claimTicks {
			keys = append(keys, one.keys...)
		}
	}
	if keys == nil {
		return nil
	}
	slices.Sort(keys)
	return func(key []byte) bool {
		_, found := slices.BinarySearch(keys, hashKey(key))
		return found
	}
}
