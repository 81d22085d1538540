package multiraft

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/trash"
)

// rescue makes the node's replica the only voter of its group.
func (w *world) rescue(n *node, group string) {
	w.Helper()
	w.must(n.Stop(w.ctx(), group))
	_, err := server.Rescue(n.dataDir(group), nil)
	w.must(err)
	w.must(n.Resume(w.ctx(), group))
}

// keepsFenced checks that the nodes still report their fenced replicas after the time for which others are kept, and that
// those hold the given count.
func (w *world) keepsFenced(group string, want uint64, nodes ...*node) {
	w.Helper()
	w.await("the replicas are set aside", func() bool { return len(nodes[0].eraser.listTrash()) > 0 })
	time.Sleep(5 * time.Second)
	for _, n := range w.nodes {
		n.stop()
	}
	time.Sleep(trash.AgeMax)
	for _, n := range nodes {
		n.start()
	}
	time.Sleep((sweepRounds + 5) * roundInterval)

	for _, n := range nodes {
		alarms := n.eraser.alarms()
		if len(alarms) != 1 || alarms[0].Group != group {
			w.Fatalf("%s reports %v as fenced, and keeps %v", n.address, alarms, n.eraser.listTrash())
		}
		w.must(n.process.Rename(n.eraser.trash.Path(alarms[0]), n.dataDir("saved")))
		w.must(n.Resume(w.ctx(), "saved"))
	}
	w.counts(nodes[0], "saved", want)
}

func TestOtherSideOfARescueOutlivesTheGroup(t *testing.T) {
	for _, call := range []string{"Replace", "Remove"} {
		for _, healsFirst := range []bool{false, true} {
			t.Run(fmt.Sprint(call, healsFirst), func(t *testing.T) {
				simulate(t, 3, func(w *world) {
					a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
					name := w.create(1, 0, 1, 2)[0]
					backup := w.backup(a, name)
					heal := w.isolate(a)
					w.rescue(a, name)
					w.counts(b, name, 1)
					w.add(b, name)
					if healsFirst {
						heal()
						w.reports(b, name, problemFenced)
						w.reports(c, name, problemFenced)
					}

					if call == "Replace" {
						w.must(a.Replace(w.ctx(), name, bytes.NewReader(backup), a.address))
					} else {
						w.must(a.Remove(w.ctx(), name))
					}
					w.reports(a, name, "")
					if !healsFirst {
						heal()
					}
					w.keepsFenced(name, 2, b, c)
				})
			})
		}
	}
}

func TestNewHostsDoNotStandInForOldVoters(t *testing.T) {
	for _, call := range []string{"Replace", "Remove"} {
		t.Run(call, func(t *testing.T) {
			simulate(t, 5, func(w *world) {
				a, old, fresh := w.nodes[0], w.nodes[1:3], w.nodes[3:]
				name := w.create(1, 0, 1, 2)[0]
				backup := w.backup(a, name)

				// The old hosts are cut off, and continue at other addresses. Empty hosts take theirs.
				heal := w.split(old...)
				for i, n := range old {
					n.stop()
					fresh[i].stop()
					fresh[i].address = n.address
					fresh[i].start()
					n.address = "old" + n.address
					n.start()
				}
				w.must(old[0].Locate(w.ctx(), fresh[1].address, old[1].address))

				if call == "Replace" {
					w.must(a.Replace(w.ctx(), name, bytes.NewReader(backup), w.addresses(0, 3, 4)...))
				} else {
					w.refused(a.Remove(w.ctx(), name), ErrUnconfirmed)
					w.must(a.Restore(w.ctx(), name, bytes.NewReader(backup), w.addresses(0, 3, 4)...))
				}
				w.counts(old[0], name, 1)
				w.add(old[0], name)

				heal()
				w.keepsFenced(name, 2, old...)
			})
		})
	}
}

