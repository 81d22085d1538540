package model

import (
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// Observer receives what a node does. Only the messages and the claims may be retained.
type Observer interface {
	// Stepped reports a step of the core, before it is checked and before its actions are performed.
	Stepped(n *Node, before *core.Status, out *core.Ready)
	// Claimed reports what must be checked against the other replicas, with History.Record.
	Claimed(c *Claim)
	// Sent reports messages that leave the replica.
	Sent(messages []core.Message)
	// Applied reports that the state machine has applied a page of entries or, if restored is set, a snapshot.
	Applied(n *Node, restored bool)
	// Answered reports that the state machine has reached the index of a read.
	Answered(n *Node, tag uint64)
}

// Host runs nodes. Each exported method makes one thing happen to a node, and then lets its disk and its state machine
// finish their work, unless they are stalled. A method that finds a violation panics, and leaves the node in an
// unspecified state: call it inside Catch.
type Host struct {
	Observer Observer
	out      core.Ready
}

// Start starts a replica that is down. Its state machine is loaded from the latest snapshot or, if keepMachine is set,
// has survived as it was.
func (h *Host) Start(n *Node, keepMachine bool) {
	state := n.Disk.recover()
	if !keepMachine {
		n.restore(n.Disk.Latest())
	}
	state.Applied = n.Applied
	n.Config.Boot++
	r, err := core.New(n.Config, state)
	if err != nil {
		violate(restartable, "replica %d: %v", n.ID(), err)
	}
	n.Raft, n.log = r, n.Disk.Log
	st := r.Status()
	n.checkStarted(&st)
	if c := n.claim(&core.Status{}, &st, &state.Snapshot.Configuration, true); c != nil {
		h.Observer.Claimed(c)
	}
	if n.NoPreVote {
		h.Expire(n, core.TimerContact, 0)
	}
}

// Do gives the core an input. For a read, use Read.
func (h *Host) Do(n *Node, in core.Input) {
	switch in.Kind {
	case core.InputPropose:
		for _, p := range in.Proposals {
			n.requests = append(n.requests, request{tag: p.Tag, kind: in.Kind})
		}
	case core.InputChange, core.InputTransfer, core.InputCampaign, core.InputResign:
		n.requests = append(n.requests, request{tag: in.Tag, kind: in.Kind, target: in.Target})
	}
	h.step(n, &in)
	h.Settle(n)
}

// Read gives the core an InputRead, which is stale if it is confirmed at an index before floor.
func (h *Host) Read(n *Node, in core.Input, floor core.Index) {
	n.requests = append(n.requests, request{tag: in.Tag, kind: in.Kind, floor: floor})
	h.Do(n, in)
}

// Expire lets a timer expire, and gives the core a tick that takes no time.
func (h *Host) Expire(n *Node, t core.Timer, peer core.ReplicaID) {
	n.expire(t, peer)
	h.Do(n, core.Input{Kind: core.InputTick})
}

func (n *Node) expire(t core.Timer, peer core.ReplicaID) {
	n.Raft.Expire(t, peer)
	if t == core.TimerContact || t == core.TimerElection {
		n.contactTicks = n.Config.ElectionTicks
	}
}

// MaySnapshot reports whether the state machine has applied anything that no snapshot covers.
func (n *Node) MaySnapshot() bool {
	_, ok := n.Raft.SnapshotAt(n.Applied.Index)
	return ok && n.Applied.Index > n.Disk.Latest().Index && n.log.has(n.Applied) &&
		!slices.ContainsFunc(n.Writes, func(w Write) bool { return w.Taken != nil && w.Taken.EntryID == n.Applied })
}

// Snapshot saves the state machine. MaySnapshot must hold.
func (h *Host) Snapshot(n *Node) {
	s, _ := n.Raft.SnapshotAt(n.Applied.Index)
	n.checkSnapshot(&s)
	data := []byte(strings.Join(n.Commands, "\n"))
	s.Size, s.Checksum = uint64(len(data)), digest.Bytes(0, data)
	n.Writes = append(n.Writes, Write{Taken: &Snapshot{s, data}})
	h.Settle(n)
}

// Persist makes the oldest pending write durable. There must be one.
func (h *Host) Persist(n *Node) {
	h.persist(n)
	h.Settle(n)
}

// Apply lets the state machine do its oldest piece of work. There must be one.
func (h *Host) Apply(n *Node) {
	h.apply(n)
	h.Settle(n)
}

// Settle lets the disk and the state machine finish their work, unless they are stalled.
func (h *Host) Settle(n *Node) {
	for steps := 0; n.Raft != nil; steps++ {
		switch {
		case steps > settleStepsMax:
			violate(hostContract, "replica %d asks for work without end", n.ID())
		case len(n.pages) > 0 && !n.MachineStalled:
			h.apply(n)
		case len(n.Writes) > 0 && !n.DiskStalled:
			h.persist(n)
		default:
			return
		}
	}
}

const settleStepsMax = 10_000

// step gives the core one input, and performs the actions that take no time.
func (h *Host) step(n *Node, in *core.Input) {
	if in.Kind == core.InputTick && n.wantsJitter {
		in.Jitter, in.JitterSet = n.Config.Jitter, true
	}
	s := step{Node: n, in: in, out: &h.out, before: n.Raft.Status(), configuration: n.Raft.Configuration(), old: n.log}
	if in.Message != nil {
		s.match = s.peer(in.Message.From).Match
	}
	if in.Message != nil && Stale(in.Message, s.before.Term) {
		s.hash = n.Raft.CanonicalHash(sameID)
	}
	if err := n.Raft.Step(in, s.out); err != nil {
		violate(inputsAccepted, "replica %d: %v %v", n.ID(), err, n.Raft.Halted())
	}
	skip := n.NoPreVote && n.Raft.SoftState().Role == core.RolePreCandidate
	if skip {
		isPreVote := func(m core.Message) bool { return m.RequestVote.Pre }
		s.out.Messages, s.out.Held = slices.DeleteFunc(s.out.Messages, isPreVote), slices.DeleteFunc(s.out.Held, isPreVote)
	}
	h.perform(&s)
	if skip {
		s = step{Node: n, in: &core.Input{}, out: &h.out, before: s.after, configuration: n.Raft.Configuration(), old: n.log}
		n.Raft.SkipPreVote(s.out)
		h.perform(&s)
	}
	if n.NoPreVote {
		n.expire(core.TimerContact, 0)
	}
}

// perform checks a step and performs its actions.
func (h *Host) perform(s *step) {
	n, out := s.Node, s.out
	s.after = n.Raft.Status()
	h.Observer.Stepped(n, &s.before, out)
	n.wantsJitter = out.WantJitter
	w := newWrite(out)
	if w.Set {
		n.log.write(&w)
	}
	s.check()
	if c := n.claim(&s.before, &s.after, &s.configuration, len(out.Entries) > 0 || out.Reset); c != nil {
		c.byPlan = s.in.Kind != core.InputChange
		h.Observer.Claimed(c)
	}

	messages, held := n.fill(out.Messages), n.fill(out.Held)
	if w.Set || w.Chunk != nil || len(w.released) > 0 {
		n.Writes = append(n.Writes, w)
	}
	if len(n.Writes) > 0 {
		last := &n.Writes[len(n.Writes)-1]
		last.Held = append(slices.Clip(last.Held), held...)
	} else {
		messages = append(messages, held...)
	}
	h.send(n, messages)
	if out.RestoreSet {
		n.pages = append(n.pages, page{restore: &Snapshot{out.Restore, n.Disk.data(&out.Restore)}})
	}
	if len(out.Committed) > 0 {
		n.pages = append(n.pages, page{entries: slices.Clone(out.Committed)})
	}
	n.answers = slices.DeleteFunc(append(n.answers, out.Reads...), func(r core.ReadReady) bool {
		if r.Index <= n.Applied.Index {
			h.Observer.Answered(n, r.Tag)
		}
		return r.Index <= n.Applied.Index
	})
}

// fill copies messages, and gives snapshot chunks their data.
func (n *Node) fill(messages []core.Message) []core.Message {
	var filled []core.Message
	for i := range messages {
		m := messages[i].Clone()
		if s := m.InstallSnapshot; s != nil {
			s.Data = n.Disk.data(&s.Snapshot)[s.Offset:][:s.Length]
		}
		filled = append(filled, m)
	}
	return filled
}

func (h *Host) send(n *Node, messages []core.Message) {
	if len(messages) == 0 {
		return
	}
	h.Observer.Sent(messages)
	for i := range messages {
		n.checkDurableBeforeSent(&messages[i])
	}
}

// persist makes the oldest write durable, sends the messages that waited for it, and reports it to the core.
func (h *Host) persist(n *Node) {
	w := n.Writes[0]
	n.Writes = n.Writes[1:]
	intact := n.Disk.write(&w)
	h.send(n, w.Held)
	if w.Set {
		h.step(n, &core.Input{Kind: core.InputPersisted,
			Persisted: core.Persisted{Log: w.mark, Term: w.HardState.Term, Vote: w.HardState.Vote}})
	}
	switch {
	case w.Taken != nil:
		h.step(n, &core.Input{Kind: core.InputSnapshotTaken, Snapshot: w.Taken.Snapshot})
	case !intact:
		h.step(n, &core.Input{Kind: core.InputSnapshotFailed, Snapshot: w.Chunk.Snapshot})
	case w.Chunk != nil && w.Chunk.Last:
		h.step(n, &core.Input{Kind: core.InputSnapshotInstalled, Snapshot: w.Chunk.Snapshot})
	}
}

// apply does the state machine's oldest piece of work, and reports it to the core.
func (h *Host) apply(n *Node) {
	p := n.pages[0]
	n.pages = n.pages[1:]
	if p.restore != nil {
		n.restore(p.restore)
	}
	for i := range p.entries {
		e := &p.entries[i]
		if e.Index != n.Applied.Index+1 {
			violate(stateMachineSafety, "replica %d is to apply %v after %v", n.ID(), e.EntryID, n.Applied)
		}
		n.Applied = e.EntryID
		if e.Kind == core.EntryCommand {
			n.Commands = append(n.Commands, string(e.Data))
		}
	}
	h.Observer.Applied(n, p.restore != nil)
	h.step(n, &core.Input{Kind: core.InputApplied, Applied: n.Applied.Index})
}

func (n *Node) restore(s *Snapshot) {
	n.Commands, n.Applied = nil, s.EntryID
	if len(s.data) > 0 {
		n.Commands = strings.Split(string(s.data), "\n")
	}
}
