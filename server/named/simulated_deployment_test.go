//go:build progsim

package named

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// TestSimulatedProgramDeployment deploys nodes for the first time, as an orchestrator would: with equal settings, in any
// order, and at addresses that change. Besides the simulator's faults, it kills, wipes and moves nodes while they found their
// cluster. Some seeds add a second deployment with the same node names to the network. The properties are:
//
//	Founding     a cluster is founded only after all founders have run with equal settings, and none holds another
//	OneCluster   unless half of the founders are wiped, only one cluster of a deployment ever acknowledges a write
//	Witnesses    a node serves only when two founders have had a replica
//	Voters       without an import, all founders vote from the start
//	Recorded     a replica talks only when its node's record names it
//	IDs          a replica runs on only one disk
//	Deployments  no node joins another deployment's cluster, or reads its data
//	Durability   no acknowledged write is lost, nor is the imported state
//	Rescue       an ID that stays in the settings of all nodes rescues one directory, once
//
// After the faults, a founding that waits must say for whom, and in the end every node votes. Some seeds then lose all
// directories but one, once or twice.
func TestSimulatedProgramDeployment(t *testing.T) {
	progsim.Run(t, testsize.Pick(20, 200), func(w *progsim.World) {
		w.With("posix")
		w.AllowExits()
		s := &site{World: w, owners: map[core.ClusterID]*deployment{}, unreliable: rand.N(4) == 0}
		if rand.N(15) == 0 {
			s.ca = testca.New()
		}

		names := [][2]string{{"production", "staging"}, {"", "staging"}, {"production", ""}}[rand.N(3)]
		s.deploy("own", names[0]).drawTroubles()
		if rand.N(5) == 0 {
			s.deploy("other", names[1]).crowd(s.deployments[0])
		}
		for _, p := range s.pods {
			w.Machine(p.machine, p.main)
		}

		w.Repeat(4*time.Second, s.disturbAny)
		w.Eventually("every node votes", s.recovery())
	})
}

// A discovery is the way in which the nodes of a deployment find each other.
type discovery string

const (
	joinAll      discovery = "all"      // Join has the DNS names of all nodes
	joinSeed     discovery = "seed"     // Join has the DNS name of one founder, which need not be the first
	joinBalancer discovery = "balancer" // Join has one address, which leads to any node
	joinHeadless discovery = "headless" // Join has one name, which has the addresses of all nodes and leads each to itself
	byDiscover   discovery = "discover" // Discover returns some addresses, and some stale ones
	byAddEvents  discovery = "add"      // each node passes the addresses of the others to Add
)

// A flaw is a reason why a deployment must found no cluster. An operator corrects it after the faults.
type flaw string

const (
	noFlaw       flaw = ""
	absent       flaw = "is absent"
	otherOrder   flaw = "lists itself first"
	secondImport flaw = "has Import too"
)

// A deployment is a set of nodes that should form one cluster, and what the test knows about them.
type deployment struct {
	*site
	domain      string
	clusterName string
	pods        []*pod // the founders first, in their order
	founders    []string
	discovery   discovery
	join        []string
	stableNames bool          // the nodes' addresses are DNS names, and not IP addresses
	importTime  time.Duration // zero without an import
	flaw        flaw
	flawed      *pod

	founded    bool // a node has begun to found a cluster
	wipesLeft  int
	manyWipes  bool // half of the founders or more may be wiped
	wiped      []string
	cluster    core.ClusterID // the one that has acknowledged a write, unless manyWipes is set
	acked      map[core.ClusterID]core.Index
	replicaRan map[string]*podDisk // by the name of the replica's directory
	rescues    []*rescue
}

func (s *site) deploy(domain, clusterName string) *deployment {
	d := &deployment{site: s, domain: domain, clusterName: clusterName, stableNames: rand.N(3) == 0,
		discovery: []discovery{joinAll, joinSeed, joinBalancer, joinHeadless, byDiscover, byAddEvents}[rand.N(6)],
		acked:     map[core.ClusterID]core.Index{}, replicaRan: map[string]*podDisk{}}
	founders := []int{2, 3, 3, 3, 3, 3, 3, 3, 3, 5}[rand.N(10)]
	inOrder, interval := rand.N(2) == 0, rand.N(5*time.Second)

	// The order of the starts and of the names is unrelated to that of Founders.
	for i, ordinal := range rand.Perm(founders + rand.N(4)/3) {
		p := &pod{deployment: d, name: fmt.Sprint("p", ordinal), disk: new(podDisk)}
		p.machine = domain + "-" + p.name
		p.ip = s.freshIP()
		p.published = p.ip
		if inOrder {
			p.notBefore = time.Now().Add(time.Duration(ordinal) * interval)
		}
		if i < founders {
			d.founders = append(d.founders, p.name)
		}
		d.pods = append(d.pods, p)
	}

	switch d.discovery {
	case joinAll:
		for _, p := range d.pods {
			d.join = append(d.join, p.dnsName()+podPort)
		}
	case joinSeed:
		d.join = []string{d.pods[rand.N(founders)].dnsName() + podPort}
	case joinBalancer, joinHeadless:
		d.join = []string{d.domain + podPort}
	}
	if d.join != nil && rand.N(4) == 0 {
		d.join = append(d.join, "unresolvable"+podPort)
	}

	fmt.Printf("%s: %d nodes, founders %v, discovery %q, Join %v, stable names %v, in order %v\n", domain, len(d.pods),
		d.founders, d.discovery, d.join, d.stableNames, inOrder)
	s.deployments = append(s.deployments, d)
	s.pods = append(s.pods, d.pods...)
	return d
}

