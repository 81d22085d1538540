package multiraft

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
)

func TestGroupsShareSocketsAndSurviveRestarts(t *testing.T) {
	simulate(t, 3, func(w *world) {
		names := w.create(8, 0, 1, 2)
		for i, name := range names {
			for range i {
				w.add(w.nodes[i%3], name)
			}
		}
		if conns := w.nodes[0].socket.Open(); conns != 4 {
			w.Errorf("a host has %d connections to two others, want 4", conns)
		}
		for _, end := range []func(*node){(*node).crash, (*node).stop} {
			for _, n := range w.nodes {
				end(n)
			}
			for _, n := range w.nodes {
				n.start()
				w.must(n.Create(w.ctx(), names[0], w.addresses(2, 0, 1)...)) // even without the others
			}
			for i, name := range names {
				w.counts(w.nodes[1], name, uint64(i+1))
			}
		}
		if got := w.nodes[2].Groups(); !slices.Equal(got, names) {
			w.Errorf("Groups() = %v", got)
		}
	})
}

func TestHostRestartsAtANewAddress(t *testing.T) {
	simulate(t, 3, func(w *world) {
		names, n := w.create(3, 0, 1, 2), w.nodes[2]
		w.counts(n, names[0], 1)
		n.stop()
		n.address = "host9:1 text9"
		n.start()
		w.await("the members have the new address", func() bool {
			all, err := w.nodes[0].Placement(w.ctx())
			return err == nil && !slices.ContainsFunc(names, func(name string) bool { return !slices.Equal(all[name], w.addresses(0, 1, 2)) })
		})
	})
}

func TestHeartbeatsSharePackets(t *testing.T) {
	testsize.Slow(t)
	simulate(t, 3, func(w *world) {
		w.create(40, 0, 1, 2)
		time.Sleep(10 * time.Second)
		before, _ := w.network.Traffic()
		time.Sleep(2 * time.Second)
		after, _ := w.network.Traffic()
		if messages := uint64(40 * 8 * 4); after-before > messages/2 {
			w.Errorf("%d heartbeats and responses took %d writes", messages, after-before)
		}
		if link := w.status(w.nodes[0], "g0-00").Links[0]; link.RoundTrip == 0 {
			w.Errorf("a group has not taken the host's round-trip time: %+v", link)
		}
	})
}

func TestBadInputIsRefused(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a := w.nodes[0]
		for _, name := range []string{"", ".", "..", "../x", "a/b", `a\b`, "A", "a.json", "-a", "a b", "a\n", "é", "nul", "com1", strings.Repeat("a", 65)} {
			w.refused(a.Create(w.ctx(), name, a.address), ErrInvalid)
			w.refused(a.Stop(w.ctx(), name), ErrInvalid)
			w.refused(a.Resume(w.ctx(), name), ErrInvalid)
			w.refused(a.Remove(w.ctx(), name), ErrInvalid)
			w.refused(a.Move(w.ctx(), name, a.address, a.address), ErrInvalid)
			_, err := a.Group(name)
			w.refused(err, ErrNoReplica)
			for _, kind := range []exchange.Kind{exchange.Create, exchange.Remove, exchange.Retire, exchange.Move} {
				_, err := a.peers.Call(w.ctx(), w.nodes[1].address, &exchange.Request{Kind: kind, Group: name, Cluster: 1, ID: 1})
				w.refused(err, ErrInvalid)
			}
		}
		for _, hosts := range [][]string{nil, {""}, {a.address, a.address}, {"a\x00"}, {strings.Repeat("a", 256)}, {addrs.Peer(a.address)}} {
			w.refused(a.Create(w.ctx(), "g", hosts...), ErrInvalid)
		}
		for _, r := range []exchange.Request{
			{Kind: "future", Group: "g", Cluster: 1}, {Kind: exchange.Create, Group: "g", Cluster: 1}, {Kind: exchange.Create, Group: "g", ID: 1},
			{Kind: exchange.Create, Group: "g", Cluster: 1, ID: 1, Founding: []core.Member{{ID: 2, Address: "b"}, {ID: 1, Address: w.nodes[1].address}}},
		} {
			_, err := a.peers.Call(w.ctx(), w.nodes[1].address, &r)
			w.refused(err, ErrInvalid)
		}
		w.configure = func(*node, string, *server.Config) error { return errors.New("no such shard") }
		w.refused(a.Create(w.ctx(), "g", w.addresses(1, 2)...), ErrInvalid)
		for _, n := range w.nodes {
			if all := n.table.all(); len(all) > 0 {
				w.Errorf("%s has kept %v", n.address, all)
			}
		}
		w.configure = nil
		w.refused(a.Remove(w.ctx(), "g"), ErrNoReplica)
		w.refused(a.Stop(w.ctx(), "g"), ErrNoReplica)
		w.refused(a.Move(w.ctx(), "g", a.address, w.nodes[1].address), ErrInvalid)
		w.must(a.Create(w.ctx(), "g", w.addresses(0, 1)...))
		w.refused(w.nodes[2].Create(w.ctx(), "g", w.addresses(1, 2)...), ErrExists)
		w.refused(a.Move(w.ctx(), "g", a.address, w.nodes[1].address), ErrInvalid)
		w.refused(a.Drain(w.ctx(), a.address, w.nodes[1].address), ErrInvalid)
		if w.nodes[2].hasData("g") {
			w.Error("a refused Create has left a replica")
		}
		w.must(a.Close())
		w.refused(a.Create(w.ctx(), "h", a.address), server.ErrClosed)
		w.refused(a.Resume(w.ctx(), "g"), server.ErrClosed)
	})
}

