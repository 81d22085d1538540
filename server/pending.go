package server

import "slices"

// pending holds the requests that the replica has not answered yet. It runs on the loop.
type pending struct {
	waiting []*request // by tag
	free    []uint64   // the tags available for reuse
}

// wait registers a request that the replica will answer, and returns its tag.
func (p *pending) wait(r *request) uint64 {
	if n := len(p.free); n > 0 {
		tag := p.free[n-1]
		p.free = p.free[:n-1]
		p.waiting[tag] = r
		return tag
	}
	p.waiting = append(p.waiting, r)
	return uint64(len(p.waiting) - 1)
}

// take returns the request that the replica has answered, and frees its tag.
func (p *pending) take(tag uint64) *request {
	r := p.waiting[tag]
	p.waiting[tag] = nil
	p.free = append(p.free, tag)
	return r
}

// holdsProposals reports whether a command in the log still waits for its answer.
func (p *pending) holdsProposals() bool {
	return slices.ContainsFunc(p.waiting, func(r *request) bool { return r != nil && r.kind == requestPropose })
}

// abandon fails all requests, when the loop exits.
func (p *pending) abandon() {
	for _, r := range p.waiting {
		switch {
		case r == nil:
		case r.changes():
			r.done(Result{}, ErrUnknown)
		default:
			r.done(Result{}, ErrClosed)
		}
	}
}
