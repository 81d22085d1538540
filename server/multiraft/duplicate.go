package multiraft

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// This file deals with two processes on copies of one directory, where each replica would vote twice. A host that finds
// the other while it starts is refused. One that already runs continues, and reports its groups as contested.

// checkDuplicate refuses this host's start if the answer is from a process on a copy of its directory, and this host is
// either new at its address, or was left behind by a move.
func (h *Host) checkDuplicate(a *answer) {
	if h.sharesDirectory(a) && (h.identity.Address != h.address || a.Moved > h.identity.Moved) {
		h.refuseStart(a)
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
	if a, found := h.answersAt(ctx, h.address); found { // a host need not be able to reach itself
		h.refuseStart(&a)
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
			h.refuseStart(&p.answer)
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

// refuseStart makes Start fail, if that is still exchanging catalogs. Later calls have no effect.
func (h *Host) refuseStart(original *answer) {
	err := refusef("%s and the directory of the host at %s are copies of each other, and only one may run. Start a new "+
		"host on an empty directory, and move replicas to it", h.config.Dir, peerOf(original.Address))
	h.duplicate.CompareAndSwap(nil, &err)
}

// runningCopy returns the address of a process that runs on a copy of this host's directory, or "".
func (h *Host) runningCopy() string {
	contacts := h.contacts()
	for _, address := range slices.Sorted(maps.Keys(contacts)) {
		if contacts[address].isCopy {
			return address
		}
	}
	return ""
}

// answersAt reports whether a process on a copy of this host's directory answers at an address. It dials anew, because
// an earlier attempt may be stuck in a partition that has since healed.
func (h *Host) answersAt(ctx context.Context, address string) (answer, bool) {
	s, hangUp, err := h.mux.OpenOnce(ctx, address, controlStream)
	if err != nil {
		return answer{}, false
	}
	defer hangUp()

	a, err := roundTrip(ctx, s, &request{Kind: requestList, Groups: []string{controlStream}})
	return a, err == nil && h.sharesDirectory(&a)
}

// originalTimeout is how long a replica that has moved waits for an answer from its former address.
const originalTimeout = 500 * time.Millisecond

// originalCheck is the latest result of answersAt for a former address.
type originalCheck struct {
	address string
	began   time.Time
	runs    bool
}

// checkMoved returns an error if a replica must not dial the host at address, because its original still runs at the
// address that the membership has for it. A peer would take the copy for a restart, and refuse the original from then on.
func (h *Host) checkMoved(ctx context.Context, r *run, address string) error {
	former := peerOf(r.seat.Replica.View().Latest.Member(r.id).Address)
	if former == "" || former == h.address {
		return nil
	}
	// The original's silence means nothing while this host is cut off.
	if err := h.exchangeWith(ctx, address); err != nil {
		return err
	}

	asked := time.Now()
	var last originalCheck
	select {
	case last = <-h.original:
		defer func() { h.original <- last }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if last.address != former || last.began.Before(asked) { // otherwise the replicas share the answer
		asking, cancel := context.WithTimeout(h.context, originalTimeout)
		defer cancel()
		last = originalCheck{address: former, began: time.Now()}
		_, last.runs = h.answersAt(asking, former)
	}
	if last.runs {
		return fmt.Errorf("this replica is a copy of the one that runs at %s", former)
	}
	return nil
}
