package sim

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
	"github.com/seaworthy-raft/seaworthy/sim/internal/trial"
)

// A replica that never recovers from a fault is still correct, but stays slower or larger. And a drill is retried, or
// left out, whenever a permanent fault could explain its failure. So a run ends in calm: the permanent faults end
// too, everything that adapts to faults must return to normal, and one procedure must then succeed at the first attempt.
//
// Clients take no part in the calm, except in a drill at its end. Its writes are updates of the leader's address, which
// need nothing of the workload.

// calmTickParts makes every message, sync and task take at most this fraction of a tick. A whole leadership transfer
// then takes less than a tick, and the shortest election timeout has three.
const calmTickParts = 8

// runCalm is the last part of a run before the final checks.
func (d *driller) runCalm() {
	s := d.scenario
	if s.Calm == "" && !d.kind().InCalm() {
		return
	}
	// A user's layer may drop messages at any time. Clocks with rates of their own never agree.
	if d.options.Host != nil || len(s.Rates) > 0 || s.DriftPPM > calmDriftPPM {
		d.excuse(exempt.NoCalm)
		return
	}
	// The disks have lost too much for a recovery.
	if !d.recovery.Done() || !d.quiet() {
		d.excuse(exempt.NoCalm)
		return
	}

	d.probeAnswered = true // clients begin nothing more
	d.endPermanentFaults()
	d.recoverAgain()
	if d.over() {
		return
	}
	// The replicas that were down have not helped, because their disks have lost entries too.
	if check.MayStall(d.checker.Standings(), d.links) {
		d.excuse(exempt.NoCalm)
		return
	}
	if !d.awaitRepairs() || !d.returnToNormal() {
		return
	}

	d.calm = true
	if !d.serveReads() || !d.conclude() {
		return
	}
	d.recoverAgain() // the final checks compare the replicas
	if d.over() {
		return
	}
	d.checkDiskUse()
	d.checkLeftovers()

	d.calm = false // a drill may inject a fault of its own
	d.runAgain()
}

// awaitRepairs requires that the members that have lost entries stop reporting that once they have the leader's log, even
// without further writes. Until then they neither campaign nor count. It reports whether the run may continue.
func (d *driller) awaitRepairs() bool {
	return d.require(electTimeouts, "its recovery", func() string {
		if d.leader() < 0 {
			return "there is no leader"
		}
		for _, h := range d.members(&d.hosts[d.leader()]) {
			if missing := h.replica.Core().Status().Missing; missing != (core.EntryID{}) {
				return fmt.Sprintf("replica %d still reports that it is missing the entries up to %v", h.id, missing)
			}
		}
		return ""
	})
}

// leftoverTimeouts is how long a replica may take to come to rest, in election timeouts. The retry of a failed save waits
// for up to 64.
const leftoverTimeouts = 70

// checkLeftovers requires each member to come to rest in the state that a restart would give it.
func (d *driller) checkLeftovers() {
	if d.leader() < 0 || d.options.ChecksOff {
		return
	}

	began := d.now
	for _, h := range d.members(&d.hosts[d.leader()]) {
		d.awaitRest(h)
	}
	if d.now > began && !d.over() { // the log may have grown meanwhile, and the final checks compare the replicas
		d.recoverAgain()
	}
}

func (d *driller) awaitRest(h *host) {
	var last core.EntryID
	for waited := 0; !d.over() && h.replica != nil; waited++ {
		// A replica.Timed state machine may add entries forever.
		now := h.replica.Core().Status().Last
		if waited > 0 && now != last && len(d.ownCommands) > 0 {
			d.excuse(exempt.GrowingLog)
			return
		}
		last = now

		leftovers, err := trial.Leftovers(h.replica, h.config(), h.options(), h.disk.memory)
		if err != nil {
			leftovers = []string{err.Error()}
		}
		if len(leftovers) == 0 {
			return
		}
		if waited == leftoverTimeouts {
			d.failCalm(h.index, "it does not come to rest in the state that a restart would give it: %s", strings.Join(leftovers, "; "))
		}
		d.runUntil(d.now + electionNanos(d.scenario))
	}
}

// calmDriftPPM is the most drift with which clocks agree within 10 %.
const calmDriftPPM = 50_000

// endPermanentFaults makes all links and devices fast, and starts the replicas that have stayed down.
func (d *driller) endPermanentFaults() {
	nanos := d.scenario.TickNanos / calmTickParts
	d.permanentFaultsEnded = true
	d.steady = steadyLeader{} // a replica may return with a later term
	d.links = check.AllLinks(len(d.hosts))
	d.release(d.network.Heal(d.now, nanos, nil))
	d.queue.hasten(eventPacket, d.now)
	d.saveNanos = min(d.saveNanos, nanos)
	d.restoreNanos = min(d.restoreNanos, nanos)

	for i := range d.hosts {
		for to := range d.hosts {
			d.network.SetLink(netsim.End(i), netsim.End(to), netsim.Link{Base: nanos, Ordered: true})
		}

		h := &d.hosts[i]
		h.disk.leastNanos = 0
		h.disk.decayed = core.EntryID{}
		h.disk.device.heal(nanos)
		h.applier.heal(nanos)
		h.replanSync()
	}
	for i := range d.installed {
		d.restart(i, d.hosts[i].incarnation)
	}
}

