package multiraft

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/trash"
)

// passDay lets the time pass after which replicas that are set aside expire. The hosts are down for most of it.
func (w *world) passDay() {
	for _, n := range w.nodes {
		n.stop()
	}
	time.Sleep(trash.AgeMax)
	for _, n := range w.nodes {
		n.start()
	}
	time.Sleep((sweepRounds + 5) * roundInterval)
}

// allReport waits until every node reports the given kind of problem.
func (w *world) allReport(group, kind string) {
	w.Helper()
	for _, n := range w.nodes {
		w.reports(n, group, kind)
	}
}

// resolves checks that a Remove on the loser ends a contest, and that no repetition affects the winner.
func (w *world) resolves(group string, winner *node, count uint64, losers ...*node) {
	w.Helper()
	w.must(losers[0].Remove(w.ctx(), group))
	w.allReport(group, "")
	w.empty(losers...)
	for _, n := range w.nodes {
		if !slices.Contains(n.Groups(), group) {
			w.refused(n.Remove(w.ctx(), group), ErrExists)
		}
	}
	w.counts(winner, group, count)
}

func TestIgnorantHostStopsNoGroup(t *testing.T) {
	restore := func(w *world, n *node, name string, backup []byte) {
		w.must(n.Restore(w.ctx(), name, bytes.NewReader(backup), n.address))
	}
	for title, begin := range map[string]func(w *world, n *node, name string, backup []byte){
		"Restore": restore,
		"Restore behind a partition": func(w *world, n *node, name string, backup []byte) {
			w.introduce()
			defer w.isolate(n)()
			restore(w, n, name, backup)
		},
		"Create": func(w *world, n *node, name string, _ []byte) {
			w.must(n.Create(w.ctx(), name, n.address))
			w.add(n, name)
		},
	} {
		for _, givesUp := range []string{"before they meet", "the new group", "the old group"} {
			t.Run(title+"/"+givesUp, func(t *testing.T) {
				simulate(t, 4, func(w *world) {
					a, b, spare, third := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
					name := w.create(1, 0, 1)[0]
					begin(w, spare, name, w.backup(a, name))
					w.add(a, name)
					if givesUp == "before they meet" {
						w.must(spare.Remove(w.ctx(), name))
						w.introduce()
						w.counts(a, name, 2)
						w.allReport(name, "")
						w.must(a.Remove(w.ctx(), name))
						w.allReport(name, "")
						return
					}

					w.introduce()
					w.allReport(name, problemContested)
					w.counts(a, name, 2)
					w.counts(spare, name, 1)
					w.refused(third.Remove(w.ctx(), name), ErrExists)
					if givesUp == "the new group" {
						w.resolves(name, a, 2, spare)
					} else {
						w.resolves(name, spare, 1, a, b)
					}
				})
			})
		}
	}
}

func TestRepeatedRemoveSparesASilentGroup(t *testing.T) {
	simulate(t, 3, func(w *world) {
		voter := w.nodes[0]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(w.nodes[2], name, 1)
		backup := w.backup(voter, name)
		voter.stop()
		voter.wipe()
		heal := w.isolate(voter)
		voter.start()
		w.must(voter.Restore(w.ctx(), name, bytes.NewReader(backup), voter.address))
		heal()
		w.allReport(name, problemContested)
		w.must(voter.Remove(w.ctx(), name))

		heal = w.isolate(voter)
		time.Sleep(30 * time.Second)
		w.refused(voter.Remove(w.ctx(), name), ErrExists)
		heal()
		w.must(voter.Drain(w.ctx(), voter.address, voter.address))
		w.counts(voter, name, 1)
	})
}

func TestRemoveOnAFormerHostDoesNotChooseByWhoAnswers(t *testing.T) {
	simulate(t, 3, func(w *world) {
		former, heir, spare := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(1, 0)[0]
		w.must(former.Move(w.ctx(), name, former.address, heir.address))
		heal := w.isolate(heir)
		w.must(spare.Restore(w.ctx(), name, bytes.NewReader(w.backup(heir, name)), spare.address))
		w.introduce()
		w.refused(former.Remove(w.ctx(), name), ErrExists)

		heal()
		drill := w.replica(spare, name).Cluster()
		for range 2 {
			w.must(former.RemoveGroup(w.ctx(), name, drill))
		}
		w.allReport(name, "")
		w.counts(heir, name, 1)
	})
}