func TestDirectoryIsGuarded(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		names := w.create(3, 0)
		second := n.config
		second.Listener = n.socket.Listen("other:1")
		if _, err := Start(second); err == nil {
			w.Fatal("a second host has started in one directory")
		}
		second.Listener, second.Configure = n.socket.Listen("other:2"), nil
		if _, err := Start(second); err == nil {
			w.Fatal("a host has started without Configure")
		} else if _, err := n.socket.Dial(w.ctx(), "other:2"); err == nil {
			w.Fatal("a refused Start has left its listener open")
		}
		n.stop()
		c := n.boot()
		c.Cluster++
		_, err := Start(c)
		w.refused(err, server.ErrDirectory)

		// Neither a lost data directory nor a damaged record starts an empty replica.
		groups := filepath.Join(n.dir, groupsName)
		w.must(n.process.RemoveAll(filepath.Join(groups, names[0])))
		w.must(n.process.ReplaceFile(filepath.Join(groups, names[1]+recordSuffix), []byte("{")))
		n.start()
		for _, name := range names[:2] {
			_ = n.Create(w.ctx(), name, n.address)
			w.refused(n.Resume(w.ctx(), name), server.ErrDirectory)
			if kind := n.problem(name); kind != "failed" {
				w.Errorf("%s has the problem %q", name, kind)
			}
		}
		w.refused(n.Stop(w.ctx(), names[1]), server.ErrDirectory) // it cannot be recorded
		w.counts(n, names[2], 1)
		w.must(n.process.RemoveAll(filepath.Join(groups, names[1]+recordSuffix)))
		w.must(n.Resume(w.ctx(), names[1]))
		w.counts(n, names[1], 1)
	})
}

func TestHostRefusesTooManyGroups(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		for i := range GroupsMax - 1 {
			w.must(b.Host.dir.Write(fmt.Sprint("cold", i), records.Record{State: records.Stopped, Cluster: 1, ID: 1}))
		}
		b.stop()
		b.start()
		if err := b.table.reserve(); err != nil {
			w.Skip(err) // the limit on descriptors is lower
		}
		b.table.unreserve()
		w.must(a.Create(w.ctx(), "last", a.address, b.address))
		w.refused(a.Create(w.ctx(), "more", a.address, b.address), ErrFull)
		w.must(a.Create(w.ctx(), "more", a.address))
		w.refused(a.Move(w.ctx(), "more", a.address, b.address), ErrFull)
		w.must(a.Remove(w.ctx(), "last"))
		w.must(a.Move(w.ctx(), "more", a.address, b.address))
	})
}

