package multiraft

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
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
	if peerOf(from) == peerOf(to) {
		return fmt.Errorf("%w: the old and the new address are both %s", ErrInvalid, peerOf(to))
	}

	return h.retry(ctx, func(ctx context.Context) error {
		if err := h.exchangeWith(ctx, peerOf(to)); err != nil {
			return err
		}
		h.noteMove(from, peerOf(to), false)
		return h.exchangeWith(ctx, peerOf(to))
	})
}

// noteMove records that the host at from has continued at the peer address to.
func (h *Host) noteMove(from, to string, reused bool) {
	h.updateHost(from, func(host *catalog.Host) {
		host.MovedTo = to
		host.Reused = reused
	})
}

// hasOtherMembers reports whether the catalog has a member at an address whose replica this host has never had.
func (h *Host) hasOtherMembers(address string) bool {
	for _, i := range h.live() {
		g := h.group(i.name)
		other := func(id core.ReplicaID) bool { return g.Cluster != i.Cluster || g.ID != id }
		if slices.ContainsFunc(membersAt(&i.Committed, address), other) {
			return true
		}
	}
	return false
}

// followMove acts on the news that a host has left its address.
func (h *Host) followMove(host catalog.Host) {
	if host.Address == h.address && host.IsVacated() {
		h.updateHost(h.address, func(host *catalog.Host) { host.Reused = true })
	}

	for _, g := range h.all() {
		if g.runs() { // it may list the host under an even earlier address
			h.locateMembers(g.run)
		}
	}
}

// locateMembers tells a replica where to look for the members whose hosts have moved.
func (h *Host) locateMembers(r *run) {
	for _, m := range r.seat.Replica.View().Latest.Members {
		if to := h.catalog.Host(peerOf(m.Address)).MovedTo; to != "" && m.ID != r.id {
			r.Locate(m.ID, h.whereabouts(to))
		}
	}
}

// movedTo reports whether the host that had an address has since had the peer address to. Another host may have the
// first address now.
func (h *Host) movedTo(address, to string) bool {
	var seen []string
	for at := peerOf(address); at != "" && !slices.Contains(seen, at); {
		seen = append(seen, at)
		at = h.catalog.Host(at).MovedTo
		if at == to {
			return true
		}
	}
	return false
}

// whereabouts returns the peer address of the host that was the last to have the given one.
func (h *Host) whereabouts(address string) string {
	var seen []string
	for !slices.Contains(seen, address) && h.catalog.Host(address).IsVacated() {
		seen = append(seen, address)
		address = h.catalog.Host(address).MovedTo
	}
	return address
}

// hasMovedFrom reports whether hosts lists this one only under an earlier address.
func (h *Host) hasMovedFrom(hosts []string) bool {
	return !hasHost(hosts, h.address) && slices.ContainsFunc(hosts, func(host string) bool { return h.movedTo(host, h.address) })
}

// greetTimeout is how long Start waits for the catalogs of the other hosts.
const greetTimeout = time.Second

// greet exchanges the catalog with the other hosts before any replica starts, and announces this host's address.
func (h *Host) greet() error {
	before := h.identity.Address
	h.noteHosts(before)
	ctx, cancel := context.WithTimeout(h.context, greetTimeout)
	defer cancel()

	var checks sync.WaitGroup
	checks.Go(func() { h.checkOwnAddress(ctx) })
	checks.Go(func() { h.checkFormerAddress(ctx) })
	var greeted []string
	for ctx.Err() == nil { // the answers may name further hosts, such as a copy of this one
		next := slices.DeleteFunc(h.otherHosts(), func(address string) bool { return slices.Contains(greeted, address) })
		if len(next) == 0 {
			break
		}
		each(next, surveyMax, func(address string) {
			_ = h.exchangeWith(ctx, address) // the groups must serve without it
		})
		greeted = append(greeted, next...)
	}
	checks.Wait()
	if err := h.duplicate.Load(); err != nil {
		return *err
	}

	if before != h.address {
		moved := h.identity
		moved.Address = h.address
		moved.Moved = max(moved.Moved+1, time.Now().UnixMicro())
		if err := writeJSON(filepath.Join(h.config.Dir, identityName), &moved); err != nil {
			return err
		}
		h.moved.Store(moved.Moved)
		h.noteMove(before, h.address, h.hasOtherMembers(before))
	}
	h.updateHost(h.address, func(*catalog.Host) {}) // the latest hosts are the last to be forgotten
	return nil
}