// A host keeps only tombstonesMax records of removed groups.
func TestRepeatedRemoveNeedsNoRecord(t *testing.T) {
	simulate(t, 2, func(w *world) {
		live, spare := w.nodes[0], w.nodes[1]
		name := w.create(1, 0)[0]
		w.must(spare.Restore(w.ctx(), name, bytes.NewReader(w.backup(live, name)), spare.address))
		w.introduce()
		w.must(spare.Remove(w.ctx(), name))

		w.must(spare.table.forget(name))
		w.refused(spare.Remove(w.ctx(), name), ErrExists)
		w.counts(live, name, 1)
	})
}

func TestOnlyReplaceEndsASparedGroupWhoseHostsAreSilent(t *testing.T) {
	simulate(t, 2, func(w *world) {
		live, spare := w.nodes[0], w.nodes[1]
		name := w.create(1, 0)[0]
		backup := w.backup(live, name)
		w.must(spare.Restore(w.ctx(), name, bytes.NewReader(backup), spare.address))
		w.introduce()
		w.must(spare.Remove(w.ctx(), name))
		w.refused(live.Drain(w.ctx(), live.address), ErrInvalid)
		w.await("the host counts as drained", func() bool { return spare.catalog.Host(live.Host.address).Drained })

		live.stop()
		time.Sleep(30 * time.Second)
		w.refused(spare.Remove(w.ctx(), name), ErrExists)
		live.start()
		w.counts(live, name, 1)

		live.stop()
		w.must(spare.Replace(w.ctx(), name, bytes.NewReader(backup), spare.address))
		w.must(spare.Remove(w.ctx(), name))
		w.refused(spare.Create(w.ctx(), name, live.address), ErrRemoved)
		w.must(spare.Create(w.ctx(), "new", spare.address))
	})
}

func TestWipedGroupContestsItsNameUntilItIsRemoved(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, spare, third := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(1, 0)[0]
		w.must(spare.Restore(w.ctx(), name, bytes.NewReader(w.backup(a, name)), spare.address))
		wiped := w.replica(spare, name).Cluster()
		w.introduce()
		spare.stop()
		spare.wipe()
		spare.start()
		w.allReport(name, problemContested)
		w.refused(third.Remove(w.ctx(), name), ErrExists)

		err := third.RemoveGroup(w.ctx(), name, wiped)
		w.refused(err, ErrUnconfirmed)
		if errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("the call has waited for a host that answers: %v", err)
		}
		w.allReport(name, "")
		w.counts(a, name, 1)
	})
}

func TestReplaceNamesTheGroupOfItsBackup(t *testing.T) {
	simulate(t, 2, func(w *world) {
		old, stranger := w.nodes[0], w.nodes[1]
		names := w.create(2, 0)
		backup := w.backup(old, names[0])
		w.add(old, names[0])
		for _, name := range names {
			w.must(stranger.Replace(w.ctx(), name, bytes.NewReader(backup), stranger.address))
		}

		w.introduce()
		w.allReport(names[1], problemContested)
		w.counts(old, names[1], 1)
		w.must(old.Replace(w.ctx(), names[1], bytes.NewReader(backup), old.address))
		w.allReport(names[1], "")
		if slices.Contains(stranger.Groups(), names[1]) {
			w.Error("Replace has spared one of the claimants")
		}
		w.keepsFenced(names[0], 2, old)
	})
}

func TestSilentGroupContestsItsName(t *testing.T) {
	simulate(t, 3, func(w *world) {
		dead, b := w.nodes[:2], w.nodes[2]
		name := w.create(1, 0, 1)[0]
		backup := w.backup(dead[0], name)
		w.introduce()
		for _, n := range dead {
			n.stop()
		}

		w.must(b.Restore(w.ctx(), name, bytes.NewReader(backup), b.address))
		w.reports(b, name, problemContested)
		w.mentions(b.Drain(w.within(10*time.Second), dead[0].address), "contested")
		w.must(b.Create(w.ctx(), "new", b.address))

		groups := b.Status(w.ctx()).Catalog
		if len(groups) != 3 || groups[0].ID != w.replica(b, name).Cluster() || len(groups[1].Hosts) != 2 {
			w.Fatalf("the catalog is %+v", groups)
		}
		w.refused(b.RemoveGroup(w.within(5*time.Second), name, groups[1].ID), ErrUnconfirmed)
		w.reports(b, name, "")
		w.must(b.DrainHost(w.ctx(), groups[1].Hosts[0].ID))

		dead[0].start()
		w.reports(dead[0], name, problemFenced)
	})
}

