package service

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A bubbleCluster runs builds of a service as the command start does, on the simulated network and disks of a
// testing/synctest bubble.
type bubbleCluster struct {
	t        *testing.T
	network  *streams.Network
	members  []*bubbleMember
	founding []core.Member
	held     bool // as with --max-cluster-version=1
	earlier  bool // as with a release that takes no first snapshot
	timeline strings.Builder
	// prepare and opened, if not nil, change the environment of a member before and after the program has filled it in.
	prepare, opened func(*serverenv.Env)
}

type bubbleMember struct {
	disk    *hardware.Disk
	build   int
	running *server.Server
	handler http.Handler
	host    *streams.Host
	redis   daemon.RedisServer
	stop    func() // nil while it is down
}

func newBubbleCluster(t *testing.T, seed uint64, size int) *bubbleCluster {
	c := &bubbleCluster{t: t, network: streams.New(streams.Options{Seed: seed, Delay: time.Millisecond})}
	for i := range size {
		disk := hardware.New(hardware.Options{Seed: seed, SyncTime: time.Millisecond, SegmentBytes: 16 << 10})
		c.members = append(c.members, &bubbleMember{disk: disk})
		c.founding = append(c.founding, core.Member{ID: core.ReplicaID(i + 1), Address: fmt.Sprintf("10.0.0.%d:7000", i+1)})
		c.network.Route(fmt.Sprint("10.0.0.", i+1), streams.Site(i))
	}
	t.Cleanup(func() {
		for i := range c.members {
			c.stop(i)
		}
		time.Sleep(time.Minute) // the network's timers end
	})
	return c
}

func (c *bubbleCluster) fail(format string, args ...any) {
	c.t.Helper()
	c.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), &c.timeline)
}

func (c *bubbleCluster) stop(i int) {
	if m := c.members[i]; m.stop != nil {
		m.stop()
		m.stop = nil
	}
}

// cut separates two members until heal is called.
func (c *bubbleCluster) cut(a, b int) (heal func()) {
	there := c.network.Cut(streams.Site(a), streams.Site(b))
	back := c.network.Cut(streams.Site(b), streams.Site(a))
	return func() {
		there()
		back()
	}
}

var bubbleStarts atomic.Int64

// start restarts a member with a build. It returns an error if the build refuses the member's data.
func (c *bubbleCluster) start(i int, s *Service[[]string]) error {
	c.stop(i)
	m := c.members[i]
	dir := filepath.FromSlash(fmt.Sprint("/simulated-edits/", bubbleStarts.Add(1)))
	disk := m.disk.Start(dir)
	unmount := system.Mount(dir, disk)
	host := c.network.NewHost(streams.Site(i), "")
	exit := func() {
		host.Kill(false)
		disk.Kill(false)
		unmount()
	}

	config := server.Config{ID: c.founding[i].ID, Cluster: 1, Dir: dir, Founding: c.founding, Address: c.founding[i].Address,
		Listener: host.Listen(c.founding[i].Address), TrustNetwork: true, Logger: slog.New(slog.DiscardHandler)}
	config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := host.Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return conn, nil
	}
	if c.held {
		config.ClusterVersionMax = 1
	}

	var setup *daemon.Setup
	var program daemon.App
	embedded := daemon.Embed(c.t.Context(), func(s *daemon.Setup, a daemon.App) {
		setup = s
		program = a
	})
	s.Run(embedded, []string{"start", "--id=1", "--dir=" + dir, "--member=1=127.0.0.1:7000,127.0.0.1:7001"}, io.Discard, c.t.Output())
	setup.Logger = config.Logger
	if c.prepare != nil {
		c.prepare(serverenv.EnvOf(&config))
	}
	instance, err := program.Open(&config, 1)
	if err != nil {
		exit()
		return err
	}
	if c.earlier {
		suppressFirstSnapshot(instance)
	}
	if c.opened != nil {
		c.opened(serverenv.EnvOf(&config))
	}
	running, err := server.Start(config)
	if err != nil {
		err = errors.Join(err, instance.Close())
		exit()
		return err
	}
	frontend, err := instance.Serve(running, setup)
	if err != nil {
		c.t.Fatal(err)
	}

	m.running = running
	m.handler = frontend.HTTP
	m.host = host
	m.redis = frontend.Redis
	m.stop = func() {
		frontend.Stop()
		_ = running.Close() // it may have halted
		_ = instance.Close()
		exit()
	}
	return nil
}

// halt returns the error with which a running member has halted, or nil.
func (m *bubbleMember) halt() error {
	if m.stop == nil {
		return nil
	}
	return m.running.Err()
}

func (c *bubbleCluster) post(i int, path, body string) (status int, response string) {
	w := httptest.NewRecorder()
	c.members[i].handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "http://127.0.0.1"+path, strings.NewReader(body)))
	response = strings.TrimSpace(w.Body.String())
	fmt.Fprintf(&c.timeline, "%d: %s %s: %d %s\n", i, path, body, w.Code, response)
	return w.Code, response
}

