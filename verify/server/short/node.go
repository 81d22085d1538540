package short

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/secrets"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

const (
	peerPort  = ":7000"
	httpPort  = ":8000"
	redisPort = ":6379"
)

// A node is a machine, which restarts its replica unless a step holds it down.
type node struct {
	run  *run
	site streams.Site
	id   core.ReplicaID
	ip   string
	disk *hardware.Disk

	wiped atomic.Bool

	// The run's lock guards the remaining fields.
	process        *process // the latest, or nil
	holds          int
	added, removed caller.Outcome
}

// A process is one start of a replica.
type process struct {
	node       *node
	goroutines kernel.Process
	host       *streams.Host
	system     *hardware.Process
	alive      context.Context
	die        context.CancelFunc

	serving  atomic.Bool // the remaining fields have been set
	server   *server.Server
	frontend *daemon.Process // or nil
	local    *service.Client // of a service
}

func (r *run) newNode(site streams.Site) *node {
	n := &node{run: r, site: site, id: core.ReplicaID(site + 1), ip: fmt.Sprint("192.0.2.", site+1),
		added: caller.Acknowledged, removed: caller.Refused}
	n.disk = hardware.New(hardware.Options{Seed: rand.Uint64(), SyncTime: r.plan.SyncTime, SegmentBytes: 32 << 10,
		FastPPM: pick[int64](0, serversim.ClockDriftPPM), WaitAnywhere: kernel.Exact, Injector: r.injector})
	r.Network.Route(n.ip, site)
	return n
}

// started returns the nodes that run a replica, whether or not that is a member.
func (r *run) started() []*node { return r.nodes[:min(int(r.used.Load()), len(r.nodes))] }

// anyNode returns a node for a call. Until the last step ends, it prefers the latest target.
func (r *run) anyNode() *node {
	if n := r.struck.Load(); n != nil && !r.healed.Load() && oneIn(3) {
		return n
	}
	return pick(r.started()...)
}

func (n *node) String() string { return fmt.Sprint("r", n.id) }

func (n *node) address() string { return n.ip + peerPort + " " + n.ip + httpPort }

func (n *node) supervise() {
	r := n.run
	for starts := 0; r.sleep(rand.N(2 * tick)); starts++ {
		// Each process has its own path, so that the goroutines of a killed one cannot reach the disk through its successor.
		dir := filepath.FromSlash(fmt.Sprintf("%s/%v-%d", r.root, n, starts))
		var p *process
		r.locked(func() {
			if n.holds == 0 {
				p = &process{node: n, host: r.Network.NewHost(n.site, "server"), system: n.disk.Start(dir)}
				p.host.Sockets = !r.plan.NoSockets
				p.alive, p.die = context.WithCancel(r.Context())
				n.process = p
			}
		})
		if p != nil {
			r.Network.ExpireHalfOpen()
			go p.run(dir)
			<-p.alive.Done()
		}
	}
}

func (p *process) run(dir string) {
	r := p.node.run
	p.goroutines.Enter()
	defer system.Mount(dir, p.system)()
	err := p.start(dir)
	if err == nil {
		err = p.monitor()
	}
	switch {
	case p.node.wiped.Load() && errors.Is(err, server.ErrDirectory):
		p.node.hold() // the refusal is permanent
	case err != nil && !p.system.Faulted() && p.alive.Err() == nil:
		r.Fail(plan.NoHalt, fmt.Sprintf("%v has stopped although its disk has not failed: %v", p.node, err))
	}
	engine.Sleep(p.alive, between(r.plan.Pause, election)) // requests still arrive until the process exits

	p.kill(false)
	if p.server != nil {
		_ = p.server.Close() // it cannot sync
	}
	if p.frontend != nil {
		_ = p.frontend.Disconnect()
	}
}

