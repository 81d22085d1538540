package multiraft

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
)

// This file deals with two processes on copies of one directory, where each replica would vote twice. A host that finds
// the other while it starts is refused. One that already runs continues, and reports its groups as contested.

// copyGuard looks for a process on a copy of this host's directory, or of one of its replicas.
type copyGuard struct {
	*environment
	table    *table
	eraser   *eraser
	refusal  atomic.Pointer[error] // see refuseStart
	original chan originalCheck    // holds the latest, unless a check is in progress
}

func newCopyGuard(env *environment, t *table, e *eraser) *copyGuard {
	cg := &copyGuard{environment: env, table: t, eraser: e, original: make(chan originalCheck, 1)}
	cg.original <- originalCheck{}
	return cg
}

// checkDuplicate refuses this host's start if the answer is from a process on a copy of its directory, and this host is
// either new at its address, or was left behind by a move.
func (cg *copyGuard) checkDuplicate(a *exchange.Answer) {
	if cg.sharesDirectory(a) && (cg.identity.Address != cg.address || a.Moved > cg.identity.Moved) {
		cg.refuseStart(a)
	}
}

func (cg *copyGuard) sharesDirectory(a *exchange.Answer) bool {
	return a.Directory == cg.identity.ID && a.Process != cg.process
}

// checkOwnAddress finds the original of a host that was cloned with its settings. No other host would ever dial the
// clone.
func (cg *copyGuard) checkOwnAddress(ctx context.Context) {
	if len(cg.table.names()) == 0 {
		return
	}
	a, err := cg.peers.Identify(ctx, cg.address) // a host need not be able to reach itself
	if err == nil && cg.sharesDirectory(&a) {
		cg.refuseStart(&a)
	}
}

// checkFormerAddress finds the original of a copy that was made under v0.3.0, whose directories have no ID. It asks the
// members of those groups whose records do not list this host's address.
func (cg *copyGuard) checkFormerAddress(ctx context.Context) {
	var names, hosts []string
	for _, g := range cg.table.all() {
		if g.HasReplica() && !addrs.Has(g.Hosts, cg.address) {
			names = append(names, g.name)
			hosts = addrs.Union(hosts, g.Hosts)
		}
	}

	runsOurs := func(d exchange.Description) bool {
		g := cg.table.group(d.Name)
		return d.Runs && g.HasReplica() && d.Cluster == g.Cluster && d.ID == g.ID
	}
	list := func(int) *exchange.Request { return &exchange.Request{Kind: exchange.List, Groups: names} }
	for _, p := range cg.peers.CallAll(ctx, hosts, list) {
		if p.Process != cg.process && slices.ContainsFunc(p.Groups, runsOurs) {
			cg.refuseStart(&p.Answer)
		}
	}
}

// checkOriginal refuses a replica whose directory was copied from another host, if it runs there.
func (cg *copyGuard) checkOriginal(g *group) error {
	known, _ := cg.catalog.Group(g.name).Find(g.Cluster)
	member := known.Committed.Member(g.ID)
	at := cg.catalog.HostOf(&known, member).Address
	if !known.HasJoined(g.ID) { // the only home that is known may be that of the copy
		at = cg.catalog.Whereabouts(addrs.Peer(member.Address))
	}
	if g.Home == cg.identity.ID || at == "" || at == cg.address || cg.eraser.isObsolete(g) {
		return nil
	}

	ctx, cancel := context.WithTimeout(cg.tasks.Context, greetTimeout)
	defer cancel()
	a, _ := cg.peers.Call(ctx, at, &exchange.Request{Kind: exchange.List, Groups: []string{g.name}}) // it may be dead
	for _, d := range a.Groups {
		if d.Runs && d.Cluster == g.Cluster && d.ID == g.ID {
			return records.Refusef("%s is a copy of the replica that runs at %s. Delete it and %s, call Resume, and "+
				"use Move instead", cg.dir.DataPath(g.name), at, cg.dir.RecordPath(g.name))
		}
	}
	return nil
}

// refuseStart makes Start fail, if that is still exchanging catalogs. Later calls have no effect.
func (cg *copyGuard) refuseStart(original *exchange.Answer) {
	err := records.Refusef("%s and the directory of the host at %s are copies of each other, and only one may run. "+
		"Start a new host on an empty directory, and move replicas to it", cg.config.Dir, addrs.Peer(original.Address))
	cg.refusal.CompareAndSwap(nil, &err)
}

// runningCopy returns the address of a process that runs on a copy of this host's directory, or "".
func (cg *copyGuard) runningCopy() string {
	contacts := cg.peers.Contacts()
	for _, address := range slices.Sorted(maps.Keys(contacts)) {
		if c := contacts[address]; c.Directory == cg.identity.ID && c.Process != 0 && c.Process != cg.process {
			return address
		}
	}
	return ""
}

// checkAlone returns an error if a copy of this host runs. Both then have the same groups, so a call that removes a
// group or a member on one side would also remove it on the other.
func (cg *copyGuard) checkAlone() error {
	other := cg.runningCopy()
	if other == "" {
		return nil
	}
	return fmt.Errorf("the directories of %s and %s are copies of each other; stop one of them", cg.address, other)
}

// originalTimeout is how long a replica that has moved waits for an answer from its former address.
const originalTimeout = 500 * time.Millisecond

// originalCheck is whether the original ran at a former address.
type originalCheck struct {
	address string
	began   time.Time
	runs    bool
}

// checkMoved returns an error if a replica must not dial the host at address, because its original still runs at the
// address that the membership has for it. A peer would take the copy for a restart, and refuse the original from then
// on.
func (cg *copyGuard) checkMoved(ctx context.Context, r *run, address string) error {
	former := addrs.Peer(r.seat.Replica.View().Latest.Member(r.id).Address)
	if former == "" || former == cg.address {
		return nil
	}
	// The original's silence means nothing while this host is cut off.
	if err := cg.peers.ExchangeWith(ctx, address); err != nil {
		return err
	}

	asked := time.Now()
	var last originalCheck
	select {
	case last = <-cg.original:
		defer func() { cg.original <- last }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if last.address != former || last.began.Before(asked) { // otherwise the replicas share the answer
		asking, cancel := context.WithTimeout(cg.tasks.Context, originalTimeout)
		defer cancel()
		last = originalCheck{address: former, began: time.Now()}
		a, err := cg.peers.Identify(asking, former)
		last.runs = err == nil && cg.sharesDirectory(&a)
	}
	if last.runs {
		return fmt.Errorf("this replica is a copy of the one that runs at %s", former)
	}
	return nil
}