// A catalog goes out of date while its host runs v0.3.0, which removes one group and restores another.
func TestOutdatedCatalogStopsNoGroup(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		name := w.create(1, 0)[0]
		backup := w.backup(a, name)
		w.must(a.Replace(w.ctx(), name, bytes.NewReader(backup), a.address))
		w.introduce()
		b.stop()
		outdated := b.disk.Files()["/"+catalogName]
		b.start()

		w.must(a.Remove(w.ctx(), name))
		w.must(b.Restore(w.ctx(), name, bytes.NewReader(backup), b.address))
		w.add(b, name)
		time.Sleep((sweepRounds + 1) * roundInterval) // the names of the removed replicas now show the proof
		a.stopAsV030()
		b.stopAsV030()
		b.putFile("/"+catalogName, outdated)

		b.start()
		w.counts(b, name, 2)
		if own, _ := b.catalog.Group(name).Find(b.table.group(name).Cluster); own.Fate != catalog.Live {
			w.Errorf("the host publishes %+v", own)
		}
		a.start()
		w.allReport(name, "")
		w.counts(b, name, 2)
	})
}

func TestSecondFoundingKeepsItsWrites(t *testing.T) {
	for _, rolledBack := range []bool{false, true} {
		t.Run(fmt.Sprint("rolledBack=", rolledBack), func(t *testing.T) {
			simulate(t, 2, func(w *world) {
				founder, heir := w.nodes[0], w.nodes[1]
				lose := founder.wipe
				if rolledBack {
					lose = founder.image(founder)
				}
				name := w.create(1, 0)[0]
				w.must(founder.Move(w.ctx(), name, founder.address, heir.address))
				founder.stop()
				lose()
				heal := w.isolate(founder)
				founder.start()
				w.create(1, 0)
				w.add(founder, name)

				founder.stop()
				heal()
				w.passDay()
				w.allReport(name, problemContested)
				w.counts(founder, name, 2)
				w.counts(heir, name, 1)
				if !rolledBack {
					w.resolves(name, heir, 1, founder)
					return
				}

				w.refused(founder.Remove(w.ctx(), name), ErrExists)
				founder.stop()
				w.mentions(heir.Drain(w.within(20*time.Second), founder.address), "contested")
				founder.start()
				w.must(heir.Replace(w.ctx(), name, bytes.NewReader(w.backup(heir, name)), heir.address))
				w.counts(heir, name, 1)
				w.keepsFenced(name, 2, founder)
			})
		})
	}
}

func TestConcurrentFoundersRaiseNoAlarm(t *testing.T) {
	testsize.Slow(t)
	simulate(t, 6, func(w *world) {
		w.introduce()
		tasks.Each(w.nodes, len(w.nodes), func(n *node) {
			time.Sleep(time.Duration(n.site) * time.Millisecond)
			if err := n.Create(w.ctx(), "g", w.addresses(0, 1, 2)...); err != nil {
				w.Error(err)
			}
		})
		for i, n := range w.nodes[:3] {
			w.counts(n, "g", 0)
			w.must(n.Drain(w.ctx(), n.address, w.nodes[3+i].address))
		}

		w.passDay()
		w.allReport("g", "")
		for _, n := range w.nodes {
			if items := n.eraser.listTrash(); len(items) > 0 {
				w.Errorf("%s keeps %v", n.address, items)
			}
		}
	})
}

// copyHosts starts copies of the first three hosts on the next three, and cuts the originals off from all others.
func (w *world) copyHosts(group string) (heal func()) {
	heal = w.split(w.nodes[:3]...)
	for i, n := range w.nodes[3:6] {
		w.counts(w.nodes[i], group, 1)
		n.stop()
		w.nodes[i].image(n)()
		n.start()
	}
	return heal
}

