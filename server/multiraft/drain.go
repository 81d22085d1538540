package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
)

// drainingMax is the number of groups that Drain moves at once.
const drainingMax = 16

// Drain moves all replicas away from a host, which may be dead, as [Host.Move] does. Each goes to the one of the hosts
// to that has the fewest replicas and none of its group. So one target replaces a host, and from itself as the only
// target rebuilds the replicas that it has lost. Without targets, Drain uses all hosts that have a replica and were not
// drained.
//
// Drain returns nil only if no group has a member on the host, as far as the hosts that answer know, and the host, if
// it answers, holds no replica. A wiped or new host knows nothing, so repeat a call that was made during a partition.
// A group that cannot move does not hold up the others, and the error names it. During the call, the host refuses new
// replicas with [ErrInvalid]. Afterwards it receives one only from a call that names it. A host that drains itself
// waits until another host answers, and returns ErrInvalid if it knows none. Its targets count only if a group is known.
//
// If no host answers at from, the error is [ErrInvalid] if no host is known to have had that address, or if the host has
// taken replicas to a new one. Drain then also waits for any group with a majority on silent hosts, which may have
// moved there.
func (h *Host) Drain(ctx context.Context, from string, to ...string) error {
	if err := h.checkAddresses(append([]string{from}, to...)...); err != nil {
		return err
	}
	d := &drain{host: h, from: addrs.Peer(from), to: to, finished: map[string]error{}, excluded: map[string]bool{}}
	d.rebuilds = len(to) == 1 && addrs.Peer(to[0]) == d.from

	if !d.rebuilds {
		d.excluded[d.from] = true
		_, release, _ := h.peers.Hold(ctx, exchange.Reservation{}, []string{d.from}) // it may be dead
		defer release()
	}
	return h.tasks.Retry(ctx, d.pass)
}

// drain is a call of Drain.
type drain struct {
	host     *Host
	from     string
	to       []string
	rebuilds bool
	marked   bool             // the catalog has the host as drained
	finished map[string]error // by group: nil for a replica that was rebuilt, or a permanent error
	excluded map[string]bool  // the hosts that were being drained at some time during the call
}

// pass advances the move of each group once. It returns nil only if it has found nothing left to move.
func (d *drain) pass(ctx context.Context) error {
	h := d.host
	replies := h.peers.Survey(ctx, nil, append([]string{d.from}, d.to...))
	source := exchange.ReplyOf(replies, d.from)
	if source.Err == nil && addrs.Peer(source.Address) != d.from { // no group lists it under this name
		return errAlias(d.from, source.Address)
	}
	found := h.placements(replies)
	d.mark(source, found)
	if len(found) == 0 && source.Err != nil {
		return fmt.Errorf("%s does not answer, and no other host knows any group; call Drain on a host that does",
			d.from)
	}

	errs := d.unreachable(ctx, found)
	maps.Copy(errs, d.advance(ctx, found, replies))
	for name, err := range errs {
		switch {
		case errors.Is(err, exchange.ErrDraining), errors.Is(err, ErrRemoved): // the next pass sees that
		case exchange.IsPermanent(err), err == nil && d.rebuilds:
			d.finished[name] = err
		}
	}
	maps.Copy(errs, d.finished)
	if len(errs) > len(d.finished) {
		return fmt.Errorf("still draining: %v", cmp.Or(summarize(errs), errors.New("the last groups have just moved")))
	}
	return cmp.Or(ctx.Err(), summarize(errs), d.checkEmpty(source, replies), d.checkForks(replies))
}

// mark notes in the catalog that the host is drained, once there is a sign of it. A mistyped address must stay unknown.
func (d *drain) mark(source exchange.Reply, found map[string]*placement) {
	if d.marked || d.rebuilds {
		return
	}
	listed := slices.ContainsFunc(slices.Collect(maps.Values(found)), func(p *placement) bool {
		return addrs.Has(p.hosts, d.from)
	})
	if source.Err == nil || listed || d.host.catalog.Knows(d.from) {
		d.host.catalog.UpdateHost(d.from, func(host *catalog.Host) { host.Drained = true })
		d.marked = true
	}
}

// unreachable returns an error for each group that the catalog places on the host, and that a survey has not found.
func (d *drain) unreachable(ctx context.Context, found map[string]*placement) map[string]error {
	errs := map[string]error{}
	for _, i := range d.host.catalog.Existing() {
		p := newPlacement(&i.Incarnation)
		switch {
		case d.addressIn(p) == "":
		case found[i.Name] == nil:
			errs[i.Name] = fmt.Errorf("none of its hosts %q answers with a replica; start them, or restore or remove "+
				"the group", p.hosts)
		case found[i.Name].cluster != i.Cluster:
			errs[i.Name] = errors.New("its name is contested; call Remove on a host of the group to give up")
		}
	}
	if len(errs) > 0 { // a v0.3.0 host mentions a removal only if it is asked for the name
		d.host.peers.Survey(ctx, slices.Sorted(maps.Keys(errs)), nil)
	}
	return errs
}