// A rollout takes a cluster from the old build of an edit to the next, and partly back.
type rollout struct {
	*bubbleCluster
	*edit
	r      *rand.Rand
	builds [2]*Service[[]string]
	// acknowledged has what the commands have returned.
	acknowledged []string
	// unasked is set once a value of the next type may have entered the log while one of the builds was not there.
	unasked bool
	counts  map[string]int
}

// settleTime is enough for an election, and for a replica to catch up.
const settleTime = 2 * time.Second

// replace restarts a member with a build. If that refuses the data or halts, the member gets the other one.
func (o *rollout) replace(i, build int) {
	fmt.Fprintf(&o.timeline, "%d: starts build %d\n", i, build)
	m := o.members[i]
	m.build = build
	err := o.start(i, o.builds[build])
	if err == nil {
		time.Sleep(settleTime)
		err = m.halt()
	}
	if err == nil {
		o.counts["starts"]++
		return
	}

	fmt.Fprintf(&o.timeline, "%d: %v\n", i, err)
	o.counts["refused starts"]++
	if !errors.Is(err, server.ErrDirectory) || (o.allowed && !o.unasked) {
		o.fail("member %d cannot run build %d", i, build)
	}
	m.build = 1 - build
	if err := o.start(i, o.builds[m.build]); err != nil {
		o.fail("member %d can run neither build: %v", i, err)
	}
	time.Sleep(settleTime)
}

// call sends some values of both types to the members that are up.
func (o *rollout) call() {
	var up []int
	var present [2]bool
	for i, m := range o.members {
		if m.stop != nil {
			up = append(up, i)
			present[m.build] = true
		}
	}
	both := present[oldBuild] && present[nextBuild]
	if o.redefines && !both {
		return
	}

	for range 3 {
		i := pickOne(o.r, up...)
		ofOld := o.r.IntN(2) == 0
		text := o.next.text(o.r)
		if ofOld {
			text = o.old.text(o.r)
		}

		status, response := o.post(i, "/v1/call/put", text)
		o.counts[fmt.Sprint("status ", status)]++
		o.unasked = o.unasked || (!both && !ofOld && status != http.StatusBadRequest && status != http.StatusConflict)
		var seen string
		if status == http.StatusOK && json.Unmarshal([]byte(response), &seen) == nil {
			o.acknowledged = append(o.acknowledged, seen)
		}
		if status == http.StatusConflict && o.allowed && ofOld {
			o.fail("a call of the old build's clients is refused")
		}
	}
	time.Sleep(settleTime / 10)
}

// check requires that no member has halted, and that each has seen every acknowledged call as its proposer has.
func (o *rollout) check() {
	for i, m := range o.members {
		if err := m.halt(); err != nil {
			o.fail("member %d has halted: %v", i, err)
		}

		var all []string
		status, response := o.post(i, "/v1/call/all", "")
		if status != http.StatusOK || json.Unmarshal([]byte(response), &all) != nil {
			o.fail("member %d does not answer", i)
		}
		for _, seen := range o.acknowledged {
			if !slices.Contains(all, seen) {
				o.fail("member %d lacks %s", i, seen)
			}
		}
	}
}

func (o *rollout) run() {
	for i := range o.members {
		if err := o.start(i, o.builds[oldBuild]); err != nil {
			o.t.Fatal(err)
		}
	}
	time.Sleep(settleTime)
	if o.r.IntN(2) == 0 {
		o.call()
	}

	const steps = 7
	for range steps {
		i := o.r.IntN(len(o.members))
		if o.r.IntN(3) == 0 {
			o.post(i, "/v1/snapshot", "")
		}
		build := pickOne(o.r, oldBuild, nextBuild, nextBuild)
		if o.members[i].running.Version().Cluster > o.versions[oldBuild] { // there is no way back
			build = nextBuild
		}
		if o.r.IntN(4) == 0 {
			fmt.Fprintf(&o.timeline, "%d: stops\n", i)
			o.stop(i)
			time.Sleep(settleTime)
			o.call()
		}
		o.replace(i, build)
		o.call()
		o.check()
	}
}

// A sample of the edits goes through upgrades and rollbacks of real servers. No acknowledged call is lost or changed,
// and a member halts only if it was absent for a call.
func TestEditedClusters(t *testing.T) {
	t.Parallel()
	counts := map[string]int{}
	for i := range cmp.Or(*editSeeds, testsize.Scale[uint64](2, 10, 200)) {
		seed := *editBase + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 2))
				e := drawEdit(r)
				if !e.allowed { // without a new version, the log does not show which build has accepted a call
					e.versions[nextBuild] = 2
				}
				o := &rollout{bubbleCluster: newBubbleCluster(t, seed, pickOne(r, 3, 3, 3, 5)), edit: e, r: r, counts: counts}
				o.builds = [2]*Service[[]string]{recording(e.old.build(), e.versions[oldBuild]), recording(e.next.build(), e.versions[nextBuild])}
				o.held = r.IntN(3) == 0
				fmt.Fprintf(&o.timeline, "%v; held %t\n", e, o.held)
				o.run()
			})
		})
	}
	t.Log(counts)
}
