package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// The values of Problem.Kind.
const (
	problemFenced         = "fenced"
	problemContested      = "contested"
	problemFailed         = "failed"
	problemLost           = "lost"
	problemStopped        = "stopped"
	problemStalled        = "stalled"
	problemDiverged       = "diverged"
	problemDiskFull       = "disk_full"
	problemUnreachable    = "unreachable"
	problemNoLeader       = "no_leader"
	problemRefusingWrites = "refusing_writes"
	problemMemberDown     = "member_down"
	problemDegraded       = "degraded"
	problemDrained        = "drained"
	problemRefused        = "refused"
)

// problemKinds has the most serious kind first.
var problemKinds = []string{problemContested, problemFailed, problemLost, problemStopped, problemStalled,
	problemDiverged, problemDiskFull, problemUnreachable, problemNoLeader, problemRefusingWrites, problemMemberDown,
	problemDegraded, problemFenced, problemDrained, problemRefused}

const rebuildAdvice = "rebuild it with Move or Drain from this host to itself"

// rescueAdvice names the remedy that keeps the most writes first.
const rescueAdvice = "Stop the remaining replicas, call server.Rescue on the one with the latest log, and Resume it. Only if " +
	"none remains, call ReplaceGroup, which discards the writes since its backup"

// problem returns the most serious problem of a replica.
func (g *group) problem(ctx context.Context, env *environment) (kind, detail string) {
	if err := g.failure(); err != nil {
		return problemFailed, fmt.Sprintf("%v; remove the cause and call Resume, or %s", err, rebuildAdvice)
	}
	if !g.runs() {
		return problemStopped, "the replica is stopped until Resume, or still starting"
	}

	st, err := g.run.Status(ctx)
	leaderless := g.run.seat.Replica.View().Leader == 0
	missing := st.Missing != (core.EntryID{})
	switch {
	case err != nil:
		return problemStalled, "the replica does not report: " + err.Error()
	case g.run.isRolledBack(st.Lost):
		return problemFailed, fmt.Sprintf("%v; %s", errRolledBack, rebuildAdvice)
	case st.Divergence.Alarm:
		return problemDiverged, fmt.Sprintf("the replicas' states differ at entry %d", st.Divergence.Index)
	case st.Disk.Full:
		return problemDiskFull, "the replica waits for disk space or file descriptors"
	case st.RefusingWrites > 0 && !leaderless:
		return problemRefusingWrites, cmp.Or(st.Unfit, "the log is full, or the disk has stalled")
	case st.Unfit != "":
		return problemStalled, st.Unfit + "; if that cannot be repaired, stop this host and Drain it"
	case leaderless && missing:
		return problemNoLeader, "the replica has lost entries, and may not vote until a leader resends them. If a " +
			"majority reports this, call server.Rescue on an intact replica with that as the only voter, or call " +
			"ReplaceGroup"
	case leaderless:
		return problemNoLeader, "the replica is not in contact with a leader; start a majority of the group's hosts, " +
			"or, if they are lost permanently, " + rescueAdvice
	case missing:
		return problemDegraded, "the replica has lost entries, and counts towards no commit until the leader has " +
			"resent them"
	case st.Role == core.RoleLeader:
		return g.memberProblem(&st, env)
	}
	return "", ""
}

// memberProblem returns what a leader finds wrong with the other members.
func (g *group) memberProblem(st *server.Status, env *environment) (kind, detail string) {
	for _, k := range st.Links {
		if k.State != server.LinkConnected {
			return problemMemberDown, fmt.Sprintf("replica %d at %s: %s; if it does not return, Move it or Drain its "+
				"host", k.Peer, env.whereIs(g.run, k), cmp.Or(k.Refused, "connecting"))
		}
	}

	overdue := g.run.overdue(st.Term)
	for _, f := range st.Followers {
		if st.Configuration.Votes(f.Replica) && f.Match < overdue {
			return problemDegraded, fmt.Sprintf("replica %d at %s has stored %d of %d committed entries, and is "+
				"seconds behind. Check that host's Status and disk; if it does not catch up, Drain it", f.Replica,
				addrs.Peer(st.Configuration.Member(f.Replica).Address), f.Match, st.Commit)
		}
	}

	if len(g.Grow) > 0 {
		return problemDegraded, fmt.Sprintf("the restore is still adding voters on %q; check their Status", g.Grow)
	}
	return "", ""
}

