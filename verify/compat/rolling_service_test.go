package compat

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
)

// buildHallAt builds testdata/hall against the library of a commit.
func buildHallAt(t *testing.T, commit string) string {
	t.Helper()
	files, err := gocmd.CommitFiles(t.Context(), ".", commit)
	if err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	if err := errors.Join(os.CopyFS(dir, files), os.CopyFS(filepath.Join(dir, "hall"), os.DirFS("testdata/hall"))); err != nil {
		t.Fatal(err)
	}

	program := filepath.Join(dir, "hall.exe")
	execute(t, 0, "go", "build", "-C", dir, "-o", program, "./hall")
	return program
}

// hallCluster is three processes of testdata/hall.
type hallCluster struct {
	t         *testing.T
	dir       string
	audit     bool
	zone      string // of the hosts
	today     string // the program on today's library, which has to set that zone itself
	env       []string
	members   []string
	addresses []string
	replicas  [3]*process
}

// restart starts replica i with a program. It first kills the replica if that runs, and checks its log for alarms.
func (c *hallCluster) restart(i int, program string) {
	if c.replicas[i] != nil {
		c.replicas[i].kill()
	}

	id := strconv.Itoa(i + 1)
	args := []string{"start", "--id", id, "--dir", filepath.Join(c.dir, id), "--compare-interval=100ms"}
	running, cancel := context.WithTimeout(c.t.Context(), hangTimeout)
	cmd := exec.CommandContext(running, program, append(args, c.members...)...)
	cmd.Env = append(os.Environ(), fmt.Sprint("AUDIT=", c.audit), "TZ="+c.zone)
	if program == c.today {
		cmd.Env = append(cmd.Env, "ZONE="+c.zone)
	}
	cmd.Env = append(cmd.Env, c.env...)
	var log bytes.Buffer
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}

	c.replicas[i] = &process{c.addresses[i], running, sync.OnceFunc(func() {
		cancel()
		_ = cmd.Wait() // it has been killed
		if c.t.Failed() || strings.Contains(log.String(), "level=ERROR") {
			c.t.Errorf("the log of replica %s:\n%s", id, &log)
		}
	})}
	c.t.Cleanup(c.replicas[i].kill)
}

// ask repeats a request at replica i until it succeeds.
func (c *hallCluster) ask(i int, method, path string) (body []byte) {
	at := c.replicas[i].client(c.t)
	retry(c.t, func(ctx context.Context) (err error) {
		body, err = at.Call(ctx, method, path, nil)
		return err
	})
	return body
}

func (c *hallCluster) metric(i int, name string) int {
	found := regexp.MustCompile(`(?m)^seaworthy_` + name + ` (\d+)$`).FindSubmatch(c.ask(i, http.MethodGet, "/metrics"))
	if found == nil {
		c.t.Fatalf("there is no metric %s", name)
	}
	n, _ := strconv.Atoi(string(found[1]))
	return n
}

// awaitProgress waits until a counter has risen by five.
func awaitProgress(t *testing.T, counter func() int) {
	t.Helper()
	want := counter() + 5
	retry(t, func(context.Context) error {
		if got := counter(); got < want {
			return fmt.Errorf("the count is %d, want %d", got, want)
		}
		return nil
	})
}

// An unchanged service moves from the previous release to today's library, one replica at a time and under writes. One
// replica is rolled back on the way. From each earlier release, all replicas are stopped and upgraded together. Either way, one
// replica starts from a snapshot of the release, and one replays its whole log. Afterwards, the state does not depend on
// Service.New, nor does a snapshot on the hosts' time zone.
func TestRollingUpgradeOfAService(t *testing.T) {
	testsize.FullOnly(t)
	releases := must(gocmd.Releases("../.."))[1:] // v0.1.0 has no services
	beforeV09 := releases[:slices.IndexFunc(releases, func(r gocmd.Release) bool { return r.Version == "v0.9.0" })]
	if !testsize.Full() {
		releases = releases[len(releases)-1:] // Each release has to be compiled.
	}

	today := build(t, "verify/compat/testdata/hall")
	for _, release := range releases {
		t.Run(release.Version, func(t *testing.T) {
			released := buildHallAt(t, release.Commit)
			c := &hallCluster{t: t, dir: t.TempDir(), audit: release.Version != "v0.3.0"} // that prints an address in an Entry
			c.today = today
			c.zone = "Europe/Berlin"
			c.env = []string{"ROWS=ab"}
			for i := range c.replicas {
				c.addresses = append(c.addresses, freeAddress(t))
				c.members = append(c.members, fmt.Sprintf("--member=%d=%s,%s", i+1, freeAddress(t), c.addresses[i]))
			}
			for i := range c.replicas {
				c.restart(i, released)
			}

			c.ask(0, http.MethodGet, "/readyz")
			session := decodeAll[struct{ Session uint64 }](t, c.ask(0, http.MethodPost, "/v1/sessions"))[0].Session
			call[string](t, c.replicas[0], "book", "0", inSession(session, 1)...)
			weekLater := call[string](t, c.replicas[0], "repeat", beforeSummerTime)
			booked, stop := c.bookSeats()
			defer stop()

			if release == releases[len(releases)-1] {
				c.upgradeInTurn(released, booked)
			} else {
				c.upgradeTogether(booked)
			}
			stop()

			state := c.ask(0, http.MethodGet, "/v1/call/all")
			sold := decodeAll[struct{ Sold []int }](t, state)[0].Sold
			if len(sold) != booked()+1 || !slices.IsSorted(sold) || len(slices.Compact(sold)) != len(sold) {
				t.Errorf("seats 0 to %d were booked, and these are sold: %d", booked(), sold)
			}
			for i, p := range c.replicas {
				if !bytes.Equal(c.ask(i, http.MethodGet, "/v1/call/all"), state) || c.metric(i, "divergences_total") > 0 {
					t.Errorf("replica %d has another state, or has raised the alarm", i+1)
				}
				if _, reply := p.post(t, "/v1/call/book", "0", inSession(session, 1)...); string(reply) != "\"***\"\n" {
					t.Errorf("replica %d repeats the release's reply as %q", i+1, reply)
				}
			}

			// v0.9.0 has today's service revision. An upgrade from an earlier release raises it, which makes each replica take a
			// snapshot.
			if slices.Contains(beforeV09, release) {
				c.awaitSnapshots()
			}
			wantWeekLater := "2027-04-03T20:00:00+02:00"
			if release.Version == "v0.9.0" {
				wantWeekLater = "2027-04-03T20:00:00+01:00" // Its clusters have fixed offsets, which ignore summer time.
			}
			if got := call[string](t, c.replicas[0], "repeat", beforeSummerTime); got != wantWeekLater || got != weekLater {
				t.Errorf("a week later is %s, and was %s in the release; want %s", got, weekLater, wantWeekLater)
			}
			c.checkOnOtherHosts(today)
		})
	}
}

