package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
)

// fault is one kind of fault. Those that depend on the operating system are in files with build constraints.
type fault struct {
	name        string
	description string
	// longest is its maximum duration.
	longest time.Duration
	// exclusive faults are injected only into a healthy cluster, as an operator would do.
	exclusive bool
	// begin injects the fault. It may ignore the suggested victim.
	begin func(*run, int) (activeFault, error)
	// impossible returns why the fault is unavailable here, or "". If it is nil, the fault is always available.
	impossible func(*run) string
}

// activeFault is a fault that has been injected.
type activeFault struct {
	what string // description for the log
	// majority is set if a majority stays healthy and connected during the fault.
	majority bool
	end      func() error // heals the fault; nil if there is nothing to heal
	// effective reports whether the fault has had an effect so far. It is called before end, possibly several times. If
	// it is nil, the fault has done nothing.
	effective func() bool

	name string
	// at is when the fault began, by the workload's clock. If begin leaves it zero, it is when begin was called.
	at, until time.Duration
}

// faults are available on every operating system.
var faults = []fault{
	{name: "kill", description: "a replica is killed", longest: time.Second,
		begin: func(r *run, i int) (activeFault, error) {
			return r.down([]int{i}, r.cluster.Kill)
		}},
	{name: "kill-most", description: "a majority of the replicas is killed at once", longest: time.Second,
		begin: func(r *run, _ int) (activeFault, error) {
			return r.down(r.draw.Perm(r.n)[:r.n/2+1], r.cluster.Kill)
		}},
	{name: "kill-all", description: "all replicas are killed at once", longest: time.Second,
		begin: func(r *run, _ int) (activeFault, error) {
			return r.down(r.draw.Perm(r.n), r.cluster.Kill)
		}},
	{name: "links", description: "some directed links are cut: with three replicas, each of the 64 patterns in turn",
		longest: 4 * time.Second, begin: cutLinks, impossible: needsTwo},
	{name: "cut-off", description: "a replica is partitioned from all others", longest: 4 * time.Second,
		impossible: needsTwo, begin: func(r *run, i int) (activeFault, error) {
			b, set := r.linkFault()
			b.what = r.names([]int{i})
			b.majority = r.sparesOne()
			for k := range r.n {
				set(i, k, Link{Cut: true})
				set(k, i, Link{Cut: true})
			}
			return b, nil
		}},
	{name: "slow-links", description: "messages are delayed, or arrive a few bytes at a time", longest: 4 * time.Second,
		begin: slowLinks, impossible: needsTwo},
	{name: "garbled-links", description: "bytes are corrupted between replicas", longest: 4 * time.Second,
		impossible: needsTwo, begin: func(r *run, _ int) (activeFault, error) {
			b, set := r.linkFault()
			b.what = "all"
			for i := range r.n * r.n {
				set(i/r.n, i%r.n, Link{Garbled: true})
			}
			return b, nil
		}},
	{name: "transfer", exclusive: true, description: "leadership is transferred", begin: transfer, impossible: needsTwo},
	{name: "snapshot", exclusive: true, description: "a replica takes a snapshot and compacts its log", begin: snapshot},
	{name: "backup", exclusive: true, description: "a client makes a backup",
		begin: func(r *run, i int) (activeFault, error) {
			return r.ask("a backup", http.MethodGet, "/v1/backup", r.cluster.Addresses()[i])
		}},
	{name: "demote", exclusive: true, description: "a voter is demoted to a learner for a while", longest: time.Second,
		begin: demote, impossible: needsTwo},
	{name: "rivals", exclusive: true, description: "a partitioned leader and its successor both demote a voter", begin: rivals,
		impossible: func(r *run) string {
			if r.n < 4 {
				return "it needs four replicas"
			}
			return ""
		}},
}

// needsTwo is the condition of faults that involve a peer.
func needsTwo(r *run) string {
	if r.n < 2 {
		return "it needs two replicas"
	}
	return ""
}

// transfer lets the leader, at place i, choose a follower to take over.
func transfer(r *run, i int) (activeFault, error) {
	changed := r.leaderChanged(i)
	b, err := r.ask("leadership goes to a follower", http.MethodPost, "/v1/leader", "")
	b.require(changed)
	return b, err
}

// leaderChanged returns a function that reports whether the replica at place i, which must lead now, follows another one.
func (r *run) leaderChanged(i int) func() bool {
	before, _ := r.status(i)
	return func() bool {
		after, _ := r.status(i)
		return before.Role == core.RoleLeader.String() && after.Leader != 0 && after.Leader != before.Replica
	}
}

// snapshot makes the replica at place i take a snapshot.
func snapshot(r *run, i int) (activeFault, error) {
	before, known := r.status(i)
	b, err := r.ask("a snapshot", http.MethodPost, "/v1/snapshot", r.cluster.Addresses()[i])
	b.require(func() bool {
		after, _ := r.status(i)
		return known && after.Snapshot > before.Snapshot
	})
	return b, err
}

