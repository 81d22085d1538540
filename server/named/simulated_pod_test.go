//go:build progsim

package named

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server"
)

// importedIndex is the last entry of the imported state.
const importedIndex = 50

// A pod is a machine that runs one node of a deployment, and checks what it does.
type pod struct {
	*deployment
	machine, name string
	notBefore     time.Time // until when it stays down, unless the faults end first
	disk          *podDisk

	ip, boundIP string // the one that it has been given; the one with which its latest node has started
	published   string // the previous one, which DNS has until publishAt
	publishAt   time.Time

	// These are orders to the machine.
	mustDie, held bool

	shownRescueID string // the one in the latest status of its node
	diedInRescue  bool   // it does so only once, because the simulator allows few exits after the faults

	node     *Node[*register] // nil while none runs
	nodeDisk *podDisk
	starting *podDisk // the node's, from its call of NewMachine on
	hasRun   bool
	clusters []core.ClusterID // of which it has started a replica, on any disk

	wroteWhenCalm bool // through the latest node
}

// A podDisk is the content of a pod's directory between two wipes.
type podDisk struct {
	number  int
	cluster core.ClusterID // zero until the test has seen the node with a replica
	served  bool
}

func (p *pod) dnsName() string { return p.name + "." + p.domain }

func (p *pod) address() string {
	if p.stableNames {
		return p.dnsName() + podPort
	}
	return p.ip + podPort
}

// main is one boot.
func (p *pod) main(dir string) error {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	defer close(done)
	p.OnShutdown(func() {
		cancel()
		<-done
	})

	p.node = nil
	p.starting = nil
	p.Repeat(1500*time.Millisecond, p.write)
	if p.discovery == byAddEvents {
		go p.addOthers(ctx)
	}

	for ; ctx.Err() == nil; pause(ctx, 500*time.Millisecond) {
		isDue := p.calm || !time.Now().Before(p.notBefore)
		if isDue && !p.held && !(p == p.flawed && p.flaw == absent) {
			p.runNode(ctx, filepath.Join(dir, fmt.Sprint("disk", p.disk.number)))
		}
	}
	return nil
}

func (p *pod) runNode(ctx context.Context, dir string) {
	disk := p.disk
	p.mustDie = false
	p.boundIP = p.ip
	p.hasRun = true
	p.applyRescues(dir)

	node, err := Start(p.config(dir, disk))
	if err != nil {
		p.Failf("Start", "%s: %v", p.machine, err)
		return
	}
	p.node = node
	p.nodeDisk = disk
	for _, r := range p.rescues {
		r.done = r.done || r.disk == disk
	}
	p.wroteWhenCalm = false
	p.shownRescueID = ""
	for ctx.Err() == nil && !p.held && node.Err() == nil {
		p.dieIfOrdered()
		p.observeDisk()
		if s, _, err := node.Replica(); err == nil {
			p.checkServing(p, s.Cluster())
		}
		if p.calm {
			status, _ := node.Status(ctx) // a node without a replica has no rescue ID
			p.shownRescueID = status.RescueID
		}
		if p.calm && !p.wroteWhenCalm {
			limited, cancel := context.WithTimeout(ctx, time.Second)
			p.wroteWhenCalm = p.write(limited) == nil
			cancel()
		}
		pause(ctx, 300*time.Millisecond)
	}

	if node.Err() != nil {
		p.Failf("Failure", "%s: %v", p.machine, node.Err())
	}
	_ = node.Close()
	p.node = nil
	p.starting = nil
}

// dieIfOrdered kills the process. Call it on the pod's own machine.
func (p *pod) dieIfOrdered() {
	if p.mustDie {
		p.observeDisk()
		p.node = nil
		os.Exit(1)
	}
}

// observeDisk notes the cluster that the node has recorded.
func (p *pod) observeDisk() {
	if node := p.node; node != nil && node.record.Cluster != 0 {
		p.nodeDisk.cluster = node.record.Cluster
	}
}

// disturb has the pod killed, and perhaps wiped, moved or kept down. A few wipes are not wasted before the founding.
func (p *pod) disturb() {
	if p.calm {
		return
	}
	p.mustDie = true
	if rand.N(4) == 0 && p.notBefore.Before(time.Now()) {
		p.notBefore = time.Now().Add(rand.N(10 * time.Second))
	}
	if p.wipesLeft > 0 && (p.founded || p.manyWipes) && rand.N(2) == 0 {
		fmt.Println("wiping", p.machine)
		p.wipesLeft--
		p.wiped = append(p.wiped, p.name)
		p.disk = &podDisk{number: p.disk.number + 1}
	}
	if rand.N(3) == 0 {
		p.move(p)
	}
}

func (p *pod) config(dir string, disk *podDisk) Config[*register] {
	c := Config[*register]{Name: p.name, Join: p.join,
		NewMachine: func(dir string) (*register, error) { return p.newMachine(dir, disk), nil },
		Server: server.Config{Dir: dir, Address: p.address(), Listener: must(net.Listen("tcp", podPort)), SegmentBytes: 64 << 10,
			Tick: 250 * time.Millisecond, ElectionTicks: 4, HeartbeatTicks: 1, TrustNetwork: p.ca == nil, Logger: slog.New(slog.DiscardHandler)}}
	c.lookUpHost = p.lookUpHost
	c.Server.Logger = slog.New(slog.DiscardHandler)
	if os.Getenv("NAMED_LOGS") != "" {
		c.Server.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	p.setFounding(&c)
	// An operator may take the import out of the settings once it is done.
	dropsImport := disk.cluster != 0 && rand.N(2) == 0
	if (p == p.pods[0] && p.importTime != 0 && !dropsImport) || (p == p.flawed && p.flaw == secondImport) {
		c.Import = p.importState
	}

	var secure *tls.Config
	if p.ca != nil {
		secure = p.secure()
		c.Server.Listener = tls.NewListener(c.Server.Listener, secure)
	}
	c.Server.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := p.dial(ctx, address, secure)
		if err != nil || secure != nil {
			return conn, err
		}
		return &watchedConn{Conn: conn, pod: p}, nil
	}
	return c
}

