package hosttest

import (
	"errors"
	"fmt"
	"strings"
)

// A checkedAct is a kind of act of a host that a rule judges.
type checkedAct uint8

const (
	checkedMessages checkedAct = iota
	checkedReports
	checkedSyncs
	checkedRestarts
	checkedWork
	checkedAnswers
	checkedReads
	checkedActCount
)

var checkedNames = [checkedActCount]string{
	checkedMessages: "messages sent or received",
	checkedReports:  "reports of writes and snapshots",
	checkedSyncs:    "syncs after a write",
	checkedRestarts: "restarts",
	checkedWork:     "commands and restores",
	checkedAnswers:  "answers to proposals",
	checkedReads:    "reads",
}

// Checked says how many acts of each kind the checker has judged so far. If there are none, the absence of a violation
// proves nothing, and it returns an error that says why. It also returns one if a host of package replica has called Ran
// more than an election timeout ago, and no host has ever called Replica.Applied, without which no client gets a result.
func (c *Cluster) Checked() (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	switch {
	case len(c.replicas) == 0:
		return "", errors.New("hosttest has checked nothing, because no replica has called Process.Start; " +
			"give each start of a replica a Process of this Cluster")
	case c.checked == [checkedActCount]int{}:
		return "", errors.New("hosttest has checked nothing, because no replica has sent, stored or applied anything; " +
			"call Process.Input before every Step, and let the cluster elect a leader and commit commands")
	case c.reportOverdue && !c.reportedApplied && !c.off[appliedInOrder]:
		return "", errors.New("hosttest has checked no report of the state machine, because the host has run tasks and " +
			"never reported one; call Replica.Applied after each Task.Run and Process.Ran")
	}

	var counts []string
	for act, n := range c.checked {
		counts = append(counts, fmt.Sprintf("%s: %d", checkedNames[act], n))
	}
	return "hosttest has checked " + strings.Join(counts, ", "), nil
}

// Unseen lists the calls and situations that the test has not reached, each after the rule that needs it, as in
// "Stored As Written: no log was truncated". A mistake in those parts of the host would have gone unnoticed.
func (c *Cluster) Unseen() []string {
	c.mu.Lock()
	defer c.mu.Unlock()

	var lines []string
	for _, r := range rules {
		if c.off[r] {
			lines = append(lines, r.name+": the rule is turned off")
			continue
		}
		for s, u := range unseen {
			text := u.text
			if other, differs := unseenWithReplica[situation(s)]; differs && c.replicaHost {
				text = other
			}
			if u.rule == r && !c.seen[s] && text != "" {
				lines = append(lines, r.name+": "+text)
			}
		}
		lines = append(lines, c.unjudged(r)...)
	}
	return lines
}

func (c *Cluster) noteReplicaHost() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replicaHost = true
}
