package progsim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// World is one run. Its methods can be called in setup, and on any goroutine that a machine or setup has started.
//
// Repeat, Eventually and OnShutdown apply to the caller's machine, until that is killed or restarts. setup runs on the
// machine "client", which is never killed, frozen or partitioned.
//
// Goroutines switch only where they block, lock a mutex, use a channel or change a file. Variables that the test shares
// between machines, such as a map of the commands applied, therefore need no mutex.
type World struct {
	// For that reason, these fields need no lock either, provided that they change within kernel.Outside.
	engine   *engine.World
	t        *testing.T
	plan     *program.Plan
	machines []*machine // by site; the client is the first
	model    program.Model
	objects  []*subject
	requests engine.Requests
	// home is the absolute name of the scratch directory, or "" if it has none that is the same in every run.
	home string
	// module is the path of the test's module.
	module string
	// unopened counts the stores of CheckStore that have yet to be opened for the first time.
	unopened int
	onset    time.Duration // see engine.Result

	// calls and answers count the operations of Call, and those that have succeeded.
	calls, answers int
	// observed means that the test has called Repeat, Eventually or Call, and repeated that it has called the first.
	observed, repeated bool
	// crashes counts the processes that have ended without a shutdown before the recovery.
	crashes      int
	inconclusive string

	// checkers are those of Attach. asked means that they have given their evidence, and unseen is what they have missed.
	checkers []Checker
	asked    bool
	unseen   []string

	// The phases of the run. calm is closed when the faults have ended.
	injecting         bool
	calm              chan struct{}
	recovered, ending bool

	// latestWall is the latest time that a wall clock has shown before it was moved, counted like engine.World.Now. All
	// clocks are moved at the end of the faults.
	latestWall time.Duration

	// outage is the latest partition or freeze.
	outage outage

	// These count the visits to each place in the code.
	pauses                   map[place]int
	syncing, synced, changes census
}

// A subject is an object of Call, with its history.
type subject struct {
	name    string
	model   linearizability.Model
	history linearizability.History
}

// simulate executes a plan in a worker process.
func simulate(t *testing.T, p *program.Plan, setup func(*World)) engine.Result {
	if t.Name() != p.Name {
		return engine.Result{Property: engine.ValidTest, Detail: "name the subtest that calls progsim.Run, such as " + t.Name()}
	}
	w := &World{t: t, plan: p, pauses: map[place]int{}}
	c := engine.Config{Seed: p.Seed, Timeline: os.Stdout,
		Kernel: kernel.Options{Isolate: true, Lookup: w.lookup, Pause: w.pause, Moment: w.moment, DiskError: w.diskError,
			Output: w.output, Exit: w.exit},
		Network: streams.Options{Delay: p.Latency, BufferBytes: 256 << 10, Tap: w.tap}}
	if os.Getenv("PWD") == engine.StableScratch {
		w.home = engine.StableScratch
		c.Kernel.Home = w.home
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		w.module = info.Main.Path
	}

	c.Kernel.ReadOnly, _ = filepath.EvalSymlinks("testdata") // the package may have none

	survey := os.Getenv(program.SurveyVariable) != ""
	var vacuous string
	result := engine.Run(t, c, func(e *engine.World) engine.Requests {
		w.engine, w.calm = e, make(chan struct{})
		if w.setUp(setup) && !survey && w.injectFaults() && w.awaitRecovery() {
			vacuous = w.vacuous()
			w.shutDown()
			undecided := w.checkHistories()
			unchecked := w.askCheckers()
			vacuous = cmp.Or(vacuous, undecided, unchecked)
			w.cleanUp()
		}
		if survey {
			w.awaitSecondMachine()
		}
		w.checkTest()
		e.End()
		return w.requests
	})

	w.countHits(&result)
	result.Onset = cmp.Or(result.Onset, w.onset)
	result.Inconclusive = w.inconclusive
	result.Vacuous = vacuous
	result.Attached = w.asked
	result.Unseen = w.unseen
	if w.model.Skipped {
		result.Vacuous = "the test has called t.Skip"
	}
	if survey {
		text, _ := json.Marshal(w.model) // it has only numbers and strings
		result.Survey = string(text)
	}
	return result
}