func (p *pod) setFounding(c *Config[*register]) {
	c.ClusterName = p.clusterName
	c.Founders = p.founders
	if p == p.flawed && p.flaw == otherOrder {
		at := slices.Index(p.founders, p.name)
		c.Founders = slices.Concat(p.founders[at:], p.founders[:at])
	}
	if p.discovery == byDiscover {
		c.Discover = p.discover
	}
}

func (p *pod) importState(first server.Config) error {
	time.Sleep(p.importTime)
	defer system.Mount(first.Dir, testsize.Machine{})() // small segments
	return server.Import(first.Dir, first.Cluster, core.Member{ID: first.ID, Address: first.Address},
		core.EntryID{Term: 3, Index: importedIndex}, 0, strings.NewReader(fmt.Sprintf("%d %q", importedIndex, p.domain)))
}

// A watchedConn checks the first bytes that a pod sends, and may disturb the pod just as it grants an ID.
type watchedConn struct {
	net.Conn
	pod     *pod
	written bool
}

func (c *watchedConn) Write(b []byte) (int, error) {
	p := c.pod
	fromReplica := !c.written && !strings.HasPrefix(string(b), magic)
	c.written = true
	if fromReplica && p.node != nil && p.node.record.ID == 0 {
		p.Failf("Recorded", "a replica of %s talks, but the node's record has none", p.machine)
	}
	if strings.Contains(string(b), `"granted":`) && rand.N(4) == 0 {
		p.disturbSoon(p)
	}
	return c.Conn.Write(b)
}

// disturbSoon disturbs a pod within the next few system calls, or within the next exchanges.
func (p *pod) disturbSoon(victim *pod) {
	within := []time.Duration{time.Millisecond, 30 * time.Millisecond, 1500 * time.Millisecond}[rand.N(3)]
	time.AfterFunc(rand.N(within), func() {
		victim.disturb()
		p.dieIfOrdered()
	})
}

// newMachine checks a replica that the node is about to start.
func (p *pod) newMachine(dir string, disk *podDisk) *register {
	name := filepath.Base(filepath.Dir(dir))
	var id core.ReplicaID
	var cluster core.ClusterID
	must(fmt.Sscanf(name, "replica-%d-%x", &id, &cluster))
	fmt.Println("starting", name)

	if p.owners[cluster] == nil {
		p.owners[cluster] = p.deployment
		p.checkFounding(p, cluster)
		p.disturbFounding()
	}
	if p.owners[cluster] != p.deployment {
		p.Failf("Deployments", "%s joins a cluster of %s", p.machine, p.owners[cluster].domain)
	}
	p.clusters = append(p.clusters, cluster)
	p.starting = disk

	isNew := p.replicaRan[name] == nil
	if !isNew && p.replicaRan[name] != disk {
		p.Failf("IDs", "%s starts %s, which has run on another disk", p.machine, name)
	}
	p.replicaRan[name] = disk
	if isNew && rand.N(3) == 0 {
		p.disturbSoon([]*pod{p, p.pods[0], p.pods[rand.N(len(p.pods))]}[rand.N(3)])
	}
	if isNew && !p.calm && rand.N(5) == 0 { // a state machine that is slow to open widens the time before the record
		time.Sleep(rand.N(6 * time.Second))
	}
	return new(register)
}

// addOthers passes the other nodes to Add again and again, as gossip's events would.
func (p *pod) addOthers(ctx context.Context) {
	for ; ctx.Err() == nil; pause(ctx, time.Second) {
		other := p.pods[rand.N(len(p.pods))]
		if node := p.node; node != nil && other != p {
			limited, cancel := context.WithTimeout(ctx, time.Second)
			_ = node.Add(limited, other.name, other.address()) // the final check judges the result
			cancel()
		}
	}
}

// reason returns why the pod's node does not serve.
func (p *pod) reason() string {
	if p.node == nil {
		return "it does not run"
	}
	done, cancel := context.WithCancel(context.Background())
	cancel()
	return fmt.Sprint(p.node.Await(done))
}

// write writes the deployment's name through the pod's node, after it has checked what that node serves.
func (p *pod) write(ctx context.Context) error {
	if p.node == nil {
		return server.ErrClosed
	}
	disk := p.nodeDisk
	s, m, err := p.node.Replica()
	if err != nil {
		return err
	}
	if m.value != "" && m.value != p.domain {
		p.Failf("Deployments", "%s serves the value %q", p.machine, m.value)
	}

	status, err := s.Status(ctx)
	if err != nil {
		return err
	}
	if c := status.Configuration; c.Index == 0 && len(c.Voters) != len(p.founders) {
		p.Failf("Voters", "the founders are %v, but the first voters are %v", p.founders, c.Members)
	}

	earlier := p.acked[s.Cluster()]
	result, err := s.Submit(ctx, []byte(p.domain))
	if err != nil {
		return err
	}
	disk.served = true
	p.checkAcknowledged(p, s.Cluster(), result.Index, earlier)
	return nil
}
