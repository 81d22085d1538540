package multiraft

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
)

// Locate tells the cluster that the host which had the address from now has the address to. It does for all groups and
// hosts what server.Server.Locate does for one replica, and returns once the host at to knows it.
//
// A host that restarts at a new address announces that by itself. Locate is needed only if it can reach no other host,
// because those have moved too: call it on any one host, once for each of the others.
func (h *Host) Locate(ctx context.Context, from, to string) error {
	if err := h.checkAddresses(from, to); err != nil {
		return err
	}
	if addrs.Peer(from) == addrs.Peer(to) {
		return fmt.Errorf("%w: the old and the new address are both %s", ErrInvalid, addrs.Peer(to))
	}

	return h.tasks.Retry(ctx, func(ctx context.Context) error {
		if err := h.peers.ExchangeWith(ctx, addrs.Peer(to)); err != nil {
			return err
		}
		h.catalog.NoteMove(from, addrs.Peer(to), false)
		return h.peers.ExchangeWith(ctx, addrs.Peer(to))
	})
}

// hasOtherMembers reports whether the catalog has a member at an address whose replica this host has never had.
func (h *Host) hasOtherMembers(address string) bool {
	for _, i := range h.catalog.Existing() {
		g := h.table.group(i.Name)
		other := func(id core.ReplicaID) bool { return g.Cluster != i.Cluster || g.ID != id }
		if slices.ContainsFunc(addrs.MembersAt(&i.Committed, address), other) {
			return true
		}
	}
	return false
}

// followMove acts on the news that a host has left its address.
func (h *Host) followMove(host catalog.Host) {
	if host.Address == h.address && host.IsVacated() {
		h.catalog.UpdateHost(h.address, func(host *catalog.Host) { host.Reused = true })
	}

	for _, g := range h.table.all() {
		if g.runs() { // it may list the host under an even earlier address
			h.launcher.locateMembers(g.run)
		}
	}
}

// greetTimeout is how long Start waits for the catalogs of the other hosts.
const greetTimeout = time.Second

// greet exchanges the catalog with the other hosts before any replica starts, and announces this host's address.
func (h *Host) greet() error {
	before := h.identity.Address
	h.catalog.NoteHosts(before)
	ctx, cancel := context.WithTimeout(h.tasks.Context, greetTimeout)
	defer cancel()

	var checks sync.WaitGroup
	checks.Go(func() { h.copies.checkOwnAddress(ctx) })
	checks.Go(func() { h.copies.checkFormerAddress(ctx) })
	var greeted []string
	for ctx.Err() == nil { // the answers may name further hosts, such as a copy of this one
		next := slices.DeleteFunc(h.peers.Others(), func(address string) bool {
			return slices.Contains(greeted, address)
		})
		if len(next) == 0 {
			break
		}
		tasks.Each(next, exchange.SurveyMax, func(address string) {
			_ = h.peers.ExchangeWith(ctx, address) // the groups must serve without it
		})
		greeted = append(greeted, next...)
	}
	checks.Wait()
	if err := h.copies.refusal.Load(); err != nil {
		return *err
	}

	if before != h.address {
		moved := h.identity
		moved.Address = h.address
		moved.Moved = max(moved.Moved+1, time.Now().UnixMicro())
		if err := h.dir.WriteIdentity(moved); err != nil {
			return err
		}
		h.moved.Store(moved.Moved)
		h.catalog.NoteMove(before, h.address, h.hasOtherMembers(before))
	}
	h.catalog.UpdateHost(h.address, func(*catalog.Host) {}) // the latest hosts are the last to be forgotten
	return nil
}