// require adds a condition to the evidence of a fault's effect.
func (b *activeFault) require(condition func() bool) {
	if earlier := b.effective; earlier != nil {
		b.effective = func() bool { return earlier() && condition() }
	}
}

// linkFault returns a fault that consists of the links which are given to set. It has an effect once traffic has suffered
// from one of them.
func (r *run) linkFault() (_ activeFault, set func(from, to int, l Link)) {
	hit := new(atomic.Bool)
	b := activeFault{effective: hit.Load, end: func() error {
		r.cluster.Links.Mend()
		return nil
	}}
	return b, func(from, to int, l Link) { r.cluster.Links.set(from, to, l, hit) }
}

// sparesOne reports whether a majority remains without one replica.
func (r *run) sparesOne() bool { return r.n > 2 }

// down stops replicas with the function how, and restarts them when the fault ends. It has an effect if it has
// ended a process.
func (r *run) down(who []int, how func(int) error) (activeFault, error) {
	b := activeFault{what: "down: " + r.names(who), majority: len(who) <= (r.n-1)/2}
	b.end = func() error { return each(who, r.cluster.Start) }

	ended := false
	err := each(who, func(i int) error {
		ran := r.cluster.pid(i) != 0
		err := how(i)
		ended = ended || (ran && r.cluster.pid(i) == 0)
		return err
	})
	b.effective = proven(ended)
	return b, err
}

// names lists replicas by their ids.
func (r *run) names(who []int) string {
	var all []string
	for _, i := range who {
		all = append(all, fmt.Sprint(r.cluster.ID(i)))
	}
	return strings.Join(all, ", ")
}

// ask sends an administrative request to the replica at an address or, if at is empty, to any. A refusal is not a
// failure: the cluster may rightly not be ready for the request. The fault then has no effect.
func (r *run) ask(what, method, path, at string) (activeFault, error) {
	c := r.operator
	if at != "" {
		var err error
		if c, err = client.New(client.Config{Addresses: []string{at}}); err != nil {
			return activeFault{}, err
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, 5*time.Second)
	defer cancel()
	if _, err := c.Call(ctx, method, path, nil); err != nil {
		return activeFault{what: what + ", which is refused: " + err.Error(), majority: true}, nil
	}
	return activeFault{what: what, majority: true, effective: proven(true)}, nil
}

// cutLinks cuts the directed links of the next pattern, in which bit k stands for link k. With up to three replicas,
// every pattern occurs once before any repeats.
func cutLinks(r *run, _ int) (activeFault, error) {
	var links [][2]int
	for from := range r.n {
		for to := range r.n {
			if from != to {
				links = append(links, [2]int{from, to})
			}
		}
	}
	var pattern uint64
	if r.n <= 3 {
		if len(r.patterns) == 0 {
			r.patterns = r.draw.Perm(1 << len(links))
		}
		pattern, r.patterns = uint64(r.patterns[0]), r.patterns[1:]
	} else {
		pattern = r.draw.Uint64()
	}
	r.report.Patterns[pattern]++
	b, set := r.linkFault()
	var cut []string
	connected := make([]int, r.n) // for each replica: itself, and the peers connected in both directions
	for i := range connected {
		connected[i] = 1
	}
	for k, l := range links {
		if pattern>>k&1 == 1 {
			set(l[0], l[1], Link{Cut: true})
			cut = append(cut, fmt.Sprintf("%d to %d", r.cluster.ID(l[0]), r.cluster.ID(l[1])))
		} else if back := position(links, l[1], l[0]); pattern>>back&1 == 0 {
			connected[l[0]]++
		}
	}
	for _, n := range connected {
		b.majority = b.majority || n > r.n/2
	}
	b.what = "cut: " + strings.Join(cut, ", ")
	if len(cut) == 0 {
		b.what = "no link is cut"
	}
	return b, nil
}

func position(links [][2]int, from, to int) int {
	for k, l := range links {
		if l == [2]int{from, to} {
			return k
		}
	}
	return -1
}

// slowLinks slows down the links of one replica, or all links.
func slowLinks(r *run, victim int) (activeFault, error) {
	l := Link{Delay: time.Duration(r.draw.Int64N(int64(100 * time.Millisecond))), Torn: r.draw.IntN(2) == 0}
	all := r.draw.IntN(2) == 0
	b, set := r.linkFault()
	for i := range r.n * r.n {
		if from, to := i/r.n, i%r.n; all || from == victim || to == victim {
			set(from, to, l)
		}
	}
	whose := "all links"
	if !all {
		whose = "the links of " + r.names([]int{victim})
	}
	b.what = fmt.Sprintf("%s: %v late, torn %t", whose, l.Delay.Round(time.Millisecond), l.Torn)
	b.majority = true
	return b, nil
}

// lasts draws the duration of a fault. About half of the durations are below a tenth of the maximum.
func (f *fault) lasts(draw *rand.Rand) time.Duration {
	if f.longest == 0 {
		return 0
	}
	d := time.Duration(draw.Int64N(int64(f.longest)))
	if draw.IntN(2) == 0 {
		d /= 10
	}
	return d
}
