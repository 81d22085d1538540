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
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Move moves a group's replica from one host to another, and returns when the old one has left the membership. It works on
// any host. The group keeps serving: a new replica, with a new ID, catches up and then replaces the old one. The group needs a
// quorum, but from may be dead; if it returns, it deletes its replica. Move finds the group as [Host.Placement] does.
//
// If from and to are the same, Move rebuilds a replica that has failed or whose data is lost, and leaves any other alone.
// If to is a member and from is not, the move counts as complete.
//
// A move continues when its caller gives up. Repeat the call to wait for it, give another target to redirect it, or swap from
// and to to cancel it.
func (h *Host) Move(ctx context.Context, name, from, to string) error {
	if err := errors.Join(checkName(name), h.checkAddresses(from, to)); err != nil {
		return err
	}
	var p *placement
	return h.retry(ctx, func(ctx context.Context) error {
		if p == nil || len(p.runners) == 0 {
			replies := h.survey(ctx, []string{name}, []string{from, to})
			if p = placements(replies)[name]; p == nil {
				return whyNotFound(name, replies)
			}
		}
		return h.requestMove(ctx, name, p, from, to)
	})
}

func whyNotFound(name string, replies []reply) (err error) {
	for _, r := range replies {
		if slices.ContainsFunc(r.Groups, func(d description) bool { return d.State == stateRemoved }) {
			return fmt.Errorf("%w: %q", ErrRemoved, name)
		}
		err = errors.Join(err, r.err)
	}
	if err == nil && len(replies) > 0 {
		return fmt.Errorf("%w: no host has a group %q", ErrInvalid, name)
	}
	return errors.Join(fmt.Errorf("no host that answers has a group %q", name), err)
}

// requestMove has the first of p.runners advance a move, and drops it from them.
func (h *Host) requestMove(ctx context.Context, name string, p *placement, from, to string) error {
	if len(p.runners) == 0 {
		return fmt.Errorf("group %q has no leader", name)
	}
	runner := p.runners[0]
	p.runners = p.runners[1:]
	_, err := h.call(ctx, runner, &request{Kind: requestMove, Group: name, Cluster: p.cluster, From: from, To: to})
	return err
}

// errMoving means that a move is in progress.
var errMoving = errors.New("the new replica is still catching up")

// advanceMove takes the steps of a move for a few seconds, and returns nil if it is complete.
func (h *Host) advanceMove(ctx context.Context, r *request) error {
	if err := h.checkAddresses(r.From, r.To); err != nil {
		return err
	}
	for end, first := time.Now().Add(requestTimeout/2), true; ; first = false {
		g := h.group(r.Group)
		if !g.runs() || g.Cluster != r.Cluster {
			return fmt.Errorf("%s no longer runs group %q", peerOf(h.config.Address), r.Group)
		}
		err := h.stepMove(ctx, g.run, r.From, r.To, first)
		if err != errMoving || time.Now().After(end) || !sleep(ctx, retryInterval) {
			return err
		}
	}
}

