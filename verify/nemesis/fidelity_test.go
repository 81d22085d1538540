//go:build unix

package nemesis

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

var programs = flag.Int("programs", testsize.Pick(3, 10), "how many programs of one client run in TestSimulationAndProcesses; a fifth as many have several clients")

// plan lists the commands of each client, and the faults that happen meanwhile.
type plan struct {
	prefix  string // of all keys
	clients [][]kv.Command
	faults  []sim.Step // timed from the first command
}

// newPlan draws a random plan.
func newPlan(seed uint64, clients, commands int) plan {
	draw := rand.New(rand.NewPCG(seed, uint64(clients)))
	v := plan{prefix: fmt.Sprintf("%d-%d/", clients, seed)}
	for n := range clients {
		var all []kv.Command
		for i := range commands {
			all = append(all, v.command(draw, fmt.Sprintf("%d.%d", n, i)))
		}
		v.clients = append(v.clients, all)
	}
	for range draw.IntN(3) {
		v.faults = append(v.faults, sim.Step{
			AtNanos:  uint64(draw.Int64N(int64(100 * time.Millisecond))),
			Do:       []string{"crash", "pause", "cut"}[draw.IntN(3)],
			Replicas: []string{[]string{"leader", "r1", "r2", "r3"}[draw.IntN(4)]},
			ForNanos: uint64(draw.Int64N(int64(time.Second))),
		})
	}
	return v
}

// command draws a command whose reply depends on those before it.
func (v *plan) command(draw *rand.Rand, value string) kv.Command {
	key := func() []byte { return fmt.Appendf(nil, "%s%c", v.prefix, 'a'+rune(draw.IntN(3))) }
	switch draw.IntN(8) {
	case 0:
		return kv.Command{Op: kv.OpPut, Key: key(), Value: []byte(value)}
	case 1:
		return kv.Command{Op: kv.OpAppend, Key: key(), Value: []byte(value)}
	case 2:
		return kv.Command{Op: kv.OpDelete, Key: key()}
	case 3:
		return kv.Command{Op: kv.OpPutIfAbsent, Key: key(), Value: []byte("7")}
	case 4:
		return kv.Command{Op: kv.OpDeleteRange, Key: key(), End: kv.PrefixEnd([]byte(v.prefix))}
	case 5:
		return kv.Command{Op: kv.OpScanPrefix, Key: []byte(v.prefix)}
	case 6:
		return kv.Command{Op: kv.OpTxn, Conditions: []kv.Condition{{Kind: kv.ConditionExists, Key: key()}}, Reads: [][]byte{key()},
			Writes: []kv.TxnWrite{{Op: kv.OpPut, Key: key(), Value: []byte("9")}, {Op: kv.OpDelete, Key: key()}}}
	}
	return kv.Command{Op: kv.OpIncrement, Key: key(), Delta: 1}
}

// replyText formats a reply without its versions, which depend on earlier plans.
func replyText(r *kv.Reply) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%v %q %d %d %d", r.Status, r.Value, r.Number, r.Count, r.Failed)
	for _, it := range r.Items {
		fmt.Fprintf(&text, " %s=%q/%t", it.Key, it.Value, it.Version > 0)
	}
	return text.String() + "\n"
}

// outcome joins all replies of the clients with the final state.
func outcome(clients []string, end *kv.Reply) string {
	return strings.Join(clients, "--\n") + "==\n" + replyText(end)
}

func (v *plan) end() kv.Command { return kv.Command{Op: kv.OpScanPrefix, Key: []byte(v.prefix)} }

// possible returns the outcomes of all interleavings of the clients' commands.
func (v *plan) possible() map[string]bool {
	all := map[string]bool{}
	at := make([]int, len(v.clients))
	var order []int
	var next func()
	next = func() {
		done := true
		for n := range v.clients {
			if at[n] < len(v.clients[n]) {
				done = false
				at[n]++
				order = append(order, n)
				next()
				order = order[:len(order)-1]
				at[n]--
			}
		}
		if done {
			all[v.inOrder(order)] = true
		}
	}
	next()
	return all
}

// inOrder returns the outcome of one interleaving, given as a sequence of clients.
func (v *plan) inOrder(order []int) string {
	m, at, texts := kv.New(kv.DefaultLimits()), make([]int, len(v.clients)), make([]string, len(v.clients))
	do := func(i int, c *kv.Command) (r kv.Reply) {
		if err := kv.DecodeReply(m.Apply(uint64(i+1), 1, kv.AppendCommand(nil, c), nil), &r); err != nil {
			panic(err)
		}
		return r
	}
	for i, n := range order {
		r := do(i, &v.clients[n][at[n]])
		texts[n] += replyText(&r)
		at[n]++
	}
	last := v.end()
	r := do(len(order), &last)
	return outcome(texts, &r)
}

// simulated runs the plan in the simulator.
func (v *plan) simulated(seed uint64) (string, error) {
	s := sim.Plain()
	s.Traffic.Clients, s.Traffic.RatePerSecond = len(v.clients), 200*uint64(len(v.clients))
	s.Traffic.TimeoutNanos, s.Traffic.RetriesMax, s.Traffic.FollowerReads = 200e6, 100, 0
	s.FaultNanos = 6e9
	for _, f := range v.faults {
		f.AtNanos += 500e6 // there is a leader
		s.Schedule = append(s.Schedule, f)
	}
	w := &scripted{plan: v}
	r := sim.Run(&sim.Options{Seed: seed, Scenario: &s, Workload: func() sim.Workload { return w }})
	if r.Verdict != sim.Passed {
		return "", fmt.Errorf("%v: %+v", r.Verdict, r.Failure)
	}
	texts := make([]string, len(v.clients))
	for n, p := range w.players {
		texts[n] = p.text
		if p.at < len(v.clients[n]) {
			return "", fmt.Errorf("client %d got only %d answers", n, p.at)
		}
	}
	last := v.end()
	var end kv.Reply
	err := kv.DecodeReply(w.machine.Query(kv.AppendCommand(nil, &last), nil), &end)
	return outcome(texts, &end), err
}

