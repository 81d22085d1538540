package multiraft

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
)

const (
	// exchangeInterval is the time between two exchanges with a host if nothing changes, and spreadInterval the least time
	// between two that changes cause.
	exchangeInterval = 2 * time.Second
	spreadInterval   = 50 * time.Millisecond
	// emptyHostsMax bounds the hosts without replicas that are dialed. They may return with empty disks at any time.
	emptyHostsMax = 64
	pageBytes     = requestBytesMax / 4
)

// cursor is how much of a host's catalog another host has received. Versions count only within one process.
type cursor struct {
	Process uint64 `json:"process"`
	Version uint64 `json:"version"`
}

// peer is another host, with which one goroutine exchanges the catalog.
type peer struct {
	address string
	wake    signal

	// The goroutine owns these.
	received cursor
	sent     uint64

	// Host.mu guards these.
	contact
	next *exchange // that callers wait for, or nil
}

// contact is what the exchanges since this host's start have shown of another one.
type contact struct {
	directory   uint64    // its identity.ID, once its whole catalog was received
	silentSince time.Time // zero while it answers, and before the first attempt
	isCopy      bool      // it runs on a copy of this host's directory
}

// exchange is the outcome of an exchange, once done is closed.
type exchange struct {
	done chan struct{}
	err  error
}

// otherHosts returns the peer addresses of the hosts with which this one keeps in touch.
func (h *Host) otherHosts() []string {
	empty := h.catalog.EmptyHosts()
	all := union(h.catalog.Holders(), empty[:min(len(empty), emptyHostsMax)])
	all = slices.DeleteFunc(all, func(a string) bool { return a == h.address || checkAddress(a, h.dialsTCP) != nil })
	return all[:min(len(all), surveyMax)]
}

// spreadCatalog starts an exchange with every other host after each change, until the host is closed.
func (h *Host) spreadCatalog() {
	for ; h.unsent.wait(h.context, time.Hour); sleep(h.context, spreadInterval) {
		for _, address := range h.otherHosts() {
			h.beginExchange(address)
		}
	}
}

// beginExchange returns an exchange with a host that begins after the call. Concurrent callers share one.
func (h *Host) beginExchange(address string) *exchange {
	h.mu.Lock()
	defer h.mu.Unlock()

	p := h.peers[address]
	if p == nil {
		p = &peer{address: address, wake: newSignal()}
		h.peers[address] = p
		if h.context.Err() == nil {
			h.running.Go(func() { h.keepInTouch(p) })
		}
	}
	if p.next == nil {
		p.next = &exchange{done: make(chan struct{})}
	}
	p.wake.raise()
	return p.next
}

// exchangeWith returns nil once this host and another one each know what the other knew at the call.
func (h *Host) exchangeWith(ctx context.Context, address string) error {
	e := h.beginExchange(address)
	select {
	case <-e.done:
		return e.err
	case <-ctx.Done():
		return fmt.Errorf("no catalog from host %s: %w", address, ctx.Err())
	case <-h.context.Done():
		return server.ErrClosed
	}
}

// connected implements trunk.Config.Connected.
func (h *Host) connected(address string) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if p := h.peers[address]; p != nil {
		p.wake.raise()
	}
}

// keepInTouch exchanges the catalog with a host for as long as that is among otherHosts.
func (h *Host) keepInTouch(p *peer) {
	for wanted := true; wanted && p.wake.wait(h.context, exchangeInterval); {
		h.mu.Lock()
		e := p.next
		p.next = nil
		h.mu.Unlock()

		now, err := h.exchangePages(p)
		known := slices.Contains(h.otherHosts(), p.address)

		h.mu.Lock()
		if err == nil {
			p.contact = now
		} else if p.silentSince.IsZero() {
			p.contact = contact{directory: p.directory, silentSince: time.Now()}
		}
		wanted = known || p.next != nil
		if !wanted {
			delete(h.peers, p.address)
		}
		h.mu.Unlock()

		if e != nil {
			e.err = err
			close(e.done)
		}
	}
}

// exchangePages sends and receives changes until neither side has more.
func (h *Host) exchangePages(p *peer) (contact, error) {
	for {
		page := h.catalog.Since(p.sent, pageBytes)
		ctx, cancel := context.WithTimeout(h.context, surveyTimeout)
		a, err := h.call(ctx, p.address, &request{Kind: requestList, Facts: page.Facts, Since: &p.received})
		cancel()
		if err != nil {
			return contact{}, err
		}
		if a.isLegacy() { // it has listed its replicas instead, and call has observed them
			p.sent = h.catalog.Version()
			p.received = cursor{}
			h.noteHosts(append(a.Hosts, a.Address)...)
			h.forwardRemovals(p.address, a.Groups)
			return contact{}, nil
		}
		h.checkDuplicate(&a)

		// A host that has restarted may have lost anything that it was sent.
		resend := a.Process != p.received.Process && p.sent != 0
		p.received = cursor{a.Process, a.Through}
		p.sent = page.Through
		if resend {
			p.sent = 0
		} else if !page.More && !a.More {
			return contact{directory: a.Directory, isCopy: h.sharesDirectory(&a)}, nil
		}
	}
}

// forwardRemovals tells a v0.3.0 host, which has no catalog, which of its groups were removed or replaced.
func (h *Host) forwardRemovals(address string, groups []description) {
	for _, d := range groups {
		if i, _ := h.catalog.Group(d.Name).Find(d.Cluster); d.Runs && i.Fate != catalog.Live {
			// After an error, the next exchange repeats the request.
			_, _ = h.call(h.context, address, &request{Kind: requestRemove, Group: d.Name, Cluster: d.Cluster})
		}
	}
}

// contacts returns the state of each host with which this one keeps in touch, by peer address.
func (h *Host) contacts() map[string]contact {
	h.mu.RLock()
	defer h.mu.RUnlock()
	all := map[string]contact{}
	for address, p := range h.peers {
		all[address] = p.contact
	}
	return all
}

// downAfter is how long a host must be silent to count as down.
const downAfter = 10 * time.Second

func (c contact) isDown() bool {
	return !c.silentSince.IsZero() && time.Since(c.silentSince) >= downAfter
}

// signal wakes one goroutine. Signals that it has not seen yet count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait waits for the signal for at most limit, and reports whether ctx is still active.
func (s signal) wait(ctx context.Context, limit time.Duration) bool {
	select {
	case <-s:
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
