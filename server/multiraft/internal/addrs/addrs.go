// Package addrs works with the addresses of hosts. An address may be followed by a space and any text; the part before
// that, the peer address, is what is dialed.
package addrs

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/address"
	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
)

// Peer returns the part of an address that is dialed.
func Peer(address string) string { return membercheck.PeerAddress(address) }

// Check validates the address of a host. Unless tcp is set, it need not be HOST:PORT.
func Check(a string, tcp bool) error {
	err := membercheck.Address(core.Member{Address: a}, nil, false)
	if Peer(a) == "" || len(a) > confchange.AddressBytesMax {
		err = fmt.Errorf("%.300q is empty, or longer than %d bytes", a, confchange.AddressBytesMax)
	} else if tcp {
		err = address.Check(Peer(a))
	}
	return err
}

// Has reports whether one of the addresses is that of the host.
func Has(hosts []string, host string) bool {
	return slices.ContainsFunc(hosts, func(other string) bool { return Peer(other) == Peer(host) })
}

// Of returns the addresses of the members, in the order of their IDs.
func Of(c *core.Configuration) (all []string) {
	for _, m := range c.Members {
		if Peer(m.Address) != "" {
			all = append(all, m.Address)
		}
	}
	return all
}

// Union returns the sorted strings of both lists, each once.
func Union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