// scripted is the workload of a plan.
type scripted struct {
	*plan
	machine *kv.Machine // the latest one
	players []*player
}

func (s *scripted) Machine() replica.StateMachine {
	s.machine = kv.New(kv.DefaultLimits())
	return s.machine
}
func (s *scripted) Model() linearizability.Model { return linearizability.KV{} }
func (s *scripted) Repeated(m replica.StateMachine) bool {
	return m.(*kv.Machine).Events()&(kv.EventSessionUnknown|kv.EventRetryAnswered|kv.EventSerialOld) != 0
}
func (s *scripted) Caller(n int, _ *sim.Choices) sim.Caller {
	p := &player{commands: s.clients[n]}
	s.players = append(s.players, p)
	return p
}

// player is a client of scripted. After its last command it only reads.
type player struct {
	commands []kv.Command
	session  uint64
	at       int
	text     string
}

func (p *player) Next(dst []byte) sim.Operation {
	switch {
	case p.session == 0:
		return sim.Operation{Bytes: kv.AppendCommand(dst, &kv.Command{Op: kv.OpRegister})}
	case p.at == len(p.commands):
		return sim.Operation{Bytes: kv.AppendCommand(dst, &kv.Command{Op: kv.OpGet, Key: []byte("x")}), Read: true}
	}
	c := p.commands[p.at]
	c.Session, c.Serial = p.session, uint64(p.at+1)
	return sim.Operation{Bytes: kv.AppendCommand(dst, &c), Once: true}
}

func (p *player) Done(reply []byte) bool {
	var r kv.Reply
	switch {
	case reply == nil:
	case kv.DecodeReply(reply, &r) != nil:
		panic("malformed reply")
	case p.session == 0:
		p.session = r.Session
	case p.at < len(p.commands):
		p.text += replyText(&r)
		p.at++
	}
	return true
}

// real runs the plan on processes.
func (v *plan) real(ctx context.Context, c *Cluster, cl *client.Client) (string, error) {
	texts, errs := make([]string, len(v.clients)), make([]error, len(v.clients)+len(v.faults))
	var all sync.WaitGroup
	for i, f := range v.faults {
		all.Go(func() { errs[len(v.clients)+i] = injectStep(ctx, c, cl, f) })
	}
	for n, commands := range v.clients {
		all.Go(func() {
			for i := range commands {
				r, err := cl.Do(ctx, &commands[i])
				if err != nil {
					errs[n] = err
					return
				}
				texts[n] += replyText(&r.Reply)
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	all.Wait()
	for _, err := range errs {
		if err != nil {
			return "", err
		}
	}
	last := v.end()
	end, err := cl.Do(ctx, &last)
	return outcome(texts, &end.Reply), err
}

// injectStep injects one fault into a cluster.
func injectStep(ctx context.Context, c *Cluster, cl *client.Client, f sim.Step) error {
	time.Sleep(time.Duration(f.AtNanos))
	i := slices.Index([]string{"r1", "r2", "r3"}, f.Replicas[0])
	if i < 0 {
		i = max(c.Leader(ctx, cl), 0)
	}
	links := func(l Link) {
		for k := range 3 {
			c.Links.Set(i, k, l)
			c.Links.Set(k, i, l)
		}
	}
	switch f.Do {
	case "crash":
		if err := c.Kill(i); err != nil {
			return err
		}
		defer func() { _ = c.Start(i) }()
	case "pause":
		if err := c.signal(i, syscall.SIGSTOP); err != nil {
			return err
		}
		defer func() { _ = c.signal(i, syscall.SIGCONT) }()
	case "cut":
		links(Link{Cut: true})
		defer links(Link{})
	}
	time.Sleep(time.Duration(f.ForNanos))
	return nil
}

// The same commands and faults give the same outcome in the simulator and on real processes. With several clients, both
// outcomes must be those of some interleaving.
func TestSimulationAndProcesses(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	c, cl := start(t, build(t), t.TempDir(), 3)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute+time.Duration(*programs)*10*time.Second)
	defer cancel()
	various := map[string]bool{}
	for _, kind := range []struct{ plans, clients, commands int }{{*programs, 1, 12}, {(*programs + 4) / 5, 3, 3}} {
		for seed := range uint64(kind.plans) {
			v := newPlan(seed, kind.clients, kind.commands)
			simulated, err1 := v.simulated(seed)
			real, err2 := v.real(ctx, c, cl)
			if err1 != nil || err2 != nil {
				t.Fatalf("%d clients, seed %d: simulated: %v; real: %v", kind.clients, seed, err1, err2)
			}
			possible := v.possible()
			if !possible[simulated] || !possible[real] {
				t.Errorf("%d clients, seed %d: possible: simulated %t, real %t\n%s\n%s\n%s", kind.clients, seed, possible[simulated], possible[real],
					simulated, real, strings.Join(slices.Sorted(maps.Keys(possible))[:1], "\n"))
			}
			if err := c.AllReady(ctx); err != nil {
				t.Fatal(err)
			}
			various[real] = true
		}
	}
	t.Logf("%d different outcomes", len(various))
}
