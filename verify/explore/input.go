package explore

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/verify/model"
)

// input is something that can happen to one replica: a kind and a 16-bit argument.
type input uint32

type inputKind uint8

// The comments name the arguments.
const (
	inputDeliver inputKind = iota // a message's number
	inputExpire                   // a core.Timer
	inputSilence                  // the peer's place in the cluster
	inputTick                     // none; it happens to all replicas at once
	inputCampaign
	inputPropose
	inputRead      // the highest committed index
	inputLeaseRead // the highest committed index
	inputChange    // a place in Scope.Changes
	inputTransfer  // the target's place in the cluster
	inputResign
	inputSnapshot
	inputPersist
	inputApply
	inputRestart // a model.Torn, times two, plus one if the state machine survives
	inputCorrupt // see corruptionOf
	inputOverlap
	inputKinds
)

func inputOf(kind inputKind, argument int) input { return input(kind)<<16 | input(uint16(argument)) }

func (in input) kind() inputKind { return inputKind(in >> 16) }
func (in input) argument() int   { return int(uint16(in)) }

// The argument of inputCorrupt is the first lost index times corruptIndex, plus these flags.
const (
	corruptUnknown = 1 << iota
	corruptUndo
	corruptIndex
)

func corruptionOf(argument int) model.Corruption {
	return model.Corruption{From: core.Index(argument / corruptIndex), Unknown: argument&corruptUnknown != 0,
		Undo: argument&corruptUndo != 0}
}

// choice is an input other than a message, with the budget that it uses.
type choice struct {
	input input
	uses  Bound
}

// unbounded is the budget of choices that the state limits by itself.
const unbounded = Terms

// choices lists what the scope lets happen to n, apart from messages and ticks.
func (s *space) choices(n *model.Node) (all []choice) {
	offer := func(kind inputKind, argument int, uses Bound) {
		if uses == unbounded || s.scope.Bounds[uses] > 0 {
			all = append(all, choice{inputOf(kind, argument), uses})
		}
	}
	for torn := model.TornNothing; torn == model.TornNothing || (torn <= model.TornLog && len(n.Writes) > 0); torn++ {
		offer(inputRestart, 2*int(torn), Restarts)
		if s.scope.KeepMachines {
			offer(inputRestart, 2*int(torn)+1, Restarts)
		}
	}
	for from := n.Disk.Latest().Index + 1; n.MayCorrupt(from); from++ {
		for flags := range corruptIndex {
			if flags&corruptUndo == 0 || n.MayUndo(from) {
				offer(inputCorrupt, corruptIndex*int(from)+flags, Corruptions)
			}
		}
	}
	if n.Raft == nil {
		return all
	}
	if len(n.Writes) > 0 {
		offer(inputPersist, 0, unbounded)
	}
	if n.Applying() {
		offer(inputApply, 0, unbounded)
	}
	if n.MaySnapshot() {
		offer(inputSnapshot, 0, Snapshots)
	}
	st := n.Raft.SoftState()
	campaigns := st.Role != core.RoleLeader && s.scope.campaigns(n.ID()) && st.Term < s.termMax
	switch {
	case s.timed && campaigns:
		offer(inputCampaign, 0, PreVotes)
	case campaigns && n.NoPreVote:
		offer(inputExpire, int(core.TimerElection), unbounded)
	case campaigns:
		offer(inputExpire, int(core.TimerElection), PreVotes)
	}
	if !s.timed && !n.NoPreVote {
		offer(inputExpire, int(core.TimerContact), unbounded)
	}
	offer(inputExpire, int(core.TimerHeartbeat), Heartbeats)
	offer(inputExpire, int(core.TimerRequest), Timeouts)
	offer(inputRead, 0, Reads)
	if n.Raft.CanOverlapReads() {
		offer(inputOverlap, 0, Overlaps)
	}
	if st.Role != core.RoleLeader {
		return all
	}
	if s.timed {
		offer(inputLeaseRead, 0, unbounded)
	}
	offer(inputPropose, 0, Commands)
	offer(inputResign, 0, Resignations)
	for i := range s.changes {
		offer(inputChange, i, Changes)
	}
	n.Raft.Peers(func(p *core.Progress) {
		if i := s.place(p.ID); i >= 0 && p.ID != n.ID() {
			offer(inputSilence, i, Timeouts)
			offer(inputTransfer, i, Transfers)
		}
	})
	return all
}