func TestAbandonedVotersDoNotEndARescuedGroup(t *testing.T) {
	for _, call := range []string{"Replace", "Remove"} {
		t.Run(call, func(t *testing.T) {
			simulate(t, 3, func(w *world) {
				a, b := w.nodes[0], w.nodes[1]
				name := w.create(1, 0, 1, 2)[0]
				backup := w.backup(a, name)
				heal := w.isolate(a)
				w.rescue(a, name)

				if call == "Remove" {
					w.must(b.Remove(w.ctx(), name))
				}
				w.must(b.Replace(w.ctx(), name, bytes.NewReader(backup), w.addresses(1, 2)...))
				w.add(a, name)

				heal()
				w.keepsFenced(name, 2, a)
			})
		})
	}
}

// Neither host can know of the other's call. The side that has more writes, or the lower ID, has no advantage.
func TestLaterOfTwoRescuesFencesTheEarlier(t *testing.T) {
	for first := range 2 {
		simulate(t, 3, func(w *world) {
			earlier, later := w.nodes[first], w.nodes[1-first]
			name := w.create(1, 0, 1, 2)[0]
			for _, n := range w.nodes {
				w.counts(n, name, 1)
			}

			// The index of a recovery follows the clock only if that is plausible, and a simulated one begins in 2000.
			for _, n := range w.nodes {
				n.stop()
			}
			time.Sleep(30 * 365 * 24 * time.Hour)
			for _, n := range w.nodes {
				n.start()
			}

			heals := []func(){w.isolate(earlier), w.isolate(later)}
			w.rescue(earlier, name)
			w.add(earlier, name)
			time.Sleep(time.Second)
			w.rescue(later, name)
			for _, heal := range heals {
				heal()
			}

			w.await("the earlier side is fenced", func() bool { return earlier.problem(name) == problemFenced })
			w.counts(later, name, 1)
			w.keepsFenced(name, 2, earlier)
		})
	}
}

func TestCallsAfterTheSuccessorIsRemovedKeepFencedWrites(t *testing.T) {
	for _, history := range []string{"ReplaceGroup twice", "Restore and RemoveGroup"} {
		t.Run(history, func(t *testing.T) {
			simulate(t, 3, func(w *world) {
				old, b, empty := w.nodes[0], w.nodes[1], w.nodes[2]
				name := w.create(1, 0)[0]
				first, id := w.backup(old, name), w.replica(old, name).Cluster()
				w.add(old, name)
				second := w.backup(old, name)
				w.introduce()

				heal := w.isolate(old)
				last := func() error { return b.RemoveGroup(w.ctx(), name, id) }
				if history == "ReplaceGroup twice" {
					w.must(b.ReplaceGroup(w.ctx(), name, id, bytes.NewReader(first), b.address))
					last = func() error { return b.ReplaceGroup(w.ctx(), name, id, bytes.NewReader(second), b.address) }
				} else {
					w.must(b.Restore(w.ctx(), name, bytes.NewReader(first), b.address))

					// With an empty host at the voter's address, the call makes only one attempt.
					address := old.address
					old.relocate("old:1")
					empty.relocate(address)
					w.refused(b.RemoveGroup(w.ctx(), name, id), ErrUnconfirmed)
				}
				w.counts(old, name, 2)
				w.add(old, name)
				w.must(b.Remove(w.ctx(), name))

				heal()
				w.reports(old, name, problemFenced)
				w.must(last())
				w.keepsFenced(name, 3, old)
			})
		})
	}
}

func TestEarlierDrillIsNoSuccessor(t *testing.T) {
	for _, call := range []string{"Replace", "Remove"} {
		t.Run(call, func(t *testing.T) {
			simulate(t, 2, func(w *world) {
				a, spare := w.nodes[0], w.nodes[1]
				name := w.create(1, 0)[0]
				backup := w.backup(a, name)
				w.must(spare.Restore(w.ctx(), name, bytes.NewReader(backup), spare.address))
				w.introduce()
				w.must(spare.Remove(w.ctx(), name))

				if call == "Replace" {
					w.must(a.Replace(w.ctx(), name, bytes.NewReader(backup), a.address))
				} else {
					w.must(a.Remove(w.ctx(), name))
				}
				w.allReport(name, "")
			})
		})
	}
}