// members returns the running members of the leader's configuration, except one that has lost its disk.
func (d *driller) members(leader *host) (members []*host) {
	c := leader.replica.Core().Configuration()
	for _, id := range spec.Members(&c) {
		if h := &d.hosts[id-1]; h.replica != nil && !h.lost {
			members = append(members, h)
		}
	}
	return members
}

// lagging describes a member that does not follow the leader or has not applied the entry at index. It returns "" if
// there is none, and the leader has finished all changes and transfers.
func (d *driller) lagging(index core.Index) string {
	l := d.leader()
	if l < 0 {
		return "there is no leader"
	}
	if !d.settled() || !d.quiet() {
		return "a request, a change of members or a transfer is not finished"
	}

	leader := &d.hosts[l]
	for _, h := range d.members(leader) {
		if st := h.replica.Core().Status(); st.Term != leader.role.term || st.Leader != leader.id || st.Applied < index {
			return fmt.Sprintf("replica %d follows replica %d in term %d, and has applied %d of %d entries",
				h.id, st.Leader, st.Term, st.Applied, index)
		}
	}
	return ""
}

// require runs the cluster until wrong returns "". If that takes more than the given number of election timeouts, it
// fails the run and returns false.
func (d *driller) require(timeouts uint64, after string, wrong func() string) bool {
	if d.await(timeouts, func() bool { return wrong() == "" }) {
		return true
	}
	if !d.over() {
		d.failCalm(d.leader(), "%d election timeouts after %s, %s", timeouts, after, wrong())
	}
	return false
}

func (d *driller) failCalm(at int, format string, args ...any) {
	d.failAt(Liveness, at, PropertyCalm, "without any fault, "+fmt.Sprintf(format, args...))
}

// ask sends a request, and returns its answer. The Kind is zero if none has come in time.
func (d *driller) ask(kind plan.Request, h *host, target core.ReplicaID, operations ...core.Operation) replica.Answer {
	d.drilled = drilled{}
	d.operator.send(kind, h.index, core.Change{Operations: operations}, target)
	d.await(drillTimeouts, func() bool { return d.drilled.answer.Kind != 0 })
	return d.drilled.answer
}

// returnToNormal commits writes until no member shows the effects of a fault, and reports whether that has happened.
// Some of those effects fade with writes, and not with time.
func (d *driller) returnToNormal() bool {
	var index core.Index
	interruptions := 0
	for writes := 0; d.require(electTimeouts, "the last write", func() string { return d.lagging(index) }); {
		leader := &d.hosts[d.leader()]
		least, most := d.writesToNormal(leader)
		wrong := d.abnormal(leader, index)
		if writes >= least && wrong == "" {
			return true
		}
		if writes >= most {
			d.failCalm(leader.index, "after %d writes, %s", writes, wrong)
			return false
		}

		term := leader.role.term
		a := d.write(leader, writes)
		switch {
		case a.Kind == replica.AnswerApplied:
			index = a.Index
			writes++
		case d.over():
		case (leader.role.term != term || a.Reason == core.RefusedTransferring) && interruptions < drillTries:
			interruptions++ // by a voter of higher priority, or a removed replica with a later term
		default:
			d.failCalm(leader.index, "an update of its address was answered: %v, %v", a.Kind, a.Reason)
		}
	}
	return false
}

// writesToNormal returns after how many writes all must be normal, at most. Only a voter that follows shows that it takes
// its disk for slow, so the other members need their least writes in any case. So does a voter whose election timeout may
// still be lowered, because the same disk may then count as slow again.
func (d *driller) writesToNormal(leader *host) (least, most int) {
	c := leader.replica.Core().Configuration()
	least = 1
	for _, h := range d.members(leader) {
		writes := d.writesToFast(h)
		most = max(most, writes)
		if h == leader || !spec.Votes(&c, h.id) || d.scenario.Settings.ElectionTicks != 0 {
			least = max(least, writes)
		}
	}
	return least, most + reportWrites
}

// reportWrites is how many writes the news of a recovery may lag. A replica that has lost entries stores the leader's log
// with one append, gets the confirmation with the next, and its answer to the one after that shows it to be fit.
const reportWrites = 3

// writesToFast returns after how many fast writes a replica may no longer take its disk for slow. Its estimate of a write's
// latency is at most its slowest write and stallTimeouts election timeouts. It loses a quarter with each fast write, and
// counts as slow above half an election timeout.
func (d *driller) writesToFast(h *host) (writes int) {
	s := d.scenario
	slow := uint64(cmp.Or(s.Settings.ElectionTicks, s.ElectionTicks)) / 2
	for ticks := min(h.writes.busyTicksMax, stallTimeouts*uint64(s.ElectionTicks)); ticks > slow; ticks = ticks * 3 / 4 {
		writes++
	}
	return writes
}

