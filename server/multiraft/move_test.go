package multiraft

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Every move is tried on a group of three voters whose change of membership is stuck. New replicas fail on hosts 2 and 3.
func TestMoveKeepsTheNumberOfVoters(t *testing.T) {
	testsize.Slow(t)
	const hosts = 5
	for what, begin := range map[string]func(w *world, name string, backup []byte) string{
		"move": func(w *world, name string, _ []byte) string {
			a := w.nodes[0]
			w.mentions(a.Move(w.within(4*time.Second), name, a.address, w.nodes[3].address), "unknown table")
			return name
		},
		"restore": func(w *world, _ string, backup []byte) string {
			err := w.nodes[0].Restore(w.within(4*time.Second), "copy", bytes.NewReader(backup), w.addresses(0, 2, 3)...)
			w.mentions(err, "catching up")
			return "copy"
		},
	} {
		for pair := range hosts * hosts {
			from, to := pair/hosts, pair%hosts
			t.Run(fmt.Sprint(what, " ", from, " to ", to), func(t *testing.T) {
				simulate(t, hosts, func(w *world) {
					var failing atomic.Bool
					w.configure = func(n *node, _ string, c *server.Config) error {
						c.Limits.TrailingBytes = 0
						if failing.Load() && (n == w.nodes[2] || n == w.nodes[3]) {
							c.Machine = unrestorable{c.Machine.(*counter)}
						}
						return nil
					}
					name := w.create(1, 0, 1, 2)[0]
					var backup []byte
					for _, n := range w.nodes[:3] { // whichever leads must send a snapshot
						backup = w.backup(n, name)
					}
					failing.Store(true)
					name = begin(w, name, backup)

					err := w.nodes[0].Move(w.within(4*time.Second), name, w.nodes[from].address, w.nodes[to].address)
					witness := w.nodes[0]
					if from != 1 && what == "move" {
						witness = w.nodes[1]
					}
					c := w.status(witness, name).Configuration
					if voters := c.Enter().Voters; len(voters) != 3 {
						w.Fatalf("Move has returned %v, and the voters will be %v", err, voters)
					}
				})
			})
		}
	}
}

// A voter's host has taken the address of a new member, whose replica can therefore never be created.
func TestMoveCancelsAnotherMoveToItsSource(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		name := w.create(1, 0, 1, 2)[0]
		const vacated = "host9:1"
		_, err := w.replica(a, name).SubmitChange(w.ctx(), core.Change{Operations: []core.Operation{
			{Kind: confchange.Remove, ID: 1}, {Kind: confchange.AddVoter, ID: 4, Address: vacated},
		}})
		w.must(err)
		b.stop()
		b.address = vacated
		b.start()
		time.Sleep(10 * time.Second)

		w.must(a.Move(w.ctx(), name, b.address, w.nodes[3].address))
		w.placed(name, 0, 2, 3)
	})
}

// A user's own change replaces two voters at once, and waits for a host that is down.
func TestMoveLeavesALargerChangeWhole(t *testing.T) {
	simulate(t, 6, func(w *world) {
		a, b, dead, free := w.nodes[0], w.nodes[1], w.nodes[4], w.nodes[5]
		name := w.create(1, 0, 1, 2)[0]
		dead.stop()
		_, err := w.replica(a, name).SubmitChange(w.ctx(), core.Change{Operations: []core.Operation{
			{Kind: confchange.Remove, ID: 2}, {Kind: confchange.AddVoter, ID: 4, Address: dead.address},
			{Kind: confchange.Remove, ID: 3}, {Kind: confchange.AddVoter, ID: 5, Address: w.nodes[3].address},
		}})
		w.must(err)

		w.mentions(a.Move(w.within(20*time.Second), name, b.address, free.address), "waits for its new voters")
		w.mentions(a.Move(w.within(20*time.Second), name, dead.address, b.address), "waits for its new voters")
		w.must(a.Move(w.ctx(), name, dead.address, free.address))
		w.placed(name, 0, 3, 5)
	})
}