// setUp runs setup on the client, and reports whether the run continues.
func (w *World) setUp(setup func(*World)) bool {
	done := false
	w.add("client", func(string) error {
		setup(w)
		done = true
		return nil
	}).up()
	if !w.await(func() bool { return done }) {
		w.failLiveness(engine.NoDeadlock, fmt.Sprintf("setup has not returned within %v\n%s", w.patience(), w.stacks(w.machines...)))
	} else if len(w.machines) == 1 && w.running() {
		w.misuse("setup must add a machine")
	} else if w.unopened > 0 && !w.await(func() bool { return w.unopened == 0 }) {
		w.failLiveness(engine.NoDeadlock, fmt.Sprintf("the store has not opened within %v\n%s", w.patience(), w.stacks(w.machines...)))
	}
	return w.running()
}

// lateMachineTime is the shortest duration of a run.
const lateMachineTime = 10 * time.Second

// awaitSecondMachine lets the survey see a machine that is added after setup. Plans for a single one have no partitions.
func (w *World) awaitSecondMachine() {
	deadline := time.Now().Add(lateMachineTime)
	w.await(func() bool { return len(w.model.Machines) > 1 || time.Now().After(deadline) })
}

func (w *World) running() bool { return w.engine.Context().Err() == nil }

func (w *World) misuse(format string, args ...any) {
	w.Failf(string(engine.ValidTest), format, args...)
}

var hostName = regexp.MustCompile(`^[a-z][a-z0-9.-]{0,62}$`)

const machinesMax = 250

// Machine adds a machine. Its host name resolves to 10.0.0.N, where N counts the calls from 1. The machine boots within
// 100 simulated milliseconds, and again after each kill. Every boot calls main with the machine's directory, whose files
// survive kills. Each boot gets a new path to it, which is absolute on Linux, and earlier paths stay valid. main may block
// or return nil, and the goroutines that it has started keep running.
//
// If main returns an error, the machine restarts a second later, and the run fails if that continues after the faults.
// A panic or os.Exit fails it at once; see [World.AllowExits]. The run also fails if main blocks permanently before it
// has opened a socket or added a call or check, or if it has listened on a port in an earlier boot and now stays off the
// network. What the machine writes to os.Stdout and os.Stderr goes to the timeline, with pointers masked.
//
// A machine that has asked signal.Notify for SIGTERM gets it at some restarts and at the end of the run, unless it has
// called [World.OnShutdown]. It must then return from main, or exit with the code 0 or 143. Either ends its
// other goroutines.
func (w *World) Machine(name string, main func(dir string) error) {
	kernel.Outside(func() {
		switch _, taken := w.lookup(name); {
		case !hostName.MatchString(name) || name == "localhost" || main == nil:
			w.misuse("Machine(%q) needs a main function, and a host name in lower case, such as node1", name)
		case taken:
			w.misuse("there already is a machine %q", name)
		case len(w.machines) > machinesMax:
			w.misuse("there can be at most %d machines", machinesMax)
		default:
			w.model.Machines = append(w.model.Machines, name)
			time.AfterFunc(w.below(100*time.Millisecond)+1, w.add(name, main).up)
		}
	})
}

// callTimeout is the timeout of the contexts that Repeat and Eventually pass.
const callTimeout = 5 * time.Second

// Repeat calls f until the faults have ended, one call at a time, after random pauses with the given mean. ctx has a
// timeout of 5 seconds. Errors are expected; they are counted, and logged when they change. The run fails if a call has
// not returned 2 minutes after the faults, and the test fails if no call succeeds in any seed.
//
// If setup calls Repeat more than once, the fault "pause" sometimes keeps one of those workloads idle during most of a
// partition or freeze, so that it resumes with an outdated idea of who leads.
//
//go:noinline
func (w *World) Repeat(pause time.Duration, f func(ctx context.Context) error) {
	w.onCaller("Repeat", f != nil, func(b *boot) {
		if pause < time.Microsecond || pause > time.Hour {
			w.misuse("the pause of Repeat must be from 1 µs to 1 h, and is %v", pause)
			return
		}
		w.observed = true
		w.repeated = true
		r, logged := w.engine.NewRandom(), ""
		b.workloads++
		b.spawn(func() {
			var seen outage
			for engine.Sleep(b.context, time.Duration(r.Int64N(int64(2*pause)))) && b.maybeIdle(r, &seen) && !w.isCalm() {
				w.requests.Operations++
				if err := b.call(f); err == nil {
					w.requests.Acknowledged++
					logged = ""
				} else if text := err.Error(); text != logged {
					logged = text
					b.log("a call of Repeat has failed: " + text)
				}
			}
		})
	})
}

