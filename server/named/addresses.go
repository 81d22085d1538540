package named

import (
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

// hintsMax bounds the hints in an addressBook. A name and an address have at most 255 bytes each.
const hintsMax = 64

// An addressBook holds the peer addresses that a node asks besides those in its configuration. Any of them may be stale,
// which is safe because each answer says who has sent it. Its methods are safe for concurrent use.
type addressBook struct {
	mu      sync.Mutex
	members []string // from the latest membership that the node has seen
	hints   []hint   // one for each name, the oldest first
	latest  string   // where the node has last met one with a cluster
}

// A hint is where a node was last met, or where a caller of Add expects it.
type hint struct{ name, address string }

func (b *addressBook) noteMembers(c *core.Configuration) {
	if len(c.Members) == 0 { // a new replica knows none
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.members = b.members[:0]
	for _, m := range c.Members {
		b.members = append(b.members, peerAddress(m.Address))
	}
}

// note replaces the hint for a name. If the book is full, it forgets the oldest hint.
func (b *addressBook) note(name, address string) {
	address = peerAddress(address)
	if len(name)+len(address) > confchange.AddressBytesMax { // no such node can be a member
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.hints = slices.DeleteFunc(b.hints, func(h hint) bool { return h.name == name })
	if len(b.hints) == hintsMax {
		b.hints = slices.Delete(b.hints, 0, 1)
	}
	b.hints = append(b.hints, hint{name, address})
}

// noteMember is note for a node that has a cluster.
func (b *addressBook) noteMember(name, address string) {
	b.note(name, address)
	address = b.of(name) // which is empty if note has refused it

	b.mu.Lock()
	defer b.mu.Unlock()
	b.latest = address
}

// latestMember returns the address of the latest noteMember, or "".
func (b *addressBook) latestMember() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.latest
}

// of returns the hint for a name, or "".
func (b *addressBook) of(name string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, h := range b.hints {
		if h.name == name {
			return h.address
		}
	}
	return ""
}

func (b *addressBook) all() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := slices.Clone(b.members)
	for _, h := range b.hints {
		all = append(all, h.address)
	}
	return all
}
