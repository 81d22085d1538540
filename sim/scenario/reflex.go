package scenario

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A Reflex strikes a replica whenever it reaches a certain moment, such as "cut off every new leader". The nemesis
// waits for such a moment now and then. A reflex strikes repeatedly, and so builds states that need several faults.
//
// On names the moment:
//
//	pre-candidate, candidate, leader  the replica takes that role
//	step-down                         it stops leading
//	start                             its process starts
//	proposal                          it accepts a command
//	entries, truncate, vote           it writes entries as a follower, replaces the end of its log, or writes a vote
//	unsynced                          it writes, and a majority now has unsynced writes
//	chunk, install                    it writes a chunk of the leader's snapshot, or the last chunk
//	publish, restore                  it publishes a snapshot of its own, or is about to restore one
//	members, joint, committed         it writes a configuration, or a joint one; it commits one as the leader
//	transfer, timeout-now             it begins a leadership transfer, or sends TimeoutNow
//	stream                            as the leader, it sends a chunk of a snapshot other than the first
//	ahead                             it is to apply entries that are not durable on its own disk
//	pending                           its role, term or leader changes while it has unanswered requests
//	found                             it has recovered the entries that its disk had lost
//	phase                             it enters a combination of its role and of what it is in the middle of, such as a
//	                                  transfer, a joint configuration or a restore, that the run has seen at most once
//
// Do names the reaction. It has no effect unless the scenario enables the fault or the request in parentheses:
//
//	fault        any fault of the nemesis
//	cut-off      the replica, perhaps with a minority, is cut off, and its messages in flight are lost (isolate)
//	cut-half     it is cut off with members that are no quorum: one half of a joint configuration, or learners (isolate)
//	rival        another replica is asked to campaign, and the disks of the rest may stall (disk-stall)
//	flap         the leader is cut off, and the previous leader is reconnected and asked to campaign (isolate)
//	hand-back    the leader is asked to transfer leadership to the previous leader (transfer)
//	strand       the leader is cut off, and then gets commands and a request of the operator (isolate)
//	reconnect    the current partition ends
//	filter       messages of some kinds, from or to the replica, are lost or delayed for a while (loss, reorder)
//	echo         messages that the replica received earlier arrive again (straggle)
//	stray        so do snapshot chunks and messages about lost entries, at it and at the leader (straggle)
//	withhold     its messages of some kinds are held back until it has restarted and a later one has arrived (straggle)
//	pause        its process is suspended (pause)
//	hold-sync    its disk stalls until it replaces the end of its log or enters another term (disk-stall)
//	stall-apply  its state machine stalls (apply-stall)
//	crash        its process exits (crash)
//	power-loss   it loses power (power-one)
//	tear         it loses power a little later, between operations on two files (power-one)
//	damage       it stops, and its disk is corrupted (disk-sector, disk-sectors, disk-tail)
//	relapse      likewise, but it restarts at once
//	time-out     its clock jumps ahead by a maximum election timeout (clock-jump)
//	snapshot     the leader is asked for a snapshot, unless the scenario has none
//	snapshot-all every replica is asked for one
//	outrun       it is cut off, or another replica if it leads, while the rest commit and take snapshots (isolate)
//	reboot       it loses power, and restarts at once (power-one)
//	lag          its disk stalls under load, and then the power fails there or everywhere (disk-stall, power-one, power-all)
//	fill         its disk is nearly full for a while (disk-full)
//	churn        leadership moves several times in a row, each time just after it has got requests (transfer, isolate)
//	request      the operator sends the leader any of its requests
//	burst        all idle clients send it their next operation at once
//	call         it gets such a burst or request, or its host makes any other call of the replica or of its log
//	again        the latest fault, other than one of single messages, is repeated there
//	end          the faults end, unless the first third of their time is not over; see also [Scenario.LeaveDown]
type Reflex struct {
	On      string `json:"on"`      // the moment, from the first list above
	Do      string `json:"do"`      // the reaction, from the second list above
	Percent int    `json:"percent"` // of the moments at which it strikes
}

// reflexesMax bounds the reflexes of a scenario, all of which are consulted for every write.
const reflexesMax = 64

func (s *Scenario) checkReflexes() error {
	err := within("reflexes length", len(s.Reflexes), 0, reflexesMax)
	for i, r := range s.Reflexes {
		switch field := fmt.Sprintf("reflexes[%d]", i); {
		case !slices.Contains(plan.MomentNames[1:], r.On):
			return fmt.Errorf("%s.on is %q, want one of %q", field, r.On, plan.MomentNames[1:])
		case !slices.Contains(plan.ReactionNames[:], r.Do):
			return fmt.Errorf("%s.do is %q, want one of %q", field, r.Do, plan.ReactionNames)
		default:
			err = cmp.Or(err, percent(field+".percent", r.Percent))
		}
	}
	return err
}