// stepMove derives the next step of a move from the membership alone, which is why any replica can continue it. Only the
// first step of a request changes the membership: by a later one, the caller may have given up and canceled the move.
func (h *Host) stepMove(ctx context.Context, r *run, from, to string, first bool) error {
	if err := r.Barrier(ctx); err != nil {
		return fmt.Errorf("group %q: %w", r.name, err)
	}
	v := r.seat.Replica.View()
	c := v.Latest
	if c.EntryID != v.Committed.EntryID || c.IsJoint() {
		return errMoving
	}
	sources, targets, rebuilds := membersAt(c, from), membersAt(c, to), peerOf(from) == peerOf(to)
	planned := func(id core.ReplicaID) bool {
		return slices.ContainsFunc(c.Planned, func(p confchange.Planned) bool { return p.ID == id })
	}
	change := func(operations ...core.Operation) error {
		if !first {
			return fmt.Errorf("the membership of group %q has changed meanwhile", r.name)
		}
		return r.change(ctx, c, operations...)
	}
	switch {
	case len(sources) == 0 && len(targets) == 0:
		return fmt.Errorf("%w: group %q has no replica on %s", ErrInvalid, r.name, from)
	case len(sources) == 0 && !c.Promotes(targets[len(targets)-1]):
		// It would also find out by itself, but later.
		tell, cancel := context.WithTimeout(ctx, surveyTimeout)
		defer cancel()
		_, _ = h.call(tell, from, &request{Kind: requestRetire, Group: r.name, Cluster: r.Cluster(), Committed: *c})
		return nil
	case !rebuilds && len(targets) > 0 && len(sources) == 1 && c.Promotes(sources[0]) && planned(targets[0]):
		return change(core.Operation{Kind: confchange.Remove, ID: sources[0]}) // it undoes a move
	}
	a, err := h.call(ctx, to, &request{Kind: requestCheck, Group: r.name, Cluster: r.Cluster()})
	if err != nil {
		return err
	} else if peerOf(a.Address) != peerOf(to) {
		return errAlias(to, a.Address)
	}
	if len(targets) > 0 {
		target := targets[len(targets)-1]
		present := slices.ContainsFunc(a.Groups, func(d description) bool { return d.ID == target && d.hasReplica() && !d.Failed })
		switch {
		case !rebuilds && !c.Promotes(target):
			return fmt.Errorf("%w: %s already has a replica of group %q", ErrInvalid, to, r.name)
		case present && c.Promotes(target):
			return errMoving
		case present:
			return nil
		case !r.seat.Replica.HasMet(target):
			return cmp.Or(h.invite(ctx, r, to), errMoving)
		}
		// The replica there is lost, possibly in the middle of this move.
		sources = slices.Compact(slices.Sorted(slices.Values(slices.Concat(sources, targets))))
	}
	if len(c.Planned) > 0 && !slices.ContainsFunc(sources, planned) {
		return fmt.Errorf("group %q waits for another move", r.name)
	}
	added := core.Operation{Kind: confchange.AddLearner, ID: c.HighestID() + 1, Address: a.Address, Priority: c.Member(sources[0]).Priority}
	var operations []core.Operation
	c.Each(func(id core.ReplicaID) {
		if slices.Contains(sources, id) || c.Promotes(id) && slices.ContainsFunc(sources, func(s core.ReplicaID) bool { return c.Votes(s) }) {
			operations = append(operations, core.Operation{Kind: confchange.Remove, ID: id})
			if c.Votes(id) || c.Promotes(id) {
				added.Kind = confchange.AddVoter
			}
		}
	})
	return change(append(operations, added)...)
}

func errAlias(given, actual string) error {
	return fmt.Errorf("%w: the host at %s has the address %q; give that", ErrInvalid, given, actual)
}

// change changes the membership, provided that it is still c. It returns errMoving after a success.
func (r *run) change(ctx context.Context, c *core.Configuration, operations ...core.Operation) error {
	switch _, err := r.SubmitChange(ctx, core.Change{Operations: operations, If: c.EntryID, IfSet: true}); {
	case errors.Is(err, server.ErrAddress):
		return fmt.Errorf("%w: group %q: %w", ErrInvalid, r.name, err)
	case err != nil:
		return fmt.Errorf("group %q: %w", r.name, err)
	}
	return errMoving
}

// drainingMax is the number of groups that Drain moves at once.
const drainingMax = 16

// Drain moves all replicas away from a host, which may be dead, as [Host.Move] does. Each goes to the one of the hosts to that
// has the fewest replicas and none of its group. So one target replaces a host, and from itself as the only target rebuilds
// the replicas that it has lost. Without targets, Drain uses all hosts that have a replica.
//
// Drain finds the groups as [Host.Placement] does. One that cannot move does not hold up the others, and the error names it.
func (h *Host) Drain(ctx context.Context, from string, to ...string) error {
	if err := h.checkAddresses(append([]string{from}, to...)...); err != nil {
		return err
	}
	d := &drain{host: h, from: peerOf(from), to: to, rebuilds: len(to) == 1 && peerOf(to[0]) == peerOf(from), finished: map[string]error{}}
	return h.retry(ctx, d.pass)
}

