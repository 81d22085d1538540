package multiraft

import (
	"context"
	"slices"
)

// This file keeps two processes from running on copies of one directory, where each replica would vote twice.

// checkDuplicate stops this host's replicas if the answer is from a process on a copy of its directory. A host that is still
// starting at a new address yields, and otherwise the one that was left behind by a move.
func (h *Host) checkDuplicate(a *answer) {
	if !h.sharesDirectory(a) {
		return
	}
	arriving := h.identity.Address != h.address && h.moved.Load() == h.identity.Moved
	if arriving || a.Moved > h.moved.Load() {
		h.yieldTo(a)
	}
}

func (h *Host) sharesDirectory(a *answer) bool {
	return a.Directory == h.identity.ID && a.Process != h.process
}

// checkOwnAddress finds the original of a host that was cloned with its settings. No other host would ever dial the clone.
func (h *Host) checkOwnAddress(ctx context.Context) {
	if len(h.Groups()) == 0 {
		return
	}
	s, hangUp, err := h.mux.OpenOnce(ctx, h.address, controlStream)
	if err != nil { // a host need not be able to reach itself
		return
	}
	defer hangUp()

	a, err := roundTrip(ctx, s, &request{Kind: requestList, Groups: []string{controlStream}})
	if err == nil && h.sharesDirectory(&a) {
		h.yieldTo(&a)
	}
}

// checkFormerAddress finds the original of a copy that was made under v0.3.0, whose directories have no ID. It asks the
// members of those groups whose records do not list this host's address.
func (h *Host) checkFormerAddress(ctx context.Context) {
	var names, hosts []string
	for _, g := range h.all() {
		if g.hasReplica() && !hasHost(g.Hosts, h.address) {
			names = append(names, g.name)
			hosts = union(hosts, g.Hosts)
		}
	}

	runsOurs := func(d description) bool {
		g := h.group(d.Name)
		return d.Runs && g.hasReplica() && d.Cluster == g.Cluster && d.ID == g.ID
	}
	for _, p := range h.callAll(ctx, hosts, func(int) *request { return &request{Kind: requestList, Groups: names} }) {
		if p.Process != h.process && slices.ContainsFunc(p.Groups, runsOurs) {
			h.yieldTo(&p.answer)
		}
	}
}

// checkOriginal refuses a replica whose directory was copied from another host, if it runs there.
func (h *Host) checkOriginal(g *group) error {
	known, _ := h.catalog.Group(g.name).Find(g.Cluster)
	at := peerOf(known.Committed.Member(g.ID).Address)
	if at == "" || at == h.address || h.whereabouts(at) == h.address || h.isObsolete(g) {
		return nil
	}

	ctx, cancel := context.WithTimeout(h.context, greetTimeout)
	defer cancel()
	a, _ := h.call(ctx, at, &request{Kind: requestList, Groups: []string{g.name}}) // it may be dead
	for _, d := range a.Groups {
		if d.Runs && d.Cluster == g.Cluster && d.ID == g.ID {
			return refusef("%s is a copy of the replica that runs at %s. Delete it and %s, call Resume, and use Move instead",
				h.dataDir(g.name), at, h.recordFile(g.name))
		}
	}
	return nil
}

// yieldTo fails all replicas of this host, and keeps others from starting.
func (h *Host) yieldTo(original *answer) {
	err := refusef("%s and the directory of the host at %s are copies of each other, and only one may run. Start a new "+
		"host on an empty directory, and move replicas to it", h.config.Dir, peerOf(original.Address))
	h.duplicate.CompareAndSwap(nil, &err)
	for _, g := range h.all() {
		if g.runs() {
			g.run.abort(err)
		}
	}
}