func TestStoppedReplicaStaysStopped(t *testing.T) {
	simulate(t, 3, func(w *world) {
		name, a, b := w.create(1, 0, 1, 2)[0], w.nodes[0], w.nodes[1]
		w.lead(b, name)
		w.must(a.Stop(w.ctx(), name))
		w.must(a.Stop(w.ctx(), name))
		a.crash()
		a.start()
		w.must(a.Create(w.ctx(), name, w.addresses(0, 1, 2)...))
		w.add(b, name)
		w.await("the leader misses it", func() bool { return b.problem(name) == "member_down" })
		_, err := a.Group(name)
		w.refused(err, ErrNoReplica)
		if a.problem(name) != "stopped" {
			w.Errorf("the problem is %q", a.problem(name))
		}
		w.must(a.Resume(w.ctx(), name))
		a.stop()
		a.start()
		w.counts(a, name, 2)
	})
}

// The membership keeps the former address of a replica that does not run. A Move or a Drain of that address would act on the
// next host that takes it.
func TestLeaderReportsAMissingMemberAtItsPresentAddress(t *testing.T) {
	simulate(t, 3, func(w *world) {
		name, a, b := w.create(1, 0, 1, 2)[0], w.nodes[0], w.nodes[1]
		w.lead(b, name)
		expect := func(prefix string) {
			w.Helper()
			w.reports(b, name, problemMemberDown)
			if got := b.Status(w.ctx()).Attention[0].Detail; !strings.HasPrefix(got, prefix) {
				w.Errorf("the leader reports %q, want the prefix %q", got, prefix)
			}
		}

		w.must(a.Stop(w.ctx(), name))
		expect("replica 1 at host0:1: ")
		a.relocate("new:1")
		expect("replica 1 at new:1 (the membership has host0:1): ")
	})
}

func TestOneGroupHarmsNoOther(t *testing.T) {
	testsize.Slow(t)
	simulate(t, 3, func(w *world) {
		names, a, b := w.create(4, 0, 1, 2), w.nodes[0], w.nodes[1]
		healthy, stalled, halted, flooding := names[0], names[1], names[2], names[3]
		for _, name := range names {
			w.lead(a, name)
		}
		term := w.status(a, healthy).Term
		w.network.Throttle(a.site, 2<<20)

		gate := make(chan struct{})
		defer close(gate)
		b.machine(stalled).gate.Store(&gate)
		b.machine(halted).broken.Store(true)
		w.add(a, halted)
		w.add(a, stalled)
		// A callback that blocks stops the whole event loop, and so the reading of its streams.
		w.must(w.replica(b, stalled).ProposeAsync(nil, func(server.Result, error) { <-gate }))
		flood, stop := context.WithCancel(context.Background())
		var floods sync.WaitGroup
		defer floods.Wait()
		defer stop()
		for _, name := range []string{stalled, flooding, flooding, flooding} {
			s := w.replica(a, name)
			floods.Go(func() {
				for ctxtime.Sleep(flood, time.Millisecond) {
					_, _ = s.Submit(flood, make([]byte, 1<<20))
				}
			})
		}
		for end := time.Now().Add(8 * time.Second); time.Now().Before(end); {
			_, err := w.replica(b, healthy).Submit(w.within(time.Second), nil)
			w.must(err)
		}
		if now := w.status(a, healthy).Term; now != term {
			w.Errorf("the healthy group went from term %d to %d", term, now)
		}
		for name, want := range map[string]string{healthy: "", stalled: "stalled", halted: "failed"} {
			if got := b.problem(name); got != want {
				w.Errorf("%s has the problem %q, want %q", name, got, want)
			}
		}
		w.must(b.Resume(w.ctx(), halted))
		w.counts(b, halted, 2)
	})
}

func TestCloseStopsAReplicaThatWasStartingWhileAnotherIsStuck(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		names := w.create(2, 0)
		gates := map[string]chan struct{}{}
		for _, name := range names {
			w.must(n.Stop(w.ctx(), name))
			gates[name] = make(chan struct{})
		}
		w.configure = func(_ *node, group string, _ *server.Config) error {
			<-gates[group]
			return nil
		}

		var calls sync.WaitGroup
		defer calls.Wait()
		defer close(gates[names[1]])
		for _, name := range names {
			calls.Go(func() { _ = n.Resume(w.ctx(), name) }) // Close may end the call
		}
		time.Sleep(time.Second)
		calls.Go(func() { _ = n.Close() }) // simulate checks the result
		time.Sleep(time.Second)

		before := n.machine(names[0])
		close(gates[names[0]])
		w.await("the new replica is closed", func() bool {
			m := n.machine(names[0])
			return m != before && m.closed.Load()
		})
	})
}

