package check

import (
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// View is the cluster as the checker sees it. Replicas are numbered from 0 to Size()-1;
// replica i has the ID i+1.
type View interface {
	// Fail reports a violation by replica i, or by no particular replica (-1). It is
	// called at most once.
	Fail(i int, p Property, detail string)
	// Mark counts a situation that was reached.
	Mark(m Mark)
	// Founding is the configuration that the cluster was founded with.
	Founding() core.Configuration
	// Size is the number of replicas that can ever exist.
	Size() int
	// ElectionTicks is the shortest election timeout, in ticks: the least and the most that replicas are configured with in this
	// run.
	ElectionTicks() (least, most uint32)
	// HeartbeatTicks is the shortest interval of heartbeats in this run, in ticks.
	HeartbeatTicks() uint32
	// LeaseDrift is how far clocks can be from one another, in parts per million; false: without bound, so there are no leases.
	LeaseDrift() (ppm uint32, ok bool)
	// LeaseTicks is the election timeout that all followers of replica i are known to promise, by what it was told.
	LeaseTicks(i int) uint32
	// Ticks is how many ticks replica i has been given.
	Ticks(i int) uint64
	// Core is the core of replica i, which is running. It stays the same until the
	// replica goes down.
	Core(i int) Core
	// Disk is the disk of replica i, the same for the whole run.
	Disk(i int) Disk
	// State is the digest of replica i's state machine.
	State(i int) uint64
	// Revision counts the commands that have changed the state machine of replica i; ok
	// is false if the state machine does not count them.
	Revision(i int) (n uint64, ok bool)
	// Repeated reports whether the last command given to the state machine of replica i
	// had no effect, because the state machine had already applied it or no longer knows
	// its session.
	Repeated(i int) bool
	// SnapshotBytes is how many bytes of entries a replica applies between two snapshots of its own; zero: it takes none.
	SnapshotBytes() uint64
	// Installed reports whether replica i exists: it was added to the cluster's machines
	// and has not been taken away since.
	Installed(i int) bool
}

// Core gives read access to a replica's core.
type Core interface {
	Status() core.Status
	ReadStatus(*core.Status)
	Position(core.Index) (core.Term, uint64, bool)
	Entry(core.Index) (core.Entry, bool)
	Configuration() core.Configuration
	Peers(func(*progress.Progress))
	CheckInvariants() error
	Leased(driftPPM uint32) bool
	Settings() core.Settings
}

// Disk gives read access to what a replica has made durable, whether it is running or
// not.
type Disk interface {
	Durable() replica.Durable
	DurableEntry(core.Index) (core.EntryID, uint64, bool)
}

// Checker checks each replica after every event that touched it, each message before it
// is sent, and each entry when it is applied. It compares with its previous observation
// and its history, so a check costs as much as has changed. After the first violation it
// checks nothing more: what follows may be nonsense.
type Checker struct {
	view     View
	replicas []replicaState
	off      bool // it checks nothing any more
	looks    uint64
	status   core.Status // of the replica that is being observed

	terms     termHistory
	termMax   core.Term // the highest ever seen
	entries   entryHistory
	committed []committedEntry // by index; the first stands for the position before all entries
	sizes     []uint64         // by index: the bytes of all committed entries up to there
	// replies holds the first bytes of each reply that any state machine gave, each
	// preceded by how many bytes were kept.
	replies []byte
	// revision is View.Revision as of the last entry that was applied for the first time.
	revision     uint64
	acknowledged core.Index // the highest index that a client was told of
	led          core.Term  // the highest term that was ever led

	configurations          configurationHistory
	committedConfigurations []int32 // positions in configurations, in the order of their entries
	// decided is the configuration whose quorum committed the latest committed entry, as
	// a position in configurations.
	decided int32

	// Scratch for checkPeers: the leader being checked, and a peer of it that is not a
	// member.
	peersOf  int
	stranger core.ReplicaID
	peerLook func(*progress.Progress)

	late rejection

	coverage coverage
}

// replicaState is what the checker knows of one replica.
type replicaState struct {
	id   core.ReplicaID
	disk Disk
	core Core // nil: it is down

	// What it has promised; this survives restarts.
	sentTerm core.Term // the highest term in a message that it has sent
	votes    []uint8   // by term: 1 + position of the replica to which it sent its vote

	// lost: its disk has lost what it promised; memberless: and who the founding members
	// are.
	lost, memberless bool

	incarnation
}

// incarnation is what the checker knows of one process of a replica: its state at the
// last observation, and what is under way. A restart replaces it whole; until then it
// says how things were when the process ended.
type incarnation struct {
	st core.Status
	// digests are the chain digests of its log, by index, valid from First-1 to Last.
	digests []uint64
	// configurations are those in its log, in order, as positions in the history. The
	// first is the one in effect where the log begins; the last one is in effect now.
	// lastSeen is what the last one was at the previous observation; reconfigured: they
	// have changed since.
	configurations []int32
	lastSeen       int32
	reconfigured   bool
	leaseAt        uint64 // its ticks when its lease was last looked at

	durableTerm core.Term  // at least this is durable
	applied     core.Index // by its state machine
	state       uint64     // digest of its state machine after that command

	// As leader. following: the replicas that it may replicate to, as bits by position:
	// all members since it was elected. suspect: a replica that is not a member has sent
	// it a message. electedAt: its clock when it was elected. sentTick: the latest tick
	// of its leadership in a message that it has sent.
	following uint64
	suspect   bool
	electedAt uint64
	sentTick  uint64
	contact   quorumContact

	// A transfer of leadership. transferFrom: its clock when the current transfer began;
	// aborted: it has reported since that this transfer was given up. resigning: it was
	// told to resign; resigned: it has reported that it did.
	transferFrom        uint64
	aborted             bool
	resigning, resigned bool

	// As follower and voter.
	heard      heard
	stickiness stickiness
	forwarded  forwardedReads

	upkeep   upkeep
	sendings sendings
	audience audience

	// In the current event: a read that is being handed to it; the newer term that it has
	// just heard of, and must adopt; the leader of an older term that it has just heard,
	// and must answer; and the vote request that it has no reason to reject.
	incoming   incomingRead
	newer      core.Term
	owesAnswer expectedReply
	owesVote   expectedReply

	telling telling
}

// invariantEvery: the core checks its own invariants once in this many observations, and
// whenever its role, term or configuration has changed. This costs about as much as all
// other checks of an event together.
const invariantEvery = 16

// New returns a Checker for the cluster behind v. No replica has started yet.
func New(v View) *Checker {
	founding := v.Founding()
	c := &Checker{
		view:                    v,
		replicas:                make([]replicaState, v.Size()),
		committed:               make([]committedEntry, 1, 1024),
		sizes:                   make([]uint64, 1, 1024),
		configurations:          configurationHistory{{conf: founding}, {}},
		committedConfigurations: []int32{foundingConfiguration},
	}
	for i := range c.replicas {
		r := &c.replicas[i]
		r.id, r.disk = core.ReplicaID(i+1), v.Disk(i)
	}
	first := &c.configurations[foundingConfiguration]
	first.members = c.positions(&first.conf)
	first.ever = first.members
	first.outcome = c.outcomeOf(&first.conf)
	for i := range c.replicas {
		c.replicas[i].incarnation = c.newIncarnation(i, &core.Status{First: 1}, 0)
	}
	c.peerLook, c.late.look = c.observePeer, c.late.observe
	c.coverage.init(v, len(c.replicas))
	return c
}

// Grow makes room for n more committed entries.
func (c *Checker) Grow(n int) {
	c.committed = slices.Grow(c.committed, n)
	c.entries.first = slices.Grow(c.entries.first, n)
	c.sizes = slices.Grow(c.sizes, n)
	for i := range c.replicas {
		c.replicas[i].digests = slices.Grow(c.replicas[i].digests, n)
	}
}

// position is the position of the replica with that ID, or -1.
func (c *Checker) position(id core.ReplicaID) int {
	if i := id - 1; i < core.ReplicaID(len(c.replicas)) { // which may have more bits than an int
		return int(i)
	}
	return -1
}

// top is the highest index known to be committed.
func (c *Checker) top() core.Index { return core.Index(len(c.committed)) - 1 }

// violation is a broken property, found by a check.
type violation struct {
	replica  int // -1: no particular replica
	property Property
	detail   string
}

// violation makes a violation by replica i, or by no particular replica (-1).
func (c *Checker) violation(i int, p Property, format string, args ...any) *violation {
	detail := fmt.Sprintf(format, args...)
	if i >= 0 {
		detail = fmt.Sprintf("replica %d: %s", c.replicas[i].id, detail)
	}
	return &violation{i, p, detail}
}

// report passes a violation on to the view and turns the checker off; nil does nothing.
func (c *Checker) report(v *violation) {
	if v != nil {
		c.off = true
		c.view.Fail(v.replica, v.property, v.detail)
	}
}

// checkAfterEvent checks replica i, and demands the answers that it owed in this event.
func (c *Checker) checkAfterEvent(i int) *violation {
	r := &c.replicas[i]
	if r.core == nil {
		return nil
	}
	if v := c.observe(i); v != nil {
		return v
	}
	// Most events leave most checks nothing to do, and to call them all the same takes a fiftieth of a run.
	if r.upkeep.asked = false; r.upkeep.pending() {
		if v := c.checkUpkeep(i); v != nil {
			return v
		}
	}
	if r.sendings.from = -1; r.sendings.streams != 0 {
		c.observeSendings(i)
	}
	r.telling.ended, r.telling.seen = 0, c.view.Ticks(i)
	if r.st.Role == core.RoleLeader {
		if v := c.checkLeader(i, r.telling.seen); v != nil {
			return v
		}
	}
	r.owesVote = expectedReply{}
	if len(r.telling.owed) == 0 && !r.telling.damaged && !c.late.late && r.newer == 0 && r.owesAnswer.to == 0 {
		return nil
	}
	return c.checkOwed(i)
}

// checkLeader checks what a leader has to do as time passes; now is its tick.
func (c *Checker) checkLeader(i int, now uint64) (v *violation) {
	r := &c.replicas[i]
	if r.st.Successor != 0 {
		v = c.checkTransferEnds(i)
	}
	if v == nil && r.leaseAt != now {
		v = c.checkLeased(i, now)
	}
	if v == nil && r.audience.looked != now {
		v = c.checkAudience(i, now)
	}
	return v
}

// checkOwed checks what replica i had to do in this very event.
func (c *Checker) checkOwed(i int) *violation {
	if v := c.checkTold(i); v != nil {
		return v
	}
	if c.late.late {
		if v := c.checkRejection(i); v != nil {
			return v
		}
	}
	if v := c.checkNewerTerm(i); v != nil {
		return v
	}
	return c.checkStaleLeaderInformed(i)
}

// observe checks what has changed in a replica since the previous observation.
func (c *Checker) observe(i int) *violation {
	r := &c.replicas[i]
	st := &c.status
	r.core.ReadStatus(st)
	if st.Halted != core.HaltNone {
		return c.violation(i, PropertyNoHalt, "it halted: %v", st.Halted)
	}
	if r.resigned && st.Role != core.RoleFollower {
		return c.violation(i, PropertyTransfer, "it has resigned, but is a %v in term %d", st.Role, st.Term)
	}
	c.looks++
	turned := st.Term != r.st.Term || st.Role != r.st.Role
	thorough := turned || r.suspect || st.Configuration != r.st.Configuration || c.looks%invariantEvery == 0
	if thorough {
		if err := r.core.CheckInvariants(); err != nil {
			return c.violation(i, PropertyInvariants, "%v", err)
		}
		c.coverage.peers(c, i, st)
	}
	stands := turned && st.Role != core.RoleFollower
	could := stands && c.mayCampaign(i, r.st.Commit)
	if turned || st.Vote != r.st.Vote || st.Leader != r.st.Leader {
		if v := c.observeTerm(i, st); v != nil {
			return v
		}
	}
	kept := r.st.Last.Index
	if st.Last != r.st.Last || st.LastDigest != r.st.LastDigest || st.First != r.st.First {
		var v *violation
		if kept, v = c.observeLog(i, st); v != nil {
			return v
		}
	}
	if thorough || r.reconfigured || st.Configuration != r.st.Configuration {
		r.reconfigured = false
		if v := c.checkConfiguration(i); v != nil {
			return v
		}
	}
	if st.Commit != r.st.Commit || kept < st.Commit {
		if v := c.observeCommit(i, st, kept); v != nil {
			return v
		}
	}
	if st.Commit != r.st.Commit {
		c.oweMembers(i, st)
	}
	if st.Successor|r.st.Successor != 0 || st.Missing != r.st.Missing || st.Lost {
		c.observeTelling(i, st)
	}
	if st.Persisted > r.st.Persisted || st.DurableTerm != r.st.DurableTerm || st.DurableVote != r.st.DurableVote {
		r.telling.movedAt, r.telling.stalled = r.telling.seen, false
	}
	if st.Applied != r.st.Applied {
		if v := c.observeApplied(i, st); v != nil {
			return v
		}
	}
	if st.Snapshot != r.st.Snapshot {
		if v := c.observeSnapshot(i, st); v != nil {
			return v
		}
	}
	if stands && !could {
		if v := c.checkCampaigns(i, st); v != nil {
			return v
		}
	}
	if turned && st.Role == core.RoleLeader {
		if v := c.checkLeaderCompleteness(i, st); v != nil {
			return v
		}
		if v := c.checkElected(i, st); v != nil {
			return v
		}
	}
	if thorough && st.Role == core.RoleLeader {
		if v := c.checkPeers(i); v != nil {
			return v
		}
	}
	if st.Successor != 0 || r.aborted {
		if v := c.observeTransfer(i, st); v != nil {
			return v
		}
	}
	if s := &c.coverage.replicas[i]; s.want != 0 || s.fresh {
		c.coverage.observed(c, i, st)
	}
	r.lastSeen = r.configurations[len(r.configurations)-1]
	r.st = *st
	return nil
}

// checkRestart: replica i has started from its disk, which must hold everything that the
// replica has ever promised.
func (c *Checker) checkRestart(i int) *violation {
	r := &c.replicas[i]
	r.core = c.view.Core(i)
	st := r.core.Status()
	base := st.First - 1
	_, chain, known := r.core.Position(base)
	voted := core.ReplicaID(0)
	if st.Term < core.Term(len(r.votes)) && r.votes[st.Term] != 0 {
		voted = c.replicas[r.votes[st.Term]-1].id
	}
	switch {
	case st.ID != r.id:
		return c.violation(i, PropertyTrueMessages, "it starts as replica %d", st.ID)
	case st.Term < r.sentTerm:
		return c.violation(i, PropertyDurableSent, "it starts in term %d, but has sent messages of term %d", st.Term, r.sentTerm)
	case st.Term > c.termMax+1:
		return c.violation(i, PropertyMonotonicity, "it starts in term %d, but no replica has been in a term higher than %d", st.Term, c.termMax)
	case voted != 0 && st.Vote != voted:
		return c.violation(i, PropertyOneVote, "it starts in term %d with a vote for %d (zero: none), but has voted for replica %d in that term",
			st.Term, st.Vote, voted)
	case st.Role != core.RoleFollower:
		return c.violation(i, PropertyElectionSafety, "it starts as %v, not as follower", st.Role)
	case st.Commit > c.top():
		return c.violation(i, PropertyLeadersCommit, "it starts with commit index %d, but only entries up to %d are committed", st.Commit, c.top())
	case !known || base > st.Commit || chain != c.committed[base].digest:
		return c.violation(i, PropertyStateMachineSafety, "it starts with a log that begins after index %d, digest %#x (known: %t), and commit index %d; this does not fit what was committed",
			base, chain, known, st.Commit)
	}
	// It may have gone down in the same event in which it entered that term.
	c.termMax = max(c.termMax, st.Term)
	c.coverage.restarted(c, i, &st)
	r.incarnation = c.newIncarnation(i, &st, chain)
	v := c.observe(i)
	r.telling.owed = r.telling.owed[:0] // what was committed before the start was told before
	return v
}

// newIncarnation is the state of replica i as it starts, before the first observation,
// which then finds the whole log to be new. chain is the digest of the position before
// that log.
func (c *Checker) newIncarnation(i int, st *core.Status, chain uint64) incarnation {
	old, n, base := &c.replicas[i].incarnation, len(c.replicas), st.First-1
	digests := old.digests
	for core.Index(len(digests)) <= base {
		digests = append(digests, 0)
	}
	digests[base] = chain
	first := c.firstConfiguration(i, base)
	before := core.Status{ID: st.ID, Vote: st.Vote, First: st.First, Applied: st.Applied, Snapshot: st.Snapshot}
	before.Term, before.Last.Index = st.Term, base
	durable := c.replicas[i].disk.Durable()
	now := c.view.Ticks(i)
	return incarnation{
		upkeep:         newUpkeep(&old.upkeep, &durable, st.Applied),
		st:             before,
		digests:        digests,
		configurations: append(old.configurations[:0], first),
		lastSeen:       first,
		reconfigured:   true,
		contact:        quorumContact{reached: make([]uint64, n), sent: make([]uint64, n), requests: make([]followerRead, n)},
		stickiness:     stickiness{since: now, votes: make([]voteRequest, n), preVotes: make([]voteRequest, n)},
		telling:        telling{owed: old.telling.owed[:0], seen: now, movedAt: now},
		sendings:       sendings{to: make([]sending, n), from: -1},
		audience:       audience{heard: make([]uint64, n), sent: make([]uint64, n)},
	}
}

// checkPowerLoss: committed entries are still on enough disks after the power loss.
func (c *Checker) checkPowerLoss(i int) *violation {
	c.down(i, true)
	return c.checkDurableCommit(i, c.top())
}

// down records that the process of replica i has ended, and whether power was lost.
func (c *Checker) down(i int, power bool) {
	c.coverage.down(c, i, power)
	r := &c.replicas[i]
	r.core = nil
	r.st.Role, r.st.Leader = core.RoleFollower, 0
}

// checkError: a replica accepts every message that another replica sent and that arrived
// undamaged, and does not halt. No simulated fault excuses either.
func (c *Checker) checkError(i int, err error) *violation {
	switch {
	case err == nil:
	case errors.Is(err, core.ErrBadMessage):
		return c.violation(i, PropertyValidAccepted, "it rejected as invalid a message that another replica sent and that arrived undamaged: %v", err)
	default:
		return c.violation(i, PropertyNoHalt, "%v", err)
	}
	return nil
}
