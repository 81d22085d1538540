package core

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/internal/progress"
)

// Reading entries back from storage; see stored.go. A leader holds one page of them for each peer that lags behind the
// log in memory, and replicates from it as it would from the log. If a page cannot be read, the peer gets a snapshot
// instead. After a start with State.Evicted, the replica also holds a page for its own state machine.

// Fetch asks the host to read committed entries from storage. The host answers each one with InputFetched.
type Fetch struct {
	// For is the replica that needs the entries: a peer, or this one.
	For ReplicaID
	// The host reads the entries from First on: at least one, at most up to Last, and as many as it wants in memory.
	First, Last Index
}

// Fetched answers a Fetch. The core verifies the entries, and retains the slice as well as their data.
type Fetched struct {
	Fetch
	// PrevDigest is the chain digest of the entry before First.
	PrevDigest uint64
	// Entries is empty if they cannot be read.
	Entries []Entry
}

// page holds fetched entries.
type page struct {
	id      ReplicaID
	pending Index // First of the Fetch in flight; zero: none

	prev       EntryID
	prevDigest uint64
	entries    []Entry // immutable
}

// position returns the term and digest at i. ok is true from the entry before the page to its last one.
func (g *page) position(i Index) (term Term, chain uint64, ok bool) {
	switch {
	case len(g.entries) == 0 || i < g.prev.Index || i > g.prev.Index+Index(len(g.entries)):
		return 0, 0, false
	case i == g.prev.Index:
		return g.prev.Term, g.prevDigest, true
	}
	e := &g.entries[i-g.prev.Index-1]
	return e.Term, e.Digest, true
}

func (g *page) holds(i Index) bool {
	return i > g.prev.Index && i <= g.prev.Index+Index(len(g.entries))
}

// from returns the entries from i on that fit into bytesMax, but at least one. The page must hold i.
func (g *page) from(i Index, bytesMax uint64) (entries []Entry, bytes uint64) {
	entries = g.entries[i-g.prev.Index-1:]
	n := 0
	for n < len(entries) && (n == 0 || bytes+entries[n].Bytes() <= bytesMax) {
		bytes += entries[n].Bytes()
		n++
	}
	return entries[:n:n], bytes
}

// pageOf returns the page of a replica, or nil.
func (r *Raft) pageOf(id ReplicaID) *page {
	for i := range r.pages {
		if r.pages[i].id == id {
			return &r.pages[i]
		}
	}
	return nil
}

// fetch returns the page of a replica if that holds the entry at first. Otherwise it returns nil, and requests the entry
// unless a request is in flight.
func (r *Raft) fetch(id ReplicaID, first Index, out *Ready) *page {
	g := r.pageOf(id)
	if g == nil {
		r.pages = append(r.pages, page{id: id})
		g = &r.pages[len(r.pages)-1]
	}
	if g.holds(first) {
		return g
	}

	if g.pending == 0 {
		g.pending = first
		out.Fetches = append(out.Fetches, Fetch{For: id, First: first, Last: r.log.base.Index})
	}
	return nil
}

// positionBefore returns the term and digest of the entry before p.Next, if they are in memory.
func (r *Raft) positionBefore(p *progress.Progress) (term Term, chain uint64, ok bool) {
	if p.Next > r.log.base.Index {
		return r.log.position(p.Next - 1)
	}
	if g := r.pageOf(p.ID); g != nil {
		return g.position(p.Next - 1)
	}
	return 0, 0, false
}

// handleFetched continues what has waited for the entries.
func (r *Raft) handleFetched(f *Fetched, out *Ready) {
	g := r.pageOf(f.For)
	if g == nil || g.pending == 0 || g.pending != f.First {
		return
	}
	*g = page{id: f.For}

	prevTerm, known := r.stored.term(f.First - 1)
	switch {
	case !known || f.First > r.log.base.Index: // the entries have been given up since
	case r.verifyFetched(f):
		g.prev = EntryID{Term: prevTerm, Index: f.First - 1}
		g.prevDigest, g.entries = f.PrevDigest, f.Entries
	case f.For == r.cfg.ID:
		r.halt(HaltFetch)
	case r.role == RoleLeader:
		// The entry cannot be read. Peers that need it, or an earlier one, get a snapshot instead of another failing fetch.
		r.lead.unsendable = max(r.lead.unsendable, f.First)
	}

	if p := r.peer(f.For); p != nil && p.ID != r.cfg.ID {
		r.sendEntries(p, out)
	}
}

// verifyFetched reports whether f has entries, and they are those of this log.
func (r *Raft) verifyFetched(f *Fetched) bool {
	chain := f.PrevDigest
	for i := range f.Entries {
		e := &f.Entries[i]
		term, ok := r.stored.term(e.Index)
		if !ok || e.Index != f.First+Index(i) || e.Term != term || e.Digest != e.Chain(chain) {
			return false
		}
		chain = e.Digest
	}
	return len(f.Entries) > 0
}

// replay hands evicted entries to the state machine, and reads the next page while it applies the last ones.
func (r *Raft) replay(out *Ready) {
	l := &r.log
	g := r.fetch(r.cfg.ID, l.applyingIndex+1, out)
	if g == nil || l.applyingIndex != l.appliedIndex {
		return
	}

	out.Committed, _ = g.from(l.applyingIndex+1, r.cfg.Limits.ApplyBytes)
	l.applyingIndex += Index(len(out.Committed))
	if l.applyingIndex < l.base.Index {
		r.fetch(r.cfg.ID, l.applyingIndex+1, out)
	}
}

// awaitsReplay reports whether the next entry to apply is being fetched.
func (r *Raft) awaitsReplay() bool {
	g := r.pageOf(r.cfg.ID)
	return g != nil && g.pending != 0 && r.log.applyingIndex < r.log.base.Index
}

// dropPages frees the pages that are of no more use.
func (r *Raft) dropPages() {
	r.pages = slices.DeleteFunc(r.pages, func(g page) bool {
		switch p := r.peer(g.id); {
		case g.pending != 0:
			return false // the page records the fetch in flight, so that no second one is requested
		case g.id == r.cfg.ID:
			return r.log.applyingIndex >= r.log.base.Index // the state machine continues from memory
		case p == nil || p.Lost || r.quiet(p):
			return true // the replica gets no stored entries: it is no peer, its disk was wiped, or it may be down
		default:
			needsSnapshot := p.Next <= r.sendableBase()
			hasAllStored := p.Match >= r.log.base.Index
			return needsSnapshot || hasAllStored
		}
	})
}