// command is the data of every proposal. The core never reads it, and entries differ by their index and term anyway.
const command = "x"

// perform lets in happen to n. commands does the same in a script.
func (s *space) perform(h *model.Host, n *model.Node, in input) {
	x, tag := in.argument(), n.FreeTag()
	switch in.kind() {
	case inputDeliver:
		h.Do(n, core.Input{Kind: core.InputMessage, Message: s.message(uint16(x))})
	case inputExpire:
		h.Expire(n, core.Timer(x), 0)
	case inputSilence:
		h.Expire(n, core.TimerPeer, s.ids[x])
	case inputTick:
		h.Do(n, core.Input{Kind: core.InputTick, Ticks: 1})
	case inputCampaign:
		h.Do(n, core.Input{Kind: core.InputCampaign, Tag: tag})
	case inputPropose:
		h.Do(n, core.Input{Kind: core.InputPropose, Proposals: []core.Proposal{{Tag: tag, Data: []byte(command)}}})
	case inputRead, inputLeaseRead:
		h.Read(n, core.Input{Kind: core.InputRead, Tag: tag, Lease: in.kind() == inputLeaseRead}, core.Index(x))
	case inputOverlap:
		h.Do(n, core.Input{Kind: core.InputOverlapReads})
	case inputChange:
		h.Do(n, core.Input{Kind: core.InputChange, Tag: tag, Change: s.changes[x]})
	case inputTransfer:
		h.Do(n, core.Input{Kind: core.InputTransfer, Tag: tag, Target: s.ids[x]})
	case inputResign:
		h.Do(n, core.Input{Kind: core.InputResign, Tag: tag})
	case inputSnapshot:
		h.Snapshot(n)
	case inputPersist:
		h.Persist(n)
	case inputApply:
		h.Apply(n)
	case inputRestart, inputCorrupt:
		disk, machine := n.DiskStalled, n.MachineStalled
		if in.kind() == inputRestart {
			n.Crash(0, model.Torn(x/2))
		} else {
			n.Crash(0, model.TornNothing)
			n.Corrupt(corruptionOf(x))
		}
		h.Start(n, in.kind() == inputRestart && x%2 == 1)
		n.DiskStalled, n.MachineStalled = disk, machine
	}
}

// commands returns the script commands that let an input other than a message happen to n.
func (s *space) commands(n *model.Node, in input) []string {
	id, x := n.ID(), in.argument()
	var lines []string
	say := func(format string, args ...int) {
		values := []any{id}
		for _, a := range args {
			values = append(values, a)
		}
		lines = append(lines, fmt.Sprintf(format, values...))
	}
	switch in.kind() {
	case inputExpire:
		say("expire %d " + timerNames[x])
	case inputSilence:
		say("expire %d peer %d", int(s.ids[x]))
	case inputTick:
		lines = []string{"tick 1"}
	case inputCampaign:
		say("campaign %d")
	case inputPropose:
		say("propose %d " + command)
	case inputRead:
		say("read %d")
	case inputLeaseRead:
		say("read %d lease")
	case inputOverlap:
		say("overlap %d")
	case inputChange:
		lines = []string{fmt.Sprintf("change %d %s", id, s.scope.Changes[x])}
	case inputTransfer:
		say("transfer %d %d", int(s.ids[x]))
	case inputResign:
		say("resign %d")
	case inputSnapshot:
		say("snapshot %d")
	case inputPersist:
		say("persist %d 1")
	case inputApply:
		say("apply %d")
	case inputRestart:
		say("crash %d" + [...]string{"", " torn=state", " torn=log"}[x/2])
		say("restart %d" + [...]string{"", " keep-machine"}[x%2])
	case inputCorrupt:
		say("crash %d")
		say("corrupt %d %d"+[...]string{"", " unknown", " undo", " unknown undo"}[x%corruptIndex], x/corruptIndex)
		say("restart %d")
	}
	if restarts := in.kind() == inputRestart || in.kind() == inputCorrupt; restarts {
		if n.DiskStalled {
			say("stall disk %d")
		}
		if n.MachineStalled {
			say("stall machine %d")
		}
	}
	return lines
}

var timerNames = [...]string{core.TimerContact: "contact", core.TimerElection: "election",
	core.TimerHeartbeat: "heartbeat", core.TimerRequest: "request"}