// advance takes a step in the move of each group that has a member on the host, and returns the results.
func (d *drain) advance(ctx context.Context, found map[string]*placement, replies []exchange.Reply) map[string]error {
	load, silent := d.targets(replies)
	var names []string
	sources := map[string]string{}
	targets := map[string]string{}
	errs := map[string]error{}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		p := found[name]
		from := d.addressIn(p)
		_, over := d.finished[name]
		switch {
		case over:
		case from != "":
			sources[name] = from
			targets[name], errs[name] = d.chooseTarget(name, p, from, load, silent)
			if errs[name] == nil {
				names = append(names, name)
			}
		case addrs.Has(p.awaited, d.from) && !d.rebuilds:
			errs[name] = errors.New("its restore has yet to add a voter on the host")
		case !p.membersKnown && exchange.ReplyOf(replies, d.from).Err != nil:
			errs[name] = fmt.Errorf("its members are unknown, because none of its replicas on %q runs; Resume one",
				p.holders)
		}
	}

	var mu sync.Mutex
	tasks.Each(names, drainingMax, func(name string) {
		err := d.host.askToMove(ctx, name, found[name], sources[name], targets[name])
		mu.Lock()
		defer mu.Unlock()
		errs[name] = err
	})
	return errs
}

// addressIn returns the address under which a group lists the host, or "". That is an earlier one if the host has
// changed its address, and its replica has not run since.
func (d *drain) addressIn(p *placement) string {
	if addrs.Has(p.hosts, d.from) {
		return d.from
	}
	for _, m := range p.committed.Members {
		if !d.rebuilds && !p.located[m.ID] && !p.committed.Promotes(m.ID) && d.host.catalog.MovedTo(m.Address, d.from) {
			return addrs.Peer(m.Address)
		}
	}
	return ""
}

// targets returns the load of each possible target that has answered a survey, and the hosts that have not.
func (d *drain) targets(replies []exchange.Reply) (load map[string]int, silent []string) {
	load = map[string]int{}
	for _, r := range replies {
		if r.Draining {
			d.excluded[r.Host] = true
		}
		drained := d.host.catalog.Host(r.Host).Drained
		switch {
		case r.Err != nil:
			silent = append(silent, r.Host)
		case d.excluded[r.Host]:
		case len(d.to) == 0 && addrs.Peer(r.Address) != r.Host: // a former address, which still leads to the host
		case drained && addrs.Has(d.to, r.Host): // only if no other target will do
			load[r.Host] = len(r.Groups) + GroupsMax
		case !drained && (addrs.Has(d.to, r.Host) || (len(d.to) == 0 && len(r.Groups) > 0)):
			load[r.Host] = len(r.Groups)
		}
	}
	return load, silent
}

// chooseTarget returns where a group's member at the address from moves, and adds it to that host's load.
func (d *drain) chooseTarget(name string, p *placement, from string, load map[string]int,
	silent []string) (string, error) {
	c := &p.committed
	if !d.rebuilds && c.IsJoint() {
		return "", errors.New("its membership is changing, which needs a majority of both the old and the new voters")
	}

	own := isPlanned(c, addrs.MembersAt(c, from)...)
	replaced := own && slices.ContainsFunc(addrs.MembersAt(c, from), c.Votes)
	best := ""
	for _, host := range slices.Sorted(maps.Keys(load)) {
		if d.rebuilds || (replaced && slices.ContainsFunc(addrs.MembersAt(c, host), c.Promotes)) {
			// An earlier pass has chosen it.
			return host, nil
		}
		if !addrs.Has(p.hosts, host) && (best == "" || load[host] < load[best]) {
			best = host
		}
	}
	if best != "" {
		load[best]++
		return best, nil
	}

	missed := slices.DeleteFunc(slices.Clone(silent), func(host string) bool {
		return (len(d.to) > 0 && !addrs.Has(d.to, host)) ||
			(!d.rebuilds && (host == d.from || (addrs.Has(p.hosts, host) && !own)))
	})
	switch {
	case len(missed) > 0:
		return "", fmt.Errorf("no answer from its possible targets %v", missed)
	case len(c.Planned) > 0 && !own:
		return "", errOtherMove(name, c)
	}
	return "", fmt.Errorf("%w: every target already has a replica of group %q, or was drained; start another host, "+
		"and give it as a target", ErrInvalid, name)
}

