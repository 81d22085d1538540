// Package short executes the short plans of the whole-server simulation, in which every fault strikes calls in flight.
//
// Every write appends a unique word to one key. The last value is therefore the order of all writes, and each answer is
// checked against that value. The checks use only what the product's users can see.
//
// Random choices come from the global generator, which the patched runtime seeds.
package short

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

const (
	election      = plan.ShortElection
	tick          = 10 * time.Millisecond
	recoveryBound = 20 * time.Second
	spareNodes    = 2

	clientSite streams.Site = 10
	// watchSite is the machine of the watchers, whose connections keep breaking.
	watchSite streams.Site = 11
)

// A protocol is a program for the replicas, with its clients. The clients record their calls in the run.
type protocol interface {
	// open sets c.Machine. The instance is nil if the clients call the server directly.
	open(p *process, c *server.Config) (daemon.Instance, error)
	// value reads the key at one replica, linearizably.
	value(context.Context, *process) (string, error)
	write()
	read() *call
}

type run struct {
	*engine.World
	plan     *plan.Plan
	protocol protocol
	root     string // of the data directories
	injector *hardware.Injector
	nodes    []*node
	// reconfigures is set if the clients also change the membership.
	reconfigures bool
	// host and watchHost are the network's ends at clientSite and watchSite.
	host, watchHost *streams.Host

	words, clients   atomic.Int32 // so far; still running
	used             atomic.Int32 // the number of nodes that have been started
	lagging, tearing atomic.Int32 // the steps in progress
	healed           atomic.Bool
	foundingWiped    atomic.Bool          // a disk was wiped before the first write was acknowledged
	leader           atomic.Pointer[node] // the last to be elected
	struck           atomic.Pointer[node] // the target of the latest step, or nil

	mu       sync.Mutex // never held while waiting
	clock    time.Duration
	calls    []*call // those that have ended
	learners []*node // see addLearner
	watches  []*watch
	watched  int            // the length of the latest value that the watcher knows
	expiring []func() error // each returns nil once its key has expired
	// lateReturns restart the wiped nodes that wait for the end of the run.
	lateReturns []func()
	// finalChecks run after the last step. Each is repeated until it returns nil, which means that it got its answers.
	finalChecks []func(context.Context) error
}

var runs atomic.Uint64

// Run executes a valid short plan, and writes each step, call, violation and log line of a replica to timeline.
func Run(t *testing.T, p *plan.Plan, timeline io.Writer) plan.Result {
	r := &run{plan: p, root: fmt.Sprint("/short/", runs.Add(1))}
	network := streams.Options{Delay: p.Latency, Tap: r.tear}
	if kernel.Exact { // a blocked writer may hold a mutex, which stops the clock of an ordinary bubble
		network.BufferBytes = 64 << 10
	}
	config := engine.Config{Seed: p.Seed, Kernel: kernel.Options{Pause: r.pause}, Network: network, Timeline: timeline}
	return engine.Run(t, config, func(w *engine.World) plan.Requests {
		r.World = w
		r.setUp()
		switch {
		case p.Has(plan.Wipe):
			r.execute()
			r.finishWipes()
		case r.awaitValue(r.nodes[0]).acknowledged():
			r.execute()
			r.finish()
		}
		w.End()
		return r.count()
	})
}

func (r *run) setUp() {
	r.host = r.Network.NewHost(clientSite, "client")
	r.watchHost = r.Network.NewHost(watchSite, "watcher")
	r.injector = hardware.NewInjector(r.NewRandom(), func(text string) { r.Log("disk", text) })
	for site := range streams.Site(r.plan.Replicas + spareNodes) {
		r.nodes = append(r.nodes, r.newNode(site))
	}
	r.leader.Store(r.nodes[0])
	r.reconfigures = oneIn(4) && !r.plan.Has(plan.Wipe)

	switch r.plan.Short {
	case plan.ServerProtocol:
		r.protocol = embedded{newStore(r)}
	case plan.HTTPProtocol:
		r.protocol = newWeb(r)
	case plan.RedisProtocol:
		r.protocol = redis{newStore(r)}
	case plan.ServiceProtocol:
		r.protocol = newProgram(r)
	}

	r.used.Store(int32(r.plan.Replicas))
	for _, n := range r.started() {
		go n.supervise()
	}
}

