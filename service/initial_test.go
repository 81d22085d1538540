package service

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
)

// hallOf returns a service whose state is the free seats.
func hallOf(seats ...string) *Service[[]string] {
	s := &Service[[]string]{Name: "hall", New: func() *[]string { return new(slices.Clone(seats)) }}
	Command(s, "buy", func(free *[]string, _ Entry, _ struct{}) (int, error) {
		if len(*free) == 0 {
			return 0, errors.New("sold out")
		}
		*free = (*free)[1:]
		return len(*free), nil
	})
	Query(s, "free", func(free *[]string, _ struct{}) (string, error) { return strings.Join(*free, " "), nil })
	return s
}

func (c *bubbleCluster) startAll(s *Service[[]string], members ...int) {
	c.t.Helper()
	for _, i := range members {
		if err := c.start(i, s); err != nil {
			c.t.Fatal(err)
		}
	}
	time.Sleep(settleTime)
}

// foundWithAMajority lets two of three founders begin, as v0.10.0 did. Its clusters may have a founder that has never run.
func foundWithAMajority(env *serverenv.Env) { env.GuardsFounding = true }

func (c *bubbleCluster) buy() {
	c.t.Helper()
	if status, _ := c.post(0, "/v1/call/buy", ""); status != http.StatusOK {
		c.fail("no seat was sold")
	}
}

func (c *bubbleCluster) wantFree(seats string) {
	c.t.Helper()
	for i := range c.members {
		if _, got := c.post(i, "/v1/call/free", ""); got != fmt.Sprintf("%q", seats) {
			c.t.Errorf("member %d has the seats %.40s, want %.40q", i, got, seats)
		}
	}
}

func (c *bubbleCluster) snapshotIndex(i int) core.Index {
	st, err := c.members[i].running.Status(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return st.Snapshot.Index
}

func TestEditedNewKeepsHistory(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		lastSeat string
		held     bool
		inLog    bool
	}{
		"in the log":         {lastSeat: "c", inLog: true},
		"without a revision": {lastSeat: "c", held: true},
		"above an entry":     {lastSeat: strings.Repeat("c", 600<<10)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newBubbleCluster(t, 1, 3)
				c.held = test.held
				c.prepare = foundWithAMajority
				c.startAll(hallOf("a", "b", test.lastSeat), 0, 1)
				c.buy()
				if !test.inLog {
					time.Sleep(settleTime) // the snapshot follows the founding
				} else if c.snapshotIndex(0) != 0 {
					t.Error("a needless snapshot was taken")
				}

				// The third founder is late, and has only ever run the edited build.
				c.startAll(hallOf("x"), 2)
				c.wantFree("b " + test.lastSeat)
				c.startAll(hallOf("x"), 0, 1, 2)
				c.wantFree("b " + test.lastSeat)
			})
		})
	}
}

func TestFoundersAgreeOnOneInitialState(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newBubbleCluster(t, 1, 3)
		for i := range c.members {
			if err := c.start(i, hallOf("a", fmt.Sprint(i))); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(settleTime)
		leader := c.members[0].running.Leadership().Leader
		c.buy()
		c.wantFree(fmt.Sprint(int(leader) - 1))
	})
}

// A build with other types may be unable to read the initial state, so a new member must not get it.
func TestChangedSchemaDropsTheInitialState(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newBubbleCluster(t, 1, 3)
		c.startAll(hallOf("a", "b"), 0, 1, 2)
		c.buy()
		next := hallOf("a", "b")
		next.Version = 2
		c.startAll(next, 0, 1, 2)

		for i, m := range c.members {
			if st, _ := m.running.Status(t.Context()); st.First == 1 {
				t.Errorf("member %d could still send the initial state", i)
			}
		}
		c.wantFree("b")
	})
}

func suppressFirstSnapshot(opened daemon.Instance) {
	i := opened.(*instance)
	i.recordSchema.Do(func() { i.check.Finish(i.machine.Logger) })
}