// drawTroubles chooses what makes the founding hard.
func (d *deployment) drawTroubles() {
	if rand.N(4) == 0 {
		d.importTime = []time.Duration{time.Millisecond, time.Millisecond, 25 * time.Second}[rand.N(3)]
	}
	d.wipesLeft = (len(d.founders) - 1) / 2
	if rand.N(4) == 0 {
		d.manyWipes = true
		d.wipesLeft = 2 + rand.N(4)
	}
	if rand.N(6) == 0 {
		d.flaw = []flaw{absent, otherOrder, secondImport}[rand.N(3)]
		d.flawed = d.pods[1+rand.N(len(d.founders)-1)]
		fmt.Println(d.flawed.name, d.flaw)
	}
	fmt.Printf("import %v, up to %d wipes\n", d.importTime, d.wipesLeft)
}

// crowd has d meet an earlier deployment. It may start when that one already runs, and have its addresses as stale ones.
func (d *deployment) crowd(earlier *deployment) {
	delay := rand.N(15 * time.Second)
	for _, p := range d.pods {
		p.notBefore = time.Now().Add(rand.N(3*time.Second) + delay)
	}
	for _, pair := range [][2]*deployment{{d, earlier}, {earlier, d}} {
		own, other := pair[0], pair[1]
		if own.join != nil && rand.N(2) == 0 {
			own.join = append(own.join, other.pods[rand.N(len(other.pods))].ip+podPort)
		}
	}
}

func (d *deployment) founderPods() []*pod { return d.pods[:len(d.founders)] }

// checkFounding checks the first replica of a new cluster.
func (d *deployment) checkFounding(founder *pod, cluster core.ClusterID) {
	if founder != d.pods[0] {
		d.Failf("Founding", "%s founds a cluster, but is not the first of %v", founder.machine, d.founders)
	}
	if d.flaw != noFlaw {
		d.Failf("Founding", "%s founds a cluster, although %s %s", founder.machine, d.flawed.name, d.flaw)
	}
	for _, p := range d.founderPods() {
		p.observeDisk()
		if !p.hasRun {
			d.Failf("Founding", "%s founds a cluster, although %s has never run", founder.machine, p.name)
		}
		if p.disk.cluster != 0 {
			d.Failf("Founding", "%s founds cluster %v, although %s has %v", founder.machine, cluster, p.name, p.disk.cluster)
		}
		if p != founder && p.node != nil && p.starting == p.disk {
			d.Failf("Founding", "%s founds cluster %v, although %s is starting a replica", founder.machine, cluster, p.name)
		}
	}
	d.founded = true
}

// disturbFounding strikes the other founders between their answers and their first replicas.
func (d *deployment) disturbFounding() {
	if d.calm || rand.N(2) == 0 {
		return
	}
	for _, p := range d.founderPods()[1:] {
		switch rand.N(4) {
		case 0:
			p.disturb()
		case 1:
			fmt.Println(p.machine, "is down until the faults end")
			p.mustDie = true
			p.notBefore = time.Now().Add(time.Hour)
		}
	}
}

// checkServing checks a cluster in which a node serves.
func (d *deployment) checkServing(p *pod, cluster core.ClusterID) {
	witnesses := 0
	for _, founder := range d.founderPods() {
		if slices.Contains(founder.clusters, cluster) {
			witnesses++
		}
	}
	if witnesses < 2 {
		d.Failf("Witnesses", "%s serves, but only %d founders have had a replica", p.machine, witnesses)
	}
}

// checkAcknowledged checks a write at an index, before whose call the index earlier had been acknowledged.
func (d *deployment) checkAcknowledged(p *pod, cluster core.ClusterID, index, earlier core.Index) {
	if d.cluster != 0 && cluster != d.cluster && !d.manyWipes {
		d.Failf("OneCluster", "%s acknowledges a write in cluster %v, and a node has done so in %v", p.machine, cluster, d.cluster)
	}
	if index <= earlier || (d.importTime != 0 && index <= importedIndex) {
		d.Failf("Durability", "%s acknowledges entry %d after entry %d", p.machine, index, earlier)
	}

	d.cluster = cluster
	d.acked[cluster] = max(d.acked[cluster], index)
}

