package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// This file checks how often a leader tries to transfer leadership to a voter of higher priority, as part of PropertyTransfer.
// It refuses proposals during each attempt, so it must back off if that voter cannot win, or does not stay leader.
//
// By the rule of core/priority.go, a replica leads for 8 election timeouts before its first attempt, and each attempt at the same
// target doubles that wait. The wait returns to 8 only after the target has led for at least the doubled wait. So at least 2 * 8
// timeouts pass between two attempts at the same target: either the replica waits that long, or the target leads that long.
//
// The checker verifies only this distance, and neither the first wait nor the further doublings. For example, with an election
// timeout of 10 ticks, an attempt at tick 100 permits the next at tick 260.

const (
	priorityWaitTimeouts = 8
	priorityGapTimeouts  = 2 * priorityWaitTimeouts
)

// checkPriorityBackoff is called when replica i reports a transfer to target (core.EventTransfer). It checks that two successive
// transfers for the sake of priority, to the same target, are at least priorityGapTimeouts apart.
func (c *Checker) checkPriorityBackoff(i int, target core.ReplicaID) *violation {
	r, conf := &c.replicas[i], c.configuration(i)

	// A correct core reports only the transfers that it begins by itself, so this one is not the host's. It has one of three
	// reasons, which the report does not name: the leader's disk has stalled, it is no longer a voter, or the target has a higher
	// priority. The first two are urgent, and need no backoff.
	ownDiskStalled := r.reports.stall.reported // set from its EventDiskStalled until something becomes durable, or OnPatience
	if ownDiskStalled || !spec.Votes(conf, r.id) {
		return nil
	}
	// Priority is not the reason for this transfer.
	if spec.Member(conf, target).Priority <= spec.Member(conf, r.id).Priority {
		return nil
	}

	t, now := &r.reports.aboutTransfers, c.view.Ticks(i)
	timeout, _ := c.view.ElectionTicks() // the shortest in this run
	gap, gapMin := now-t.priorityAt, priorityGapTimeouts*uint64(timeout)
	if t.priorityTarget == target && gap < gapMin {
		return c.violation(i, PropertyTransfer,
			"it hands over leadership to replica %d, which has a higher priority, %d ticks after it has last done so; want at least %d",
			target, gap, gapMin)
	}

	t.priorityTarget = target
	t.priorityAt = now
	return nil
}
