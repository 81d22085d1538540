package mixed

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"
)

// This file gives the multiraft hosts a past on the old build, before the faults begin: a group was replaced, contested
// or removed while one of its hosts was away. That host returns only after the others were upgraded.

const (
	// pastName is used only here. Its records stay for the rest of the run.
	pastName = "past"
	// meetingTime is enough for connected hosts to exchange their catalogs, and to act on them.
	meetingTime = 5 * time.Second
)

// livePast needs hosts that have the old build, and have not met.
func (c *hosts) livePast() {
	order := c.random.Perm(len(c.machines))
	away, witness, other := c.machines[order[0]], c.machines[order[1]], c.machines[order[2]]
	removes := c.oneIn(3)
	founders := []*machine{away}
	if removes {
		founders = append(founders, witness, other)
	}

	var old uint64
	var backup []byte
	c.at(witness, func(ctx context.Context, h Host) error { return h.Create(ctx, pastName, peerAddresses(founders)...) })
	c.at(away, func(ctx context.Context, h Host) (err error) {
		old, err = h.Cluster(pastName)
		if err == nil {
			backup, err = h.Backup(ctx, pastName, old)
		}
		return err
	})
	time.Sleep(meetingTime)
	c.install(away, installation{})

	if removes {
		fmt.Println("the operator removes", pastName)
		c.at(witness, func(ctx context.Context, h Host) error { return h.Remove(ctx, pastName) })
	} else {
		c.restorePast(other, witness, backup)
	}

	for _, m := range without(c.machines, away) {
		c.install(m, installation{build: c.New})
	}
	time.Sleep(meetingTime)
	reported := c.problemAt(witness) != ""

	c.install(away, installation{build: c.New})
	c.at(away, func(ctx context.Context, h Host) error {
		_, err := h.Placement(ctx, peerAddresses(c.machines)...)
		return err
	})
	time.Sleep(meetingTime)
	c.endPast(away, old, removes, !reported)
}

// restorePast restores a backup on a host that has not heard of the old group, and then joins a witness of that group.
func (c *hosts) restorePast(fresh, witness *machine, backup []byte) {
	replaces := c.oneIn(2)
	c.at(fresh, func(ctx context.Context, h Host) error {
		if replaces {
			fmt.Println("the operator replaces", pastName)
			return h.Replace(ctx, pastName, bytes.NewReader(backup), peerAddress(fresh))
		}
		fmt.Println("the operator restores", pastName)
		return h.Restore(ctx, pastName, bytes.NewReader(backup), peerAddress(fresh))
	})
	c.at(fresh, func(ctx context.Context, h Host) error {
		_, err := h.Placement(ctx, peerAddress(witness))
		return err
	})
	time.Sleep(meetingTime)
}

// endPast checks the property pastStaysPast at the host that has returned, and removes what is left of the name.
// unannounced is set if the others have raised no alarm.
func (c *hosts) endPast(returned *machine, old uint64, removed, unannounced bool) {
	var serves bool
	c.at(returned, func(_ context.Context, h Host) error {
		cluster, _ := h.Cluster(pastName) // zero without a replica
		serves = cluster == old
		return nil
	})
	if serves && (removed || unannounced || c.problemAt(returned) == "") {
		c.world.Failf(pastStaysPast, "the old group %q serves on %s again, and no alarm has announced that", pastName, returned.name)
	}

	for _, m := range append([]*machine{returned}, without(c.machines, returned)...) {
		c.at(m, func(ctx context.Context, h Host) error {
			if !slices.Contains(h.Groups(), pastName) {
				return nil
			}
			return h.Remove(ctx, pastName)
		})
	}
}

// problemAt returns what a host reports about pastName.
func (c *hosts) problemAt(m *machine) (problem string) {
	c.at(m, func(ctx context.Context, h Host) error {
		problem = h.Problems(ctx)[pastName]
		return nil
	})
	return problem
}