// checkEmpty returns nil if a survey that has found nothing to move can be trusted.
func (d *drain) checkEmpty(source exchange.Reply, replies []exchange.Reply) error {
	if err := exchange.CheckSettled([]string{d.from}, replies); err != nil && source.Err == nil {
		return err
	}

	switch {
	case source.Err != nil:
		return cmp.Or(d.checkOthers(replies), d.checkAddress(replies), d.checkQuorums(replies))
	case len(exchange.Answered(replies)) == 1:
		return d.errAlone()
	case !d.hasWitness(replies):
		return fmt.Errorf("%w: %s and its targets know no group, so they cannot tell which groups have a member on "+
			"it; call Placement with another host first", ErrInvalid, d.from)
	case d.rebuilds:
		return d.checkOthers(replies)
	case len(source.Groups) > 0:
		return fmt.Errorf("%s still holds a replica of group %q; its Status tells why", d.from, source.Groups[0].Name)
	case source.Expects:
		return fmt.Errorf("%s has agreed to take a replica just before the drain", d.from)
	}
	return nil
}

// errAlone is the error of a host that drains itself, and has reached no other. It may have lost its disk, and with it
// all knowledge of the groups that list it.
func (d *drain) errAlone() error {
	h := d.host
	others := slices.DeleteFunc(h.peers.Others(), func(host string) bool { return h.catalog.Host(host).Drained })
	if len(others) == 0 {
		return fmt.Errorf("%w: %s knows no other host, so it cannot tell which groups have a member on it; call "+
			"Placement with another host first", ErrInvalid, d.from)
	}
	return fmt.Errorf("cannot tell which groups have a member on %s, because none of the hosts %q answers",
		d.from, others)
}

// hasWitness reports whether a survey has reached the cluster. A wiped host and its new targets may know only each
// other.
func (d *drain) hasWitness(replies []exchange.Reply) bool {
	isOther := func(host string) bool { return host != d.from && !addrs.Has(d.to, host) }
	return d.host.catalog.HasGroups() || slices.ContainsFunc(exchange.Answered(replies), isOther)
}

// checkForks returns an error if the catalog's membership of a group may be that of another history with the same
// cluster ID, and so does not prove that the group has left the host.
func (d *drain) checkForks(replies []exchange.Reply) error {
	for _, i := range d.host.catalog.Existing() {
		if i.Refounded {
			return fmt.Errorf("cannot tell whether group %q has a member on %s, because it is contested; Replace it",
				i.Name, d.from)
		}
	}
	if d.rebuilds {
		return nil
	}

	for _, r := range replies {
		for _, g := range r.Groups {
			if g.Runs && g.Leader == g.ID && addrs.Has(addrs.Of(&g.Committed), d.from) {
				return fmt.Errorf("the leader of group %q still lists %s; if copies of its hosts have run, Replace "+
					"the group", g.Name, d.from)
			}
		}
	}
	return nil
}

// checkOthers returns an error unless most other hosts have answered. Silent ones may share groups with the host that
// the rest have not heard of.
func (d *drain) checkOthers(replies []exchange.Reply) error {
	others := slices.DeleteFunc(d.host.catalog.ExistingHolders(), func(host string) bool { return host == d.from })
	return exchange.CheckAnswered(addrs.Union(others, exchange.Answered(replies)), replies)
}

// checkAddress returns an error if a silent address has no members only because it is not the host's.
func (d *drain) checkAddress(replies []exchange.Reply) error {
	h := d.host
	if !h.catalog.Knows(d.from) {
		return fmt.Errorf("%w: %s does not answer, and no host is known to have had that address; check its spelling",
			ErrInvalid, d.from)
	}

	now := h.catalog.Whereabouts(d.from)
	if now != d.from && (len(exchange.ReplyOf(replies, now).Groups) > 0 ||
		slices.Contains(h.catalog.ExistingHolders(), now)) {
		return fmt.Errorf("%w: the host at %s has moved to %s, and has replicas; give that address",
			ErrInvalid, d.from, now)
	}
	return nil
}

// checkQuorums returns an error if silent hosts may have changed a group's membership unnoticed.
func (d *drain) checkQuorums(replies []exchange.Reply) error {
	for _, i := range d.host.catalog.Existing() {
		c := i.Committed
		var silent []string
		for _, id := range c.Voters {
			if p := exchange.ReplyOf(replies, c.Member(id).Address); p.Err != nil {
				silent = append(silent, p.Host)
			}
		}
		if 2*len(silent) > len(c.Voters) {
			return fmt.Errorf("cannot tell whether group %q has moved to %s, because its voters on %q do not answer; "+
				"start them, or restore or remove the group", i.Name, d.from, silent)
		}
	}
	return nil
}

// summarize names the groups that have an error, and wraps the first one's.
func summarize(errs map[string]error) error {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(errs)), func(name string) bool { return errs[name] == nil })
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("these groups have not moved: %.1000s; the first one: %w",
		strings.Join(names, ", "), errs[names[0]])
}