// whereIs returns the address of a link's peer. If the peer's host has moved, it gives the present address first. Move and Drain
// need that one, because another host may have taken the address in the membership.
func (env *environment) whereIs(r *run, k server.LinkStatus) string {
	host := env.catalog.HostOf(env.incarnationOf(r), core.Member{ID: k.Peer, Address: k.Address})
	if host.Address == k.Address {
		return k.Address
	}
	return fmt.Sprintf("%s (the membership has %s)", host.Address, k.Address)
}

// otherProblems returns the problems that no replica can report.
func (h *Host) otherProblems() (all []Problem) {
	add := func(name, kind, format string, args ...any) {
		all = append(all, Problem{name, kind, fmt.Sprintf(format, args...)})
	}

	for _, item := range h.eraser.alarms() {
		add(item.Group, problemFenced, "group %d was removed, replaced or rescued while a majority of its voters may "+
			"have been serving, so %s may hold later writes. Save what you need and delete that directory, or repeat a "+
			"removal that has failed", item.Cluster, h.eraser.trash.Path(item))
	}
	drained := h.catalog.Directory(h.identity.ID).Drain == catalog.Drained
	for _, g := range h.table.all() {
		// A replica without a Home may have come later, to a build that does not record the end of a drain.
		if drained && g.HasReplica() && g.Home == h.identity.ID && !h.eraser.isObsolete(&g) {
			add(g.name, problemDrained, "the drain of this host did not know of the replica; keep the disk, and drain "+
				"the host again")
		}
		if item, pending := g.pendingItem(); pending && g.ID != 0 && time.Since(item.At) >= closeMax {
			add(g.name, problemStalled, "%v", cmp.Or(g.err, errStuck))
		}
		if g.Displaced != nil && g.err != nil {
			add(g.name, problemFailed, "a restore has failed, and cannot be undone yet: %v", g.err)
		}
		if g.refused != nil {
			add(g.name, problemRefused, "%v", g.refused)
		}
	}

	contacts := h.peers.Contacts()
	for _, i := range h.catalog.Claims() {
		name, hosts := i.Name, h.catalog.AddressesOf(&i.Incarnation)
		switch {
		case h.table.lacksReplica(name, &i.Incarnation) && i.Elected:
			add(name, problemLost, "this host is a voter, and has no replica; %s. Without a quorum, %s",
				rebuildAdvice, rescueAdvice)
		case h.table.group(name).run == nil && len(hosts) > 0 &&
			!slices.ContainsFunc(hosts, func(host string) bool { return !contacts[host].IsDown() }):
			add(name, problemUnreachable, "none of its hosts %q answers; start them, or call ReplaceGroup", hosts)
		}
	}
	return append(all, h.reconciler.contested()...)
}

var errRolledBack = cause.RolledBack.Mark(
	errors.New("the replica has lost data that it had acknowledged, as after a rollback of its disk"))

// isRolledBack reports whether a peer has proved that the replica runs on an old copy of its files. The leader notices
// missing entries, and any peer a missing start, after which it refuses all connections. lost is
// core.Status.Lost.
func (r *run) isRolledBack(lost bool) bool { return lost || r.seat.Outdated.Load() }

// sample is a replica's commit index at one examination.
type sample struct {
	term   core.Term
	commit core.Index
}

// examine samples the commit index. It fails a replica that has lost data, which would otherwise never catch up. It
// reads only the view, because a call of Status would wake each idle replica.
func (r *run) examine(v *serverenv.View) {
	if r.isRolledBack(v.Lost) {
		r.abort(errRolledBack)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples = [2]sample{r.samples[1], {v.Term, v.Commit}}
}

// overdue returns an index that was committed at least examineRounds ago, in the given term, or zero.
func (r *run) overdue(term core.Term) core.Index {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.samples[0].term != term {
		return 0
	}
	return r.samples[0].commit
}

// probe returns an error unless a running replica proves to be sound. One that has lost data has failed afterwards.
func (r *run) probe(ctx context.Context) error {
	reading, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	read := r.Barrier(reading)

	st, err := r.Status(ctx)
	switch {
	case r.isRolledBack(st.Lost):
		r.abort(errRolledBack)
		return nil
	case err != nil || read != nil:
		return fmt.Errorf("it has not caught up: %w", cmp.Or(err, read))
	case st.Unfit != "":
		return errors.New(st.Unfit)
	}
	return nil
}