func (p *process) start(dir string) error {
	n, r := p.node, p.node.run
	c := server.Config{
		ID: n.id, Cluster: 1, Dir: dir, Address: n.address(), Listener: p.host.Listen(n.ip + peerPort),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return dialer(p.host)(ctx, "tcp", address)
		},
		TrustNetwork: true,
		Logger:       slog.New(slog.NewTextHandler(p, nil)),
		Tick:         tick, ElectionTicks: uint32(election / tick), HeartbeatTicks: 3, LeaseDriftPPM: serversim.ClockDriftPPM,
		SnapshotBytes: r.plan.SnapshotBytes, Limits: serversim.Limits(r.plan.Tight), CompareInterval: 5 * election,
	}
	c.Limits.TrailingBytes = 0
	serverenv.EnvOf(&c).DialClients = dialer(p.host)
	if founders := r.nodes[:r.plan.Replicas]; slices.Contains(founders, n) {
		for _, f := range founders {
			c.Founding = append(c.Founding, core.Member{ID: f.id, Address: f.address()})
		}
	}

	instance, err := r.protocol.open(p, &c)
	if err == nil {
		p.server, err = server.Start(c)
	}
	if err == nil && instance != nil {
		setup := &daemon.Setup{Secrets: new(secrets.Store), ClientsMax: 10_000, Logger: c.Logger}
		p.frontend, err = daemon.Serve(p.server, instance, setup, p.host.Listen(n.ip+httpPort), p.host.Listen(n.ip+redisPort))
	}
	p.serving.Store(err == nil)
	return err
}

// monitor follows the replica's events until it stops, and returns the error with which it has halted.
func (p *process) monitor() error {
	r := p.node.run
	events := p.server.Events(p.alive)
	for {
		select {
		case <-p.server.Done():
			return p.server.Err()
		case e, open := <-events:
			switch {
			case !open || p.alive.Err() != nil:
				return p.server.Err()
			case e.Kind == server.EventDiverged, e.Kind == server.EventDisputed, e.Kind == server.EventDamaged:
				r.Fail(plan.Agreement, fmt.Sprintf("%v reports that the state of replica %d is %s", p.node, e.Replica, e.Kind))
			case e.Kind == server.EventLeader && e.Replica == p.node.id:
				r.leader.Store(p.node)
				r.volley()
			}
		}
	}
}

// Write adds a line of the replica's log to the timeline, which has its own times.
func (p *process) Write(line []byte) (int, error) {
	if _, text, _ := strings.Cut(string(line), " "); p.alive.Err() == nil {
		p.node.run.Log(p.node.String(), strings.TrimSpace(text))
	}
	return len(line), nil
}

func (p *process) kill(powerLoss bool) {
	kernel.Outside(func() {
		if p.alive.Err() == nil { // otherwise the machine may have a new process
			p.host.Kill(powerLoss)
			p.die()
			p.system.Kill(powerLoss)
		}
		p.goroutines.SetFrozen(false) // they must run, to exit
	})
}

// hold keeps the node from starting until release is called, and returns its latest process, or nil.
func (n *node) hold() (p *process, release func()) {
	n.run.locked(func() {
		n.holds++
		p = n.process
	})
	return p, func() { n.run.locked(func() { n.holds-- }) }
}

// down is like hold, but also kills the process.
func (n *node) down(powerLoss bool) (release func()) {
	p, release := n.hold()
	if p != nil {
		p.kill(powerLoss)
	}
	return release
}

// call runs f within the node's process. If that is killed meanwhile, the result is lost.
func (n *node) call(f func(*process) error) error {
	var p *process
	n.run.locked(func() { p = n.process })
	if p == nil || !p.serving.Load() || p.alive.Err() != nil {
		return fmt.Errorf("%v is down", n)
	}

	p.goroutines.Enter()
	err := f(p)
	leaveProcess()
	if p.alive.Err() != nil {
		return fmt.Errorf("%v was killed: %w", n, server.ErrUnknown)
	}
	return err
}

func leaveProcess() { (*kernel.Process)(nil).Enter() }

func dialer(from *streams.Host) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, _, address string) (net.Conn, error) {
		conn, err := from.Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return conn, nil
	}
}