// execute carries out the steps. Calls begin just before each step and its end, and whenever a leader is elected.
func (r *run) execute() {
	r.BeginSteps()
	if w, ok := r.protocol.(watcher); ok {
		go r.keepWatching(w)
	}

	var steps sync.WaitGroup
	for _, s := range r.plan.Steps {
		for _, at := range []time.Duration{s.At, s.At + s.For} {
			steps.Go(func() {
				r.sleep(at - rand.N(2*r.plan.Pause))
				r.volley()
			})
		}
		steps.Go(func() {
			if r.sleep(s.At) {
				r.strike(s)
			}
		})
	}
	steps.Wait()

	r.sleep(between(r.plan.Pause, 2*election))
	r.healed.Store(true)
	r.Logf("all steps have ended")
}

// finish waits for the cluster to serve again, ends with a power loss everywhere, and judges the history.
func (r *run) finish() {
	r.awaitClients()
	if r.Context().Err() != nil {
		return
	}
	members := r.awaitMembers()
	for _, n := range r.started() {
		if !members.Has(n.id) { // it is cut off permanently, and would hold up each visit of a watch for seconds
			n.down(false)
		}
	}
	r.Network.ExpireHalfOpen()

	for _, expired := range r.expiring { // before the next write, which would hide an expiry that waits for one
		r.await("the expiry of a key", func(context.Context) error { return expired() })
	}
	since := r.now()
	r.await("a write", func(context.Context) error {
		r.protocol.write()
		writes := r.acknowledged(func(c *call) bool { return c.word != "" && c.began > since })
		return unless(len(writes) > 0, "none is acknowledged")
	})

	for _, check := range r.finalChecks {
		r.await("a read of a crowd's keys", check)
	}

	var voters []*node
	length := 0
	for _, n := range r.started() {
		if members.Has(n.id) {
			length = len(r.awaitValue(n).value)
		}
		if members.Votes(n.id) {
			voters = append(voters, n)
		}
	}
	if _, ok := r.protocol.(watcher); ok {
		r.await("the watch", func(context.Context) (err error) {
			r.locked(func() { err = unless(r.watched >= length, "it has not caught up") })
			return err
		})
	}
	if r.Context().Err() != nil {
		return
	}

	r.Logf("all machines lose power, and a majority returns")
	rand.Shuffle(len(voters), reflect.Swapper(voters))
	var majority engine.Undo
	for _, n := range r.started() {
		if release := n.down(true); slices.Contains(voters[:len(voters)/2+1], n) {
			majority.Add(release)
		}
	}
	majority.Run()

	// The watcher is still running, and must not see a write that takes effect after the last read.
	r.watchHost.Kill(false)
	final := r.awaitValue(voters[0]).value
	var v *violation
	r.locked(func() { v = judge(final, r.calls, r.watches) })
	if v != nil {
		r.Fail(v.property, fmt.Sprintf("%s\nthe last value is %s", v.detail, brief(final)))
	}
}

// await repeats an attempt until it succeeds. If that takes too long, the run violates Recovery.
func (r *run) await(what string, attempt func(context.Context) error) {
	ctx, cancel := context.WithTimeout(r.Context(), recoveryBound)
	defer cancel()
	var err error
	for ; ctx.Err() == nil; r.sleep(2 * tick) {
		err = attempt(ctx)
		if err == nil {
			return
		}
	}
	r.Fail(plan.Recovery, fmt.Sprintf("the wait for %s has lasted %v without any fault: %v", what, recoveryBound, err))
}

func (r *run) awaitClients() {
	r.await("the last calls", func(context.Context) error { return unless(r.clients.Load() == 0, "some have not returned") })
}

func (r *run) awaitValue(n *node) *call {
	c := r.begin(fmt.Sprint("a read at ", n))
	r.await(c.name, func(ctx context.Context) error {
		return n.call(func(p *process) (err error) {
			c.value, err = r.protocol.value(ctx, p)
			return err
		})
	})
	return r.endWith(c, r.Context().Err())
}

func (r *run) count() (counts plan.Requests) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.calls {
		counts.Operations++
		if c.acknowledged() {
			counts.Acknowledged++
		} else if c.word != "" && c.outcome == caller.Unknown {
			counts.Unknown++
		}
	}
	return counts
}

func (r *run) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// sleep waits, and reports whether the run continues.
func (r *run) sleep(d time.Duration) bool { return engine.Sleep(r.Context(), d) }

func unless(ok bool, problem string) error {
	if ok {
		return nil
	}
	return errors.New(problem)
}

func oneIn(n int) bool { return rand.IntN(n) == 0 }

func pick[T any](from ...T) T { return from[rand.IntN(len(from))] }

func between(low, high time.Duration) time.Duration { return plan.LogScale(rand.Float64(), low, high) }