// drain is a call of Drain.
type drain struct {
	host     *Host
	from     string
	to       []string
	rebuilds bool
	finished map[string]error // by group: nil for a replica that was rebuilt, or a permanent error
}

// pass advances the move of each group once. It returns nil only if it has found nothing left to move.
func (d *drain) pass(ctx context.Context) error {
	replies := d.host.survey(ctx, nil, append([]string{d.from}, d.to...))
	found := placements(replies)
	load := map[string]int{} // the number of replicas of each target that answers
	var silent []string
	for _, r := range replies {
		if r.host == d.from && r.err == nil && peerOf(r.Address) != d.from { // no group lists it under this name
			return errAlias(d.from, r.Address)
		}
		wanted := len(d.to) == 0 && len(r.Groups) > 0 || hasHost(d.to, r.host)
		if r.err != nil {
			silent = append(silent, r.host)
		} else if wanted && (r.host != d.from || d.rebuilds) {
			load[r.host] = len(r.Groups)
		}
	}
	if len(found) == 0 && hasHost(silent, d.from) {
		return fmt.Errorf("%s does not answer, and no other host knows any group; call Drain on a host that does", d.from)
	}
	var names []string
	targets, errs := map[string]string{}, map[string]error{}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if _, over := d.finished[name]; over || !hasHost(found[name].hosts, d.from) {
			continue
		}
		if targets[name], errs[name] = d.chooseTarget(name, found[name], load, silent); errs[name] == nil {
			names = append(names, name)
		}
	}
	var mu sync.Mutex
	each(names, drainingMax, func(name string) {
		err := d.host.requestMove(ctx, name, found[name], d.from, targets[name])
		mu.Lock()
		defer mu.Unlock()
		if errs[name] = err; err == nil && d.rebuilds {
			d.finished[name] = nil
		}
	})
	for name, err := range errs {
		if codeOf(err) != "" {
			d.finished[name] = err
		}
	}
	if maps.Copy(errs, d.finished); len(errs) == len(d.finished) {
		return cmp.Or(ctx.Err(), summarize(errs))
	}
	return fmt.Errorf("still draining: %v", cmp.Or(summarize(errs), errors.New("the last groups have just moved")))
}

func hasHost(hosts []string, host string) bool {
	return slices.ContainsFunc(hosts, func(other string) bool { return peerOf(other) == peerOf(host) })
}

// chooseTarget returns where a group moves, and adds it to that host's load.
func (d *drain) chooseTarget(name string, p *placement, load map[string]int, silent []string) (best string, _ error) {
	c := &p.committed
	own := slices.ContainsFunc(c.Planned, func(op confchange.Planned) bool { return slices.Contains(membersAt(c, d.from), op.ID) })
	if !d.rebuilds && (c.IsJoint() || len(c.Planned) > 0 && !own) {
		return "", errors.New("its membership is changing")
	}
	for _, host := range slices.Sorted(maps.Keys(load)) {
		if d.rebuilds || slices.ContainsFunc(membersAt(c, host), c.Promotes) { // an earlier pass has chosen it
			return host, nil
		} else if !hasHost(p.hosts, host) && (best == "" || load[host] < load[best]) {
			best = host
		}
	}
	if best != "" {
		load[best]++
		return best, nil
	}
	missed := slices.DeleteFunc(slices.Clone(silent), func(host string) bool {
		return len(d.to) > 0 && !hasHost(d.to, host) || !d.rebuilds && (host == d.from || hasHost(p.hosts, host) && !own)
	})
	if len(missed) > 0 {
		return "", fmt.Errorf("no answer from its possible targets %v", missed)
	}
	return "", fmt.Errorf("%w: every target already has a replica of group %q; start another host, and give it as a target",
		ErrInvalid, name)
}

// summarize names the groups that have an error, and wraps the first one's.
func summarize(errs map[string]error) error {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(errs)), func(name string) bool { return errs[name] == nil })
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("these groups have not moved: %.1000s; the first one: %w", strings.Join(names, ", "), errs[names[0]])
}
