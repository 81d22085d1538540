package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
)

// fault is one kind of fault. Those of files and processes are in files for the systems that have them.
type fault struct {
	name  string
	means string
	// longest is how long it lasts at most.
	longest time.Duration
	// alone: it happens to a cluster that is well otherwise, as operators do such things.
	alone bool
	// begin has it happen to a victim, or to whom it chooses.
	begin func(*run, int) (begun, error)
	// impossible says why it cannot be had here; nil: it always can.
	impossible func(*run) string
}

// begun is a fault that lasts.
type begun struct {
	what string // and to whom, for people
	// majority: most replicas are well meanwhile, and hear each other.
	majority bool
	end      func() error // nil: it has ended

	name string
	// at is when it began, since the start of the clients; zero: when it was asked for.
	at, until time.Duration
}

// faults are those that every system has.
var faults = []fault{
	{name: "kill", means: "a replica is killed", longest: time.Second, begin: func(r *run, i int) (begun, error) {
		return r.down([]int{i}, r.cluster.Kill)
	}},
	{name: "kill-most", means: "most replicas are killed at once", longest: time.Second, begin: func(r *run, _ int) (begun, error) {
		return r.down(r.draw.Perm(r.n)[:r.n/2+1], r.cluster.Kill)
	}},
	{name: "kill-all", means: "all replicas are killed at once", longest: time.Second, begin: func(r *run, _ int) (begun, error) {
		return r.down(r.draw.Perm(r.n), r.cluster.Kill)
	}},
	{name: "links", means: "some directed links are cut: with three replicas, each of the 64 patterns in its turn", longest: 4 * time.Second, begin: cutLinks},
	{name: "cut-off", means: "a replica does not hear the others, nor they it", longest: 4 * time.Second, begin: func(r *run, i int) (begun, error) {
		for k := range r.n {
			r.cluster.Links.Set(i, k, Link{Cut: true})
			r.cluster.Links.Set(k, i, Link{Cut: true})
		}
		return begun{what: r.names([]int{i}), majority: r.sparesOne(), end: func() error { r.cluster.Links.Mend(); return nil }}, nil
	}},
	{name: "slow-links", means: "messages come late, or a few bytes at a time", longest: 4 * time.Second, begin: slowLinks},
	{name: "garbled-links", means: "some bytes between replicas are changed on their way", longest: 4 * time.Second, begin: func(r *run, _ int) (begun, error) {
		for i := range r.n * r.n {
			r.cluster.Links.Set(i/r.n, i%r.n, Link{Garbled: true})
		}
		return begun{what: "all", end: func() error { r.cluster.Links.Mend(); return nil }}, nil
	}},
	{name: "transfer", alone: true, means: "another replica is asked to lead", begin: func(r *run, i int) (begun, error) {
		return r.ask(fmt.Sprintf("leadership goes to %d", r.cluster.ID(i)), http.MethodPost, fmt.Sprintf("/v1/leader?to=%d", r.cluster.ID(i)), "")
	}},
	{name: "snapshot", alone: true, means: "a replica saves its state, and cuts its log", begin: func(r *run, i int) (begun, error) {
		return r.ask("a snapshot", http.MethodPost, "/v1/snapshot", r.cluster.Addresses()[i])
	}},
	{name: "backup", alone: true, means: "somebody makes a backup", begin: func(r *run, i int) (begun, error) {
		return r.ask("a backup", http.MethodGet, "/v1/backup", r.cluster.Addresses()[i])
	}},
	{name: "demote", alone: true, means: "a replica has no vote for a while", longest: time.Second, begin: demote},
	{name: "replace", alone: true, means: "a replica is removed forever, and a new one takes its place", begin: replace},
	{name: "wipe", alone: true, means: "a replica restarts without its data, must refuse to run, and is replaced", begin: wipe, impossible: needsThree},
	{name: "restore", alone: true, means: "a new cluster from a backup takes over the addresses", begin: restore},
	{name: "recover", alone: true, means: "all replicas but one restart without their data, and the cluster is recovered from that one", begin: recoverQuorum, impossible: needsThree},
	{name: "rivals", alone: true, means: "a leader that is cut off and its successor both take away votes", begin: rivals,
		impossible: func(r *run) string {
			if r.n < 4 {
				return "it takes four replicas"
			}
			return ""
		}},
}

// sparesOne reports whether the others are a majority without one of them.
func (r *run) sparesOne() bool { return r.n > 2 }

// down ends replicas in a way until the fault ends.
func (r *run) down(who []int, how func(int) error) (begun, error) {
	b := begun{what: "down: " + r.names(who), majority: len(who) <= (r.n-1)/2}
	b.end = func() error { return each(who, r.cluster.Start) }
	return b, each(who, how)
}

// names lists replicas by their ids.
func (r *run) names(who []int) string {
	var all []string
	for _, i := range who {
		all = append(all, fmt.Sprint(r.cluster.ID(i)))
	}
	return strings.Join(all, ", ")
}

// ask makes a request that operators make: of a replica, or of any that answers. One that a member is not ready for counts as made: it is
// refused, and that is right.
func (r *run) ask(what, method, path, at string) (begun, error) {
	c := r.operator
	if at != "" {
		var err error
		if c, err = client.New(client.Config{Addresses: []string{at}}); err != nil {
			return begun{}, err
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, 5*time.Second)
	defer cancel()
	if _, err := c.Call(ctx, method, path, nil); err != nil {
		what += ", which is refused: " + err.Error()
	}
	return begun{what: what, majority: true}, nil
}

// cutLinks cuts the directed links of the next pattern: bit k stands for the kth link between two different replicas. Up to three replicas
// there is each pattern once before any comes again.
func cutLinks(r *run, _ int) (begun, error) {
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
	b := begun{end: func() error { r.cluster.Links.Mend(); return nil }}
	var cut []string
	hears := make([]int, r.n) // how many replicas each one hears and is heard by, and itself
	for i := range hears {
		hears[i] = 1
	}
	for k, l := range links {
		if pattern>>k&1 == 1 {
			r.cluster.Links.Set(l[0], l[1], Link{Cut: true})
			cut = append(cut, fmt.Sprintf("%d to %d", r.cluster.ID(l[0]), r.cluster.ID(l[1])))
		} else if back := position(links, l[1], l[0]); pattern>>back&1 == 0 {
			hears[l[0]]++
		}
	}
	for _, n := range hears {
		b.majority = b.majority || n > r.n/2
	}
	if b.what = "cut: " + strings.Join(cut, ", "); len(cut) == 0 {
		b.what = "all links are good"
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

// slowLinks makes links to and from a replica slow, or all.
func slowLinks(r *run, victim int) (begun, error) {
	l := Link{Delay: time.Duration(r.draw.Int64N(int64(100 * time.Millisecond))), Torn: r.draw.IntN(2) == 0}
	all := r.draw.IntN(2) == 0
	for i := range r.n * r.n {
		if from, to := i/r.n, i%r.n; all || from == victim || to == victim {
			r.cluster.Links.Set(from, to, l)
		}
	}
	whose := "all links"
	if !all {
		whose = "those of " + r.names([]int{victim})
	}
	return begun{what: fmt.Sprintf("%s: %v late, torn %t", whose, l.Delay.Round(time.Millisecond), l.Torn), majority: true,
		end: func() error { r.cluster.Links.Mend(); return nil }}, nil
}

// lasts draws how long a fault lasts: as often below a tenth of the longest as above.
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