// write changes the leader's address. It also takes all priorities away, so that no transfer begins by itself afterwards.
func (d *driller) write(leader *host, n int) replica.Answer {
	raft := leader.replica.Core()
	operations := []core.Operation{{Kind: confchange.Update, ID: leader.id, Address: fmt.Sprint("calm.", n)}}
	for _, m := range raft.Configuration().Members {
		if m.ID != leader.id && m.Priority != 0 {
			operations = append(operations, core.Operation{Kind: confchange.Update, ID: m.ID, Address: m.Address})
		}
	}

	before, last := d.peersOf(leader), raft.Status().Last
	a := d.ask(plan.OpUpdate, leader, 0, operations...)
	if now := raft.Status().Last; a.Kind == replica.AnswerApplied && now.Term == last.Term && now.Index == last.Index+1 {
		d.checkWindowsReopen(leader, before, last.Index)
	}
	return a
}

// peersOf returns a leader's view of the replicas, by position.
func (d *driller) peersOf(leader *host) []progress.Progress {
	peers := make([]progress.Progress, len(d.hosts))
	leader.replica.Core().Peers(func(p *progress.Progress) { peers[p.ID-1] = *p })
	return peers
}

// checkWindowsReopen checks that one acknowledged entry has given back its share of each window that losses have narrowed.
// To reopen a large window entirely would take more writes than the whole run has. The log ended at last before that entry.
func (d *driller) checkWindowsReopen(leader *host, before []progress.Progress, last core.Index) {
	entryBytes := new(core.Entry).Bytes()
	for i, p := range d.peersOf(leader) {
		was := &before[i]
		if was.State != progress.Replicate || p.State != progress.Replicate || p.Match <= was.Match {
			continue
		}
		if was.Match < last { // the leader may only now have noticed a loss from before the calm
			continue
		}

		messagesBefore, bytesBefore := was.Window.Withheld()
		messages, bytes := p.Window.Withheld()
		if messages > messagesBefore-min(messagesBefore, 1) || bytes > bytesBefore-min(bytesBefore, entryBytes) {
			d.failCalm(leader.index, "it withheld %d appends and %d bytes of the window of replica %d, and after an "+
				"acknowledgement still withholds %d and %d", messagesBefore, bytesBefore, p.ID, messages, bytes)
		}
	}
}

// abnormal describes an effect of the faults that remains, or returns "". All members have applied the entry at index.
// The leader may have appended later ones for a replica.Timed state machine.
func (d *driller) abnormal(leader *host, index core.Index) string {
	raft := leader.replica.Core()
	c, last, peers := raft.Configuration(), raft.Status().Last.Index, d.peersOf(leader)
	for _, h := range d.members(leader) {
		own := h.replica.Core()
		st, p := own.Status(), &peers[h.index]
		switch {
		case st.Persisted < index || st.DurableTerm != st.Term || st.Missing != (core.EntryID{}):
			return fmt.Sprintf("replica %d still waits for its disk or for lost entries: %+v", h.id, st)
		case st.ReadsWaiting != 0 || st.Successor != 0:
			return fmt.Sprintf("replica %d still has reads or a transfer pending: %+v", h.id, st)
		case st.Applied == st.Last.Index && own.UnappliedBytes() != 0:
			return fmt.Sprintf("replica %d has applied its whole log, but counts %d bytes as waiting", h.id, own.UnappliedBytes())
		case h == leader:
		case p.State != progress.Replicate || p.Match < index || p.Busy:
			return fmt.Sprintf("the leader does not pipeline entries to replica %d: state %v, match %d of %d, busy %t",
				h.id, p.State, p.Match, index, p.Busy)
		case p.Match == last && (p.Window.Len() != 0 || p.Window.Bytes() != 0 || p.Window.Full()):
			return fmt.Sprintf("replica %d has the whole log, but its window holds %d appends of %d bytes, or is full",
				h.id, p.Window.Len(), p.Window.Bytes())
		case p.Blocked || p.Missing || p.Lost || (p.Unfit && spec.Votes(&c, h.id)):
			return fmt.Sprintf("the leader still cannot rely on replica %d: blocked %t, missing entries %t, lost %t, unfit to lead %t",
				h.id, p.Blocked, p.Missing, p.Lost, p.Unfit)
		}
	}
	return ""
}

// checkDiskUse has each log return the space that it keeps for reuse, and checks what remains.
func (d *driller) checkDiskUse() {
	for i := range d.hosts {
		if h := &d.hosts[i]; h.replica != nil && h.disk.log != nil && h.writes.reported == h.writes.submitted {
			h.failIf(PropertyLeftovers, h.disk.trim())
		}
	}
}