// uniteCopies lets the copies form a quorum, and record their addresses in the membership.
func (w *world) uniteCopies(group string) {
	for i := 1; i < 3; i++ {
		w.must(w.nodes[3].Locate(w.ctx(), w.nodes[i].address, w.nodes[3+i].address))
	}
	w.counts(w.nodes[3], group, 1)
	time.Sleep(20 * time.Second)
	w.placed(group, 3, 4, 5)
}

func TestCallsDoNotTrustTheMembershipOfCopies(t *testing.T) {
	testsize.Slow(t)
	simulate(t, 7, func(w *world) {
		a, dead, copies, spare := w.nodes[0], w.nodes[2], w.nodes[3:6], w.nodes[6]
		name := w.create(1, 0, 1, 2)[0]
		heal := w.copyHosts(name)
		w.uniteCopies(name)
		heal()
		for _, n := range w.nodes[:6] {
			w.reports(n, name, problemContested)
		}
		w.mentions(copies[0].Move(w.within(10*time.Second), name, copies[0].address, spare.address), "copies")

		for _, n := range copies {
			n.stop()
			n.wipe()
			n.start()
		}
		dead.stop()
		w.counts(a, name, 1)
		// The catalog mixes the facts of both histories, so the reason for the wait varies.
		w.refused(a.Drain(w.within(20*time.Second), dead.address, spare.address), context.DeadlineExceeded)

		w.must(a.Replace(w.ctx(), name, bytes.NewReader(w.backup(a, name)), w.addresses(0, 1, 6)...))
		w.must(a.Drain(w.ctx(), dead.address))
	})
}

func TestMoveAmongCopiesLeavesTheOriginalFenced(t *testing.T) {
	simulate(t, 7, func(w *world) {
		follower, leader, copied, spare := w.nodes[0], w.nodes[2], w.nodes[3], w.nodes[6]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(leader, name, 1)
		w.lead(leader, name)
		heal := w.copyHosts(name)
		w.uniteCopies(name)
		w.must(copied.Move(w.ctx(), name, copied.address, spare.address))

		heal()
		w.await("the original is set aside", func() bool { return len(follower.eraser.listTrash()) > 0 })
		w.reports(follower, name, problemFenced)
	})
}

// The hosts do not report this fork. Both sides must keep their data, and Replace must end it.
func TestReplaceEndsTheForkOfARolledBackQuorum(t *testing.T) {
	simulate(t, 3, func(w *world) {
		former, heir, other := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(1, 0)[0]
		former.stop()
		rollBack := former.image(former)
		former.start()
		w.must(former.Move(w.ctx(), name, former.address, heir.address))

		former.stop()
		rollBack()
		heal := w.isolate(heir)
		former.start()
		w.counts(former, name, 1)
		w.add(former, name)
		w.must(former.Move(w.ctx(), name, former.address, other.address))

		heal()
		w.introduce()
		w.counts(heir, name, 1)
		w.counts(other, name, 2)
		w.must(heir.Replace(w.ctx(), name, bytes.NewReader(w.backup(heir, name)), heir.address))
		w.await("the other side has stopped", func() bool { return len(other.Groups()) == 0 })
		w.counts(heir, name, 1)
	})
}

func TestRunningHostsDoNotYieldToTheirCopies(t *testing.T) {
	testsize.Slow(t)
	simulate(t, 6, func(w *world) {
		originals, copies := w.nodes[:3], w.nodes[3:]
		name := w.create(1, 0, 1, 2)[0]
		heal := w.copyHosts(name)

		heal()
		w.allReport(name, problemContested)
		for _, n := range w.nodes {
			w.refused(n.Remove(w.ctx(), name), ErrExists)
		}
		time.Sleep(30 * time.Second)
		for i, n := range originals {
			w.add(n, name)
			w.counts(n, name, uint64(2+i))
		}

		for _, n := range copies {
			n.stop()
		}
		for _, n := range originals {
			w.reports(n, name, "")
			n.stop()
			n.start()
			w.counts(n, name, 4)
		}
		w.placed(name, 0, 1, 2)
	})
}

func TestContestIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	var c contestLog
	logger := slog.New(slog.NewTextHandler(&log, nil))
	alarms := []Problem{{Group: "g", Detail: "several groups"}}
	for _, now := range [][]Problem{alarms, alarms, nil, alarms} {
		c.log(logger, now)
	}
	if got := strings.Count(log.String(), "contested"); got != 2 {
		t.Errorf("two contests are logged as:\n%s", &log)
	}
}

