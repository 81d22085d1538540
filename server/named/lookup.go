package named

import (
	"context"
	"net"
	"slices"
	"sync"
)

// A host name in Config.Join may stand for many nodes, as that of a headless Service does. A dialer stops at the first address
// that connects, and with IPv6 the resolver puts the caller's own address first. Every node would then ask only itself. So
// a node dials the name, and then each of its addresses.
//
// The name comes first because it may mean something only to Config.Server.Dial, and because TLS checks it. An answer from an IP
// address only tells the node where to go on: it joins, and accepts a founder, at the address that the other node advertises.

// lookUpAll returns the IP addresses, with ports, of those given addresses that may stand for nodes that the round has missed.
func (n *Node[M]) lookUpAll(r *round, given []string) []string {
	ctx, cancel := context.WithTimeout(n.ctx, askTimeout)
	defer cancel()

	given = slices.Compact(slices.Sorted(slices.Values(given)))
	found := make([][]string, len(given))
	var looking sync.WaitGroup
	for i, address := range given {
		if n.mayHideNodes(r, peerAddress(address)) {
			looking.Go(func() { found[i] = n.config.lookUp(ctx, peerAddress(address)) })
		}
	}
	looking.Wait()
	return slices.Concat(found...)
}

// mayHideNodes reports whether an address that the round has asked may belong to more than one node.
func (n *Node[M]) mayHideNodes(r *round, address string) bool {
	if slices.Contains(r.indirect, address) {
		return true
	}

	// A dialer of the program may have names of its own, which must not reach DNS whenever their nodes are down.
	if n.config.Server.Dial != nil {
		return false
	}

	// If nothing has answered, the name's first address may be dead, and have used up the time.
	isOwn := address == peerAddress(n.config.Server.Address)
	return !isOwn && !slices.ContainsFunc(r.answers, func(a answerFrom) bool { return a.dialed == address })
}

// lookUp returns all addresses of a host name and a port, unless there is only the one that a dialer has already tried.
func (c *Config[M]) lookUp(ctx context.Context, address string) []string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil
	}
	ips, err := c.lookUpHost(ctx, host)
	if err != nil || len(ips) < 2 { // the dialer has reported a name that does not resolve
		return nil
	}

	var all []string
	for _, ip := range ips {
		all = append(all, net.JoinHostPort(ip, port))
	}
	return all
}