func TestLeadersAreSpread(t *testing.T) {
	testsize.Slow(t)
	simulate(t, 3, func(w *world) {
		names := w.create(20, 0, 1, 2)
		even := func() bool {
			sum := 0
			for _, n := range w.nodes {
				leading := n.Status(w.ctx()).Leading
				sum += leading
				if leading < 6 || leading > 7 {
					return false
				}
			}
			return sum == 20
		}
		w.await("the leaders are spread", even)
		w.must(w.nodes[0].Shutdown(w.ctx()))
		for _, name := range names {
			_, err := w.replica(w.nodes[1], name).Submit(w.within(500*time.Millisecond), nil) // less than an election timeout
			w.must(err)
		}
		w.nodes[0].stop()
		w.nodes[0].start()
		w.await("the leaders are spread again", even)
		time.Sleep(5 * time.Second)
		terms := func() (sum core.Term) {
			for _, name := range names {
				sum += w.status(w.nodes[0], name).Term
			}
			return sum
		}
		before := terms()
		time.Sleep(10 * time.Second)
		if terms() != before || !even() {
			w.Error("leaders keep moving")
		}
	})
}

func TestBudgetsAreShared(t *testing.T) {
	simulate(t, 1, func(w *world) {
		var saving, most, saves atomic.Int32
		w.configure = func(_ *node, _ string, c *server.Config) error {
			c.Machine.(*counter).saving = func() {
				if now := saving.Add(1); now > most.Load() {
					most.Store(now)
				}
				time.Sleep(time.Second)
				saving.Add(-1)
				saves.Add(1)
			}
			return nil
		}
		n := w.nodes[0]
		n.stop()
		w.logBytes = 16 << 20
		n.start()
		names := w.create(16, 0)
		for _, name := range names { // half of its share, and far less than a server would keep
			_, err := w.replica(n, name).Submit(w.ctx(), make([]byte, 512<<10))
			w.must(err)
		}
		w.await("all groups have a snapshot", func() bool { return saves.Load() == 16 })
		if most.Load() != serverenv.SnapshotsMax {
			w.Errorf("%d snapshots were saved at once, want %d", most.Load(), serverenv.SnapshotsMax)
		}
	})
}

func TestMetricsDoNotGrowWithGroups(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.create(namedMax+5, 0, 1)
		commands := w.nodes[0].Status(w.ctx()).Commands + w.nodes[1].Status(w.ctx()).Commands
		if st := w.nodes[0].Status(w.ctx()); commands != namedMax+5 || st.Running != namedMax+5 || len(st.Attention) > 0 {
			w.Errorf("%d commands, and the status %+v", commands, st)
		}
		w.nodes[1].crash()
		time.Sleep(15 * time.Second)
		st := w.nodes[0].Status(w.ctx())
		if len(st.Attention) != namedMax+5 || st.Attention[0].Kind != "no_leader" || st.Links[0].Connected || st.Links[0].Error == "" {
			w.Errorf("the status is %+v", st)
		}
		st.Links[0].Address = "\"\\\n\xff"
		var text bytes.Buffer
		w.must(st.WriteMetrics(&text))
		parser := expfmt.NewTextParser(model.UTF8Validation)
		families, err := parser.TextToMetricFamilies(&text)
		w.must(err)
		if named := len(families["seaworthy_group_problem"].Metric); named != namedMax {
			w.Errorf("the metrics name %d groups", named)
		}
		if groups := families["seaworthy_groups"].Metric[0].Gauge.GetValue(); groups != namedMax+5 {
			w.Errorf("the metrics count %v groups", groups)
		}
	})
}