func TestRepeatedRemoveWaitsWhateverTheNameHasHadBefore(t *testing.T) {
	testsize.Slow(t)
	for history, prepare := range map[string]func(w *world, a, spare *node) (name string){
		"a drill that was given up": func(w *world, a, spare *node) string {
			name := w.create(1, 0, 1, 2)[0]
			w.must(spare.Restore(w.ctx(), name, bytes.NewReader(w.backup(a, name)), spare.address))
			w.introduce()
			w.must(spare.Remove(w.ctx(), name))
			return name
		},
		"a group whose disk was wiped": func(w *world, a, spare *node) string {
			name := w.create(1, 3)[0]
			backup := w.backup(spare, name)
			w.introduce()
			spare.stop()
			spare.wipe()
			spare.start()
			time.Sleep(5 * time.Second)
			w.must(a.Restore(w.ctx(), name, bytes.NewReader(backup), w.addresses(0, 1, 2)...))
			return name
		},
	} {
		t.Run(history, func(t *testing.T) {
			simulate(t, 4, func(w *world) {
				a := w.nodes[0]
				name := prepare(w, a, w.nodes[3])
				time.Sleep(time.Minute)

				heal := w.split(w.nodes[1], w.nodes[2])
				for range 2 {
					time.Sleep(20 * time.Second)
					w.refused(a.Remove(w.within(20*time.Second), name), context.DeadlineExceeded)
				}
				heal()
				w.must(a.Remove(w.ctx(), name))
			})
		})
	}
}

// A drill of the same name proves nothing about a group, whenever it ends and whichever host repeats the call.
func TestRepeatedRemoveNeedsProofDespiteADrill(t *testing.T) {
	for i, test := range []struct {
		drillEnds string // relative to the first call
		known     bool   // that call knows of the drill
		repeatAt  int
	}{
		{"before", false, 0}, {"before", false, 3}, {"before", true, 0}, {"before", true, 3},
		{"after", false, 0}, {"after", false, 3}, {"after", true, 0}, {"after", true, 3},
		{"never", true, 0},
	} {
		if testsize.Quick() && i%4 != 0 {
			continue
		}
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			simulate(t, 4, func(w *world) {
				a, spare := w.nodes[0], w.nodes[3]
				name := w.create(1, 0, 1, 2)[0]
				w.must(spare.Restore(w.ctx(), name, bytes.NewReader(w.backup(a, name)), spare.address))
				if test.known {
					w.introduce()
				}
				if test.drillEnds == "before" {
					w.must(spare.Remove(w.ctx(), name))
				}

				heal := w.split(w.nodes[1], w.nodes[2])
				w.refused(a.Remove(w.within(10*time.Second), name), ErrUnconfirmed)
				_, _ = a.Placement(w.within(10*time.Second), spare.address) // the other hosts are silent
				if test.drillEnds == "after" {
					w.must(spare.Remove(w.ctx(), name))
				}
				w.refused(w.nodes[test.repeatAt].Remove(w.within(10*time.Second), name), ErrUnconfirmed)

				heal()
				w.must(w.nodes[test.repeatAt].Remove(w.ctx(), name))
				if test.drillEnds == "never" {
					w.counts(spare, name, 1)
				}
			})
		})
	}
}

func TestRemoveDoesNotSucceedWhileTheRestoredGroupServes(t *testing.T) {
	simulate(t, 3, func(w *world) {
		old, b, other := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(1, 0)[0]
		backup, id := w.backup(old, name), w.replica(old, name).Cluster()
		w.introduce()
		old.stop()
		w.must(b.Restore(w.ctx(), name, bytes.NewReader(backup), b.address))
		w.refused(other.RemoveGroup(w.within(5*time.Second), name, id), ErrUnconfirmed)
		old.start()
		w.refused(other.Remove(w.ctx(), name), ErrExists)
		w.must(other.RemoveGroup(w.ctx(), name, id))

		for _, n := range []*node{other, old} {
			w.refused(n.Remove(w.ctx(), name), ErrExists)
		}
		w.counts(b, name, 1)
	})
}
