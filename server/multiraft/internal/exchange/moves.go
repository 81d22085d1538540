package exchange

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// This file follows hosts that have changed their addresses. The entry of a former address points to the next one, so
// the entries form chains. An address that another host has taken since is marked as reused: it then stands for that
// host, but members of groups that still list it may be at the end of its chain.

// NoteMove records that the host at from has continued at the peer address to.
func (c *Catalog) NoteMove(from, to string, reused bool) {
	c.UpdateHost(from, func(host *catalog.Host) {
		host.MovedTo = to
		host.Reused = reused
	})
}

// MovedTo reports whether the host that had an address has since had the peer address to. Another host may have the
// first address now.
func (c *Catalog) MovedTo(address, to string) bool {
	var seen []string
	for at := addrs.Peer(address); at != "" && !slices.Contains(seen, at); {
		seen = append(seen, at)
		at = c.Host(at).MovedTo
		if at == to {
			return true
		}
	}
	return false
}

// Whereabouts returns the peer address of the host that was the last to have the given one.
func (c *Catalog) Whereabouts(address string) string {
	var seen []string
	for !slices.Contains(seen, address) && c.Host(address).IsVacated() {
		seen = append(seen, address)
		address = c.Host(address).MovedTo
	}
	return address
}