// TestTLS uses real sockets and files.
func TestTLS(t *testing.T) {
	testsize.Slow(t)
	w, ca := &world{T: t}, testca.New()
	start := func(name string) *Host {
		pair := ca.Issue(x509.Certificate{DNSNames: []string{name}})
		config := &tls.Config{Certificates: []tls.Certificate{pair.Certificate}, RootCAs: testca.Pool(ca), ClientCAs: testca.Pool(ca),
			ClientAuth: tls.RequireAndVerifyClientCert}
		l, err := tls.Listen("tcp", "127.0.0.1:0", config)
		w.must(err)
		h, err := Start(Config{Cluster: 7, Dir: t.TempDir(), Listener: l, Address: strings.Replace(l.Addr().String(), "127.0.0.1", "member", 1),
			Dial: func(ctx context.Context, address string) (net.Conn, error) {
				return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", strings.Replace(address, "member", "127.0.0.1", 1))
			},
			Configure: func(_ string, c *server.Config) error {
				c.Machine, c.Tick = &counter{}, 10*time.Millisecond
				return nil
			}})
		w.must(err)
		t.Cleanup(func() { w.must(h.Close()) })
		return h
	}
	a, b, stranger := start("member"), start("member"), start("stranger")
	w.must(a.Create(w.ctx(), "g", a.config.Address, b.config.Address, stranger.config.Address))
	w.add(&node{Host: a}, "g")
	w.await("the group refuses the stranger's certificate", func() bool {
		return slices.ContainsFunc(w.status(&node{Host: a}, "g").Links, func(k server.LinkStatus) bool {
			return k.Address == stranger.config.Address && strings.Contains(k.Refused, "certificate")
		})
	})
}

// TestGoldenDirectory checks that the records of format 1 keep their meaning, and that a group's cluster ID stays the same.
func TestGoldenDirectory(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		n.stop()
		n.wipe()
		n.boot()
		files, err := filepath.Glob("testdata/format1/groups/*")
		w.must(err)
		for _, file := range append(files, "testdata/format1/host.json") {
			text, err := os.ReadFile(file)
			w.must(err)
			w.must(n.process.ReplaceFile(filepath.Join(n.dir, strings.TrimPrefix(filepath.ToSlash(file), "testdata/format1/")), text))
		}
		n.start()
		w.must(n.Create(w.ctx(), "new", n.address))
		w.add(n, "new")
		w.refused(n.Create(w.ctx(), "removed", n.address), ErrRemoved)
		_, err = n.handler.execute(w.ctx(), &exchange.Request{Kind: exchange.Create, Group: "left", Cluster: 3, ID: 4})
		w.refused(err, ErrInvalid)
		got := fmt.Sprint(n.Groups(), n.problem("running"), n.problem("stopped"))
		if want := fmt.Sprint([]string{"new", "running", "stopped"}, "failed", "stopped"); got != want {
			w.Errorf("got %s, want %s", got, want)
		}
	})
}

// The hosts tick within a round trip of each other, so about a sixth of the groups have two equal timeouts.
func TestFailoverTakesOneElection(t *testing.T) {
	simulate(t, 3, func(w *world) {
		const timeout = 600 * time.Millisecond
		w.configure = func(_ *node, _ string, c *server.Config) error {
			c.Tick, c.ElectionTicks, c.HeartbeatTicks = timeout/6, 6, 1
			return nil
		}
		names := w.create(testsize.Reduce(8, 40), 0, 1, 2)
		terms := map[string]core.Term{}
		for _, name := range names {
			w.lead(w.nodes[0], name)
			terms[name] = w.status(w.nodes[0], name).Term
		}
		w.network.Delay(1, 15*time.Millisecond)
		time.Sleep(timeout)
		w.nodes[0].crash()
		time.Sleep(2*timeout + timeout/3)
		for _, name := range names {
			if st := w.status(w.nodes[1], name); st.Leader < 2 || st.Term != terms[name]+1 {
				w.Errorf("%s has the leader %d in term %d, after term %d", name, st.Leader, st.Term, terms[name])
			}
		}
	})
}

// A program that closed or served that listener would take it from all groups.
func TestConfigureDoesNotGetTheListenerOfTheHost(t *testing.T) {
	simulate(t, 1, func(w *world) {
		w.configure = func(_ *node, _ string, c *server.Config) error {
			if c.Listener != nil {
				w.Errorf("Configure gets the listener at %v", c.Listener.Addr())
			}
			return nil
		}
		w.create(1, 0)
	})
}

func TestMoveBetweenHostsWithoutAReplicaIsRefused(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, from, to := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(1, 0)[0]
		w.introduce()
		err := a.Move(w.ctx(), name, from.address, to.address)
		w.refused(err, ErrInvalid)
		w.mentions(err, "has no replica on "+addrs.Peer(from.address))
		w.placed(name, 0)
	})
}