// Eventually adds a check of recovery. After the faults, all checks are called repeatedly, until the latest call of each
// has returned nil. ctx has a timeout of 5 seconds. The run fails if that takes more than 2 minutes.
//
//go:noinline
func (w *World) Eventually(what string, check func(ctx context.Context) error) {
	w.onCaller("Eventually", check != nil, func(b *boot) {
		w.observed = true
		c := &recovery{what: what, err: errNoResult}
		b.checks = append(b.checks, c)
		b.checksMax = max(b.checksMax, len(b.checks))
		b.spawn(func() {
			select {
			case <-w.calm:
			case <-b.context.Done():
			}
			for engine.Sleep(b.context, 200*time.Millisecond) && !w.recovered {
				c.err = b.call(check)
			}
		})
	})
}

// OnShutdown adds a step to the graceful shutdown of the caller's machine. The steps run in reverse order, at some
// restarts and at the end of the run. The run fails if a shutdown has not returned 2 minutes after the faults, or if any
// goroutine of the machine remains 2 minutes after the last one. Once a shutdown has begun, main may return an error. A
// machine with such steps gets no SIGTERM.
func (w *World) OnShutdown(stop func()) {
	w.onCaller("OnShutdown", stop != nil, func(b *boot) { b.stops = append(b.stops, stop) })
}

// ErrRefused marks an error of a call that has certainly had no effect; see [World.Call].
var ErrRefused = errors.New("the call had no effect")

// Call records an operation on an object, such as a key, and returns the error of send. At the end of the run, each
// object's history must be linearizable against the model of its first call.
//
// An error means that the operation may still take effect, unless it matches ErrRefused. Unless the model is
// [linearizability.Register] without appends, each such operation can double the cost of the check, so a failed read
// should return ErrRefused too. Histories that are too hard to check are counted, and a test fails if all of them are.
func (w *World) Call(object string, model linearizability.Model, input []byte, send func() (output []byte, err error)) error {
	var h *linearizability.History
	var id linearizability.OpID
	w.onCaller("Call", model != nil && send != nil, func(b *boot) {
		i := slices.IndexFunc(w.objects, func(o *subject) bool { return o.name == object })
		if i < 0 {
			i, w.objects = len(w.objects), append(w.objects, &subject{name: object, model: model})
		}
		h = &w.objects[i].history
		id = h.Call(int(b.site), uint64(w.engine.Now()), input)
		w.requests.Unknown++
		w.observed = true
		w.calls++
	})
	if h == nil {
		return ErrRefused
	}
	output, err := send()
	refused := errors.Is(err, ErrRefused)
	dead := w.callerIsDead()
	kernel.Outside(func() {
		switch now := uint64(w.engine.Now()); {
		case err == nil && !dead:
			h.Return(id, now, append([]byte{}, output...))
			w.answers++
		case refused && !dead:
			h.Refuse(id, now)
		default:
			h.GiveUp(id, now)
			return
		}
		w.requests.Unknown--
	})
	return err
}

// Failf reports a violation of a property that the test names, such as "Agreement", and ends the run. It returns, and
// only the first violation counts. Hunts group and shrink failures by their property. A report from a process that has
// already been killed is ignored.
func (w *World) Failf(property, format string, args ...any) {
	if w.callerIsDead() {
		return
	}

	detail := fmt.Sprintf(format, args...)
	if !propertyName.MatchString(property) {
		property, detail = string(engine.ValidTest), fmt.Sprintf("Failf needs the name of a property first, and has %q", property)
	}
	kernel.Outside(func() { w.engine.Fail(engine.Property(property), detail) })
}

var propertyName = regexp.MustCompile(`^[^%\pC]+$`)

// onCaller calls f outside the caller's machine, with that machine's current boot.
func (w *World) onCaller(method string, valid bool, f func(*boot)) {
	p := kernel.Current()
	kernel.Outside(func() {
		if b := w.bootOf(p); p == nil || !valid {
			w.misuse("%s must be called in setup or on a machine, and without nil arguments", method)
		} else if b != nil {
			b.started = true
			f(b)
		}
	})
}

// below returns a random duration that is less than d, or zero.
func (w *World) below(d time.Duration) time.Duration {
	return time.Duration(w.engine.IntN(max(int(d), 1)))
}