// upgradeInTurn restarts one replica at a time with today's program, and rolls the first one back once.
func (c *hallCluster) upgradeInTurn(released string, booked func() int) {
	for _, step := range []struct {
		replica  int
		program  string
		snapshot bool
	}{{0, c.today, false}, {0, released, true}, {0, c.today, false}, {1, c.today, true}, {2, c.today, false}} {
		awaitProgress(c.t, booked)
		if step.snapshot {
			c.ask(step.replica, http.MethodPost, "/v1/snapshot")
		}
		c.restart(step.replica, step.program)
		c.awaitComparisons(step.replica)
	}
}

// upgradeTogether stops all replicas, and then starts them with today's program.
func (c *hallCluster) upgradeTogether(booked func() int) {
	awaitProgress(c.t, booked)
	c.ask(1, http.MethodPost, "/v1/snapshot")
	awaitProgress(c.t, booked)
	for _, p := range c.replicas {
		p.kill()
	}

	for i := range c.replicas {
		c.restart(i, c.today)
	}
	for i := range c.replicas {
		c.awaitComparisons(i)
	}
}

// awaitComparisons waits until replica i is ready, and has passed several checkpoints.
func (c *hallCluster) awaitComparisons(i int) {
	c.ask(i, http.MethodGet, "/readyz")
	awaitProgress(c.t, func() int { return c.metric(i, "checkpoint_duration_seconds_count") })
}

const beforeSummerTime = `"2027-03-27T20:00:00+01:00"`

func (c *hallCluster) awaitSnapshots() {
	for i := range c.replicas {
		retry(c.t, func(context.Context) error {
			if c.metric(i, "snapshot_index") == 0 {
				return fmt.Errorf("replica %d has no snapshot", i+1)
			}
			return nil
		})
	}
}

// checkOnOtherHosts restarts the upgraded replicas with another initial state, and then in another time zone.
func (c *hallCluster) checkOnOtherHosts(program string) {
	t := c.t
	state := c.ask(0, http.MethodGet, "/v1/call/all")
	restartAll := func(zone string, env ...string) {
		c.zone = zone
		c.env = env
		for i := range c.replicas {
			c.restart(i, program)
			if got := c.ask(i, http.MethodGet, "/v1/call/all"); !bytes.Equal(got, state) {
				t.Errorf("in %s with %v, replica %d has the state %.200s, want %.200s", zone, env, i+1, got, state)
			}
		}
	}
	restartAll("Europe/Berlin", "ROWS=abc")

	// The arguments of an upgraded cluster keep the host's zone, so none may be left to replay in another.
	for i := range c.replicas {
		c.ask(i, http.MethodPost, "/v1/snapshot")
	}
	restartAll("America/New_York", "ROWS=abc")
}

// bookSeats books the seats from 1 on until stop is called. booked returns the last one that has been acknowledged.
func (c *hallCluster) bookSeats() (booked func() int, stop func()) {
	caller, err := service.NewClient(client.Config{Addresses: c.addresses})
	if err != nil {
		c.t.Fatal(err)
	}
	book := service.Command[int, int, string](new(service.Service[int]), "book", nil)

	var last atomic.Int32
	var stopping atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		defer caller.Close()
		ctx, cancel := context.WithTimeout(c.t.Context(), hangTimeout)
		defer cancel()
		for !stopping.Load() {
			if key, err := book.Call(ctx, caller, int(last.Load())+1); key != "***" {
				c.t.Errorf("a booking has returned %q, %v", key, err)
				return
			}
			last.Add(1)
			time.Sleep(10 * time.Millisecond)
		}
	})
	return func() int { return int(last.Load()) }, func() {
		stopping.Store(true)
		writer.Wait()
	}
}