// disturbAny disturbs one node at a random time. Nodes also disturb each other when they start a replica.
func (s *site) disturbAny(context.Context) error {
	switch rand.N(4) {
	case 0:
		s.pods[0].disturb() // the first founder
	case 1:
		s.pods[rand.N(len(s.pods))].disturb()
	}
	return nil
}

// recovery returns the check that follows the faults.
func (s *site) recovery() func(context.Context) error {
	steps := []step{do(func() { s.calm = true })}
	for _, d := range s.deployments {
		steps = append(steps, d.correctFlaw)
		steps = append(steps, d.recoverQuorum()...)
	}
	for range []int{0, 0, 1, 2}[rand.N(4)] {
		steps = append(steps, s.deployments[0].drillRescue()...)
	}

	return func(ctx context.Context) error {
		for ; len(steps) > 0; steps = steps[1:] {
			err := steps[0](ctx)
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// correctFlaw waits until the first founder names the flawed one, and then corrects it.
func (d *deployment) correctFlaw(context.Context) error {
	if d.flaw == noFlaw {
		return nil
	}
	// If the absent node is the seed, the founders cannot even meet, so the first one lacks all others.
	reason := d.pods[0].reason()
	if !strings.Contains(reason, fmt.Sprintf("%q", d.flawed.name)) {
		return fmt.Errorf("%s %s, but the first founder says: %s", d.flawed.name, d.flaw, reason)
	}

	// The old process must be gone, or a founding with it would go unnoticed.
	d.flawed.held = true
	if d.flawed.node != nil {
		return errors.New("the flawed node still runs")
	}
	d.flaw = noFlaw
	d.flawed.held = false
	return nil
}

// mayHaveLostQuorum reports whether the wipes excuse a cluster that waits for its operator. A cluster with an import has one
// voter at first, and then two, so it may not survive even one wipe.
func (d *deployment) mayHaveLostQuorum() bool {
	return 2*len(d.wiped) >= len(d.founders) || (d.importTime != 0 && len(d.wiped) > 0)
}

// recoverQuorum returns the steps after which every node votes. If wipes have cost the quorum, they do what the nodes advise.
func (d *deployment) recoverQuorum() []step {
	var began time.Time
	var stalled bool
	awaitVotes := func(ctx context.Context) error {
		if began.IsZero() {
			began = time.Now()
		}
		err := d.checkAllVote(ctx)
		if err == nil || !d.mayHaveLostQuorum() || time.Since(began) < 15*time.Second+d.importTime {
			return err
		}
		stalled = true
		return d.checkStallExplained()
	}

	steps := []step{awaitVotes}
	for _, rescuing := range d.rescueSteps(func() int { return slices.IndexFunc(d.pods, func(p *pod) bool { return p.disk.served }) }) {
		steps = append(steps, func(ctx context.Context) error {
			if !stalled {
				return nil
			}
			return rescuing(ctx)
		})
	}
	return append(steps, d.checkAllVote)
}

// checkStallExplained demands that a node names the remedy for a lost quorum.
func (d *deployment) checkStallExplained() error {
	advised := false
	for _, p := range d.pods {
		reason := p.reason()
		advised = advised || strings.Contains(reason, "Rescue") || strings.Contains(reason, "different clusters")
	}

	// If all founders were wiped while another node kept the first cluster, two may run, and no node knows that.
	split := slices.ContainsFunc(d.pods, func(p *pod) bool { return p.disk.cluster != 0 && p.disk.cluster != d.pods[0].disk.cluster })
	if !advised && !(split && d.pods[0].disk.cluster != 0) {
		return fmt.Errorf("%v were wiped, but no node names a remedy; the first founder says: %s", d.wiped, d.pods[0].reason())
	}
	return nil
}

// checkAllVote demands that all nodes serve one cluster, which has exactly them as voters, at their addresses.
func (d *deployment) checkAllVote(ctx context.Context) error {
	var cluster core.ClusterID
	for _, p := range d.pods {
		node := p.node
		if node == nil {
			return fmt.Errorf("%s does not run", p.machine)
		}
		s, _, err := node.Replica()
		if err != nil {
			return fmt.Errorf("%s: %w", p.machine, err)
		}
		if cluster != 0 && s.Cluster() != cluster {
			return fmt.Errorf("%s serves cluster %v, and another node %v", p.machine, s.Cluster(), cluster)
		}
		cluster = s.Cluster()

		members, err := node.Members(ctx)
		for _, other := range d.pods {
			votes := func(m Member) bool { return m.Name == other.name && m.Address == other.address() && m.Voter }
			if len(members) != len(d.pods) || !slices.ContainsFunc(members, votes) {
				return fmt.Errorf("%s lists %v (%v), but %s is at %s", p.machine, members, err, other.name, other.address())
			}
		}
	}

	for _, p := range d.pods {
		if !p.wroteWhenCalm {
			return fmt.Errorf("%s has acknowledged no write since the faults", p.machine)
		}
	}
	return nil
}