// A directory with commands, but with neither the initial state nor a snapshot, is what earlier releases leave.
func TestEarlierDirectoryGetsASnapshotWithTheRevision(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newBubbleCluster(t, 1, 3)
		c.held = true
		c.earlier = true
		c.startAll(hallOf("a", "b"), 0, 1, 2)
		c.buy()
		c.earlier = false
		c.startAll(hallOf("a", "b"), 0, 1, 2)

		// A rollback must still be able to undo an edit of New that came with the upgrade.
		c.startAll(hallOf("x"), 0)
		c.startAll(hallOf("a", "b"), 0)
		c.wantFree("b")

		c.held = false
		c.startAll(hallOf("a", "b"), 0, 1, 2)
		for i, m := range c.members {
			st, _ := m.running.Status(t.Context())
			settings, _ := m.running.Settings(t.Context())
			if st.First == 1 || settings.Limits.TrailingBytes == 0 {
				t.Errorf("member %d could send its log from %d on, and keeps %d bytes", i, st.First, settings.Limits.TrailingBytes)
			}
		}
		c.startAll(hallOf("x"), 0, 1, 2)
		c.wantFree("b")
	})
}

// After a snapshot, a member without a log never replays its start, on which the member's build may have another result.
func TestMemberWithoutALogGetsTheSnapshot(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		take    func(c *bubbleCluster, i int) error
		restart bool
	}{
		"kvctl snapshot":       {take: (*bubbleCluster).takeSnapshot},
		"and then a restart":   {take: (*bubbleCluster).takeSnapshot, restart: true},
		"right after a backup": {take: (*bubbleCluster).takeBackupAndSnapshot},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// The log of an earlier release lacks the initial state, so a replay would begin with the edited New.
				c := newBubbleCluster(t, 1, 3)
				c.held = true
				c.earlier = true
				c.prepare = foundWithAMajority
				c.startAll(hallOf("a", "b"), 0, 1)
				c.buy()
				time.Sleep(settleTime)
				for i := range 2 {
					if err := test.take(c, i); err != nil {
						t.Fatal(err)
					}
				}

				if test.restart {
					c.startAll(hallOf("x"), 0, 1)
					time.Sleep(settleTime)
				}
				c.startAll(hallOf("x"), 2)
				c.wantFree("b")
			})
		})
	}
}

func (c *bubbleCluster) takeSnapshot(i int) error {
	if status, response := c.post(i, "/v1/snapshot", ""); status != http.StatusOK {
		return errors.New(response)
	}
	return nil
}

// takeBackupAndSnapshot asks for a snapshot when the backup has just taken one, so that no new one is needed.
func (c *bubbleCluster) takeBackupAndSnapshot(i int) error {
	_, err := c.members[i].running.Backup(c.t.Context(), io.Discard)
	return errors.Join(err, c.takeSnapshot(i))
}

// Only the first snapshot gives up the log that is kept for slow followers.
func TestLaterSnapshotsKeepTheTrailingLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newBubbleCluster(t, 1, 3)
		c.startAll(hallOf("a", "b", "c"), 0, 1, 2)
		var firsts []core.Index
		for range 2 {
			c.buy()
			if err := c.takeSnapshot(0); err != nil {
				t.Fatal(err)
			}
			st, _ := c.members[0].running.Status(t.Context())
			firsts = append(firsts, st.First)
		}
		if firsts[0] == 1 || firsts[1] != firsts[0] {
			t.Errorf("after two snapshots, the log has begun at the entries %d", firsts)
		}
	})
}

func TestRevisionIsShown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newBubbleCluster(t, 1, 1)
		c.startAll(hallOf("a"), 0)
		revision := c.members[0].running.Version().Revision
		for path, format := range map[string]string{
			"/v1/status": `"service_revision":%d`,
			"/metrics":   "\nseaworthy_service_revision %d\n",
			"/":          "service revision %d",
		} {
			w := httptest.NewRecorder()
			c.members[0].handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1"+path, nil))
			if want := fmt.Sprintf(format, revision); !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s lacks %q:\n%s", path, want, w.Body)
			}
		}
	})
}
