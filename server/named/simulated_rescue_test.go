//go:build progsim

package named

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// A rescue is an operator's order, which stays in the settings of all nodes.
type rescue struct {
	disk    *podDisk
	id      string // empty until the pod has read it from its directory, if the node has shown none
	planned bool   // Rescue has reported true
	done    bool   // a node has started on the disk since
}

// applyRescues calls Rescue with every ID that the operator has ever set, as a program does before each start.
func (p *pod) applyRescues(dir string) {
	for _, r := range p.rescues {
		isOwn := r.disk == p.disk
		if isOwn && r.id == "" {
			r.id = must(storedRescueID(dir))
		}
		if r.id == "" {
			continue
		}
		if isOwn && !r.done && !p.diedInRescue && rand.N(4) > 0 {
			p.diedInRescue = true
			p.dieSoon()
		}

		rescued, err := Rescue(dir, r.id)
		fmt.Println("Rescue with", r.id, "returns", rescued, err)
		switch {
		case err != nil:
			p.Failf("Rescue", "%s: %v", p.machine, err)
		case rescued && (!isOwn || r.done):
			p.Failf("Rescue", "%s was rescued with %s, which is used or another node's", p.machine, r.id)
		case !rescued && isOwn && !r.planned:
			p.Failf("Rescue", "%s was not rescued with its ID %s", p.machine, r.id)
		}
		r.planned = r.planned || rescued
	}
}

// dieSoon kills the process during Rescue, or during the start that carries it out.
func (p *pod) dieSoon() {
	within := []time.Duration{time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond}[rand.N(3)]
	time.AfterFunc(rand.N(within), func() {
		p.mustDie = true
		p.dieIfOrdered()
	})
}

// stopAll keeps the pods down, and fails while one of them still runs.
func stopAll(pods []*pod) error {
	for _, p := range pods {
		p.held = true
	}
	at := slices.IndexFunc(pods, func(p *pod) bool { return p.node != nil })
	if at >= 0 {
		return fmt.Errorf("%s still runs", pods[at].machine)
	}
	return nil
}

// rescueSteps follows the nodes' advice, and then restarts the rescued node with the ID still set. choose returns the position of
// the survivor, or -1 if there is none.
func (d *deployment) rescueSteps(choose func() int) []step {
	var survivor *pod
	restart := func(context.Context) error {
		err := stopAll(d.pods)
		if err != nil {
			return err
		}

		at := choose()
		fmt.Println("the operator empties all directories but that of node", at)
		if at >= 0 {
			survivor = d.pods[at]
			d.rescues = append(d.rescues, &rescue{disk: survivor.disk, id: survivor.shownRescueID})
		}
		if at >= len(d.founders) { // at most one node is no founder, and it is the last
			d.founders = append(slices.Clone(d.founders), survivor.name)
		}
		for _, p := range d.pods {
			if p != survivor {
				p.disk = &podDisk{number: p.disk.number + 1}
			}
			p.held = false
		}
		d.cluster = 0
		return nil
	}

	restartSurvivor := func(context.Context) error {
		if survivor == nil {
			return nil
		}
		err := stopAll([]*pod{survivor})
		survivor.held = err != nil
		return err
	}
	return []step{restart, d.checkAllVote, restartSurvivor}
}

// drillRescue loses all nodes but one, and rescues that one with the ID that it shows.
func (d *deployment) drillRescue() []step {
	at := rand.N(len(d.pods))
	survivor := d.pods[at]
	lose := func(context.Context) error { return stopAll(slices.Delete(slices.Clone(d.pods), at, at+1)) }
	awaitID := func(context.Context) error {
		if survivor.shownRescueID == "" {
			return fmt.Errorf("%s shows no rescue ID", survivor.machine)
		}
		return nil
	}
	return slices.Concat([]step{lose, wait(time.Second), awaitID}, d.rescueSteps(func() int { return at }), []step{d.checkAllVote})
}
