package progsim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/engine/toolchain"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// hasDisks is the value of kernel.Disks in a worker. In the test's own process, that is always false.
const hasDisks = runtime.GOOS == "linux" && (runtime.GOARCH == "amd64" || runtime.GOARCH == "arm64")

// alone returns a setup with one machine.
func alone(main func(w *progsim.World) error) func(*progsim.World) {
	return func(w *progsim.World) { w.Machine("a", func(string) error { return main(w) }) }
}

func explode() { panic("boom") }

func lockTwice(mu *sync.Mutex) {
	mu.Lock()
	go func() { mu.Lock() }()
}

func blockForever(context.Context) error { select {} }

// A testProgram has a defect, unless its property is empty. says is a part of the evidence.
type testProgram struct {
	name     string
	property engine.Property
	says     string
	setup    func(*progsim.World)
}

var programs = []testProgram{
	{"early-answer", engine.Linearizability, "<--", func(w *progsim.World) { registers(w, true) }},
	{"lost-update", "Counter", "lost", alone(func(w *progsim.World) error {
		w.Without("freeze") // after one, both calls begin at the same instant
		var mu sync.Mutex
		count := 0
		for range 2 {
			w.Repeat(50*time.Millisecond, func(context.Context) error {
				mu.Lock()
				seen := count
				mu.Unlock()
				mu.Lock() // only a pause lets time pass here
				defer mu.Unlock()
				count++
				if count != seen+1 {
					w.Failf("Counter", "an update was lost")
				}
				return nil
			})
		}
		return nil
	})},
	{"panic", engine.NoCrash, "boom\n    progsim_test.explode at defects_test.go", alone(func(*progsim.World) error {
		go explode()
		return nil
	})},
	{"exit", engine.NoCrash, "code 3", alone(func(*progsim.World) error { os.Exit(3); return nil })},
	{"no-start", engine.NoCrash, `returns: bad \x1b[0m`, alone(func(*progsim.World) error { return errors.New("bad \x1b[0m") })},
	{"late-start", "", "", func(w *progsim.World) {
		boots := 0
		w.Machine("a", func(string) error {
			boots++
			if boots < 3 {
				return errors.New("not yet")
			}
			return nil
		})
	}},
	{"mutex", engine.NoDeadlock, "lockTwice", alone(func(*progsim.World) error { lockTwice(new(sync.Mutex)); return nil })},
	{"stuck-call", engine.NoDeadlock, "blockForever", func(w *progsim.World) {
		alone(func(*progsim.World) error { return nil })(w)
		w.Repeat(time.Second, blockForever)
	}},
	{"stuck-shutdown", engine.NoDeadlock, "the shutdown of {a}", alone(func(w *progsim.World) error {
		w.OnShutdown(func() { select {} })
		return nil
	})},
	{"leak", engine.NoLeak, "blockForever", alone(func(w *progsim.World) error {
		w.OnShutdown(func() {})
		return blockForever(context.Background())
	})},
	{"no-recovery", engine.Recovery, `"it serves" fails on a: down`, alone(func(w *progsim.World) error {
		w.Eventually("it serves", func(context.Context) error { return errors.New("down") })
		return nil
	})},
	{"real-pid", engine.Determinism, "a      process ", alone(func(*progsim.World) error {
		fmt.Println("process", syscall.Getpid())
		return nil
	})},
	{"real-pid-sent", engine.Determinism, `ns: "process `, alone(func(*progsim.World) error {
		if _, err := net.Listen("tcp", ":1"); err != nil {
			return err
		}
		c, err := net.Dial("tcp", "a:1")
		if err == nil {
			_, err = fmt.Fprint(c, "process ", syscall.Getpid())
		}
		return err
	})},
	{"multicast", engine.NoCrash, "no multicast", alone(func(*progsim.World) error {
		_, err := net.ListenMulticastUDP("udp", nil, &net.UDPAddr{IP: net.IPv4(224, 0, 0, 251)})
		return err
	})},
	{"without-kills", "", "", func(w *progsim.World) {
		w.Without("kill", "restart")
		boots := 0
		w.Machine("a", func(string) error {
			boots++
			if boots > 1 {
				w.Failf("Boots", "the machine has restarted")
			}
			return nil
		})
	}},
	{"no-machine", engine.ValidTest, "must add a machine", func(*progsim.World) {}},
	{"same-name", engine.ValidTest, "already", func(w *progsim.World) { w.Machine("client", func(string) error { return nil }) }},
	{"unknown-fault", engine.ValidTest, "flood", func(w *progsim.World) { w.Without("flood") }},
}

// patterns are ways to use a disk, on platforms with kernel.Disks. The property of a wrong one can list alternatives.
var patterns []testProgram

// TestPrograms is the worker of TestDefectsAreFound.
func TestPrograms(t *testing.T) {
	if os.Getenv(engine.ScratchVariable) == "" {
		t.Skip("TestDefectsAreFound runs it")
	}
	for _, p := range slices.Concat(programs, kernelPrograms, processPrograms, verdictPrograms, weakPrograms, diskPrograms, patterns) {
		t.Run(p.name, func(t *testing.T) { progsim.Run(t, 1, p.setup) })
	}
	t.Run("bolt", func(t *testing.T) { progsim.Run(t, 1, func(w *progsim.World) { checkBolt(w, nil) }) })
	t.Run("unsynced-bolt", func(t *testing.T) {
		progsim.Run(t, 1, func(w *progsim.World) { checkBolt(w, &bolt.Options{NoSync: true}) })
	})
	t.Run("skip", func(t *testing.T) { progsim.Run(t, 1, func(*progsim.World) { t.Skip("not today") }) })
	t.Run("cleanup", func(t *testing.T) {
		dir := t.TempDir()
		t.Cleanup(func() { t.Error("the first cleanup") })
		progsim.Run(t, 1, alone(func(*progsim.World) error {
			t.Cleanup(func() { fmt.Println("the cleanup of a machine, in", dir) })
			t.Cleanup(func() { select {} })
			return nil
		}))
	})
	t.Run("chdir", func(t *testing.T) { progsim.Run(t, 1, func(w *progsim.World) { changesDirectory(t, w) }) })
	t.Run("fatal", func(t *testing.T) {
		progsim.Run(t, 1, alone(func(*progsim.World) error { t.Fatal("oops"); return nil }))
	})
	t.Run("pointer", func(t *testing.T) {
		progsim.Run(t, 1, alone(func(*progsim.World) error {
			fmt.Printf("peer=%v id=%#x\n", new(int), 0x123456789)
			return nil
		}))
	})
	t.Run("observers", func(t *testing.T) { progsim.Run(t, 1, observers) })
}

func TestDefectsAreFound(t *testing.T) {
	testsize.FullOnly(t)
	test := program.Test{Package: ".", Name: "TestPrograms"}
	r, err := test.Build(t.Context(), t.TempDir())
	if errors.Is(err, toolchain.ErrUnsupported) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	choose := func(name string) {
		test.Name = "TestPrograms/" + name
		r.Args[len(r.Args)-1] = test.Pattern()
		if err := test.Survey(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	// hunt returns the first run that fails, or the last.
	hunt := func(name string, seeds uint64, twice bool) (run *runner.Run) {
		choose(name)
		for seed := uint64(1); seed <= seeds && (run == nil || run.Property == ""); seed++ {
			run = r.Run(test.Draw(seed))
			if twice {
				r.Repeat(t.Context(), run)
			}
		}
		return run
	}
	all := slices.Concat(programs, kernelPrograms, processPrograms, verdictPrograms)
	if hasDisks {
		all = append(all, diskPrograms...)
	}
	for _, p := range all {
		t.Run(p.name, func(t *testing.T) {
			seeds := uint64(200)
			if p.property == "" {
				seeds = 10
			}
			run := hunt(p.name, seeds, p.property == "" || p.property == engine.Determinism)
			vacuous := run.Property == "" && run.Vacuous != ""
			if run.Property != p.property || !strings.Contains(run.Detail, p.says) || run.Inconclusive != "" || vacuous {
				t.Errorf("got %q, want %q with %q:\n%s%s", run.Property, p.property, p.says, run.Detail, run.Inconclusive+run.Vacuous)
			}
		})
	}
	for _, p := range patterns {
		t.Run("pattern/"+p.name, func(t *testing.T) {
			seeds := uint64(60)
			if p.property == "" {
				seeds = testsize.Pick[uint64](15, 600)
			}
			run := hunt(p.name, seeds, false)
			seed, _ := run.Plan.Schedule()
			t.Logf("seed %d gives %q", seed, run.Property)
			if !slices.Contains(strings.Split(string(p.property), "|"), string(run.Property)) || !strings.Contains(run.Detail, p.says) {
				t.Errorf("want %q with %q, got:\n%s", p.property, p.says, run.Detail)
			}
		})
	}
	for _, p := range weakPrograms {
		t.Run(p.name, func(t *testing.T) {
			choose(p.name)
			for seed := range uint64(50) {
				run := r.Run(test.Draw(seed))
				if run.Property != "" {
					t.Fatalf("seed %d violates %s: %s", seed, run.Property, run.Detail)
				} else if strings.Contains(run.Inconclusive+run.Vacuous, p.says) {
					return
				}
			}
			t.Errorf("no seed says %q", p.says)
		})
	}
	t.Run("power losses count only for a store that syncs", func(t *testing.T) {
		if !hasDisks {
			return
		}
		for name, want := range map[string]bool{"only-logs-to-dir": false, "syncs-whole-disk": true, "careful-log": true} {
			choose(name)
			p := test.Draw(1)
			p.Steps = []engine.Step{{At: 8 * time.Second, Kind: program.PowerLoss, For: time.Second}}
			run := r.Run(p)
			if run.Property != "" || (run.Hits[program.PowerLoss] > 0) != want {
				t.Errorf("%s has the hits %v, and gives %q", name, run.Hits, run.Property)
			}
		}
	})
	t.Run("bolt", func(t *testing.T) {
		if !hasDisks {
			return
		}
		if run := hunt("bolt", 10, true); run.Property != "" {
			t.Errorf("with syncs, got %q: %s", run.Property, run.Detail)
		}
		choose("unsynced-bolt")
		run := new(runner.Run)
		for seed := uint64(1); seed <= 20 && run.Property != "Durability"; seed++ { // a corrupt file can also crash bbolt
			run = r.Run(test.Draw(seed))
		}
		run = r.Shrink(t.Context(), run, 30, nil)
		_, steps := run.Plan.Schedule()
		if run.Property == "" || len(steps) > 2 || !bytes.Contains(run.Timeline, []byte("; written by bbolt.")) {
			t.Errorf("without syncs, got %q with the steps %v:\n%s", run.Property, steps, run.Timeline)
		}
		if !slices.ContainsFunc(run.Spans, func(s engine.Span) bool { return s.Machine == "store" && s.Kind == program.PowerLoss }) {
			t.Errorf("the report would not show the power loss: %v", run.Spans)
		}
	})
	t.Run("recovery waits for the clock", func(t *testing.T) { // few seeds have a jump that exceeds the usual limit
		choose("serves-after-the-clock")
		p := test.Draw(1)
		p.Duration = 2 * time.Minute
		p.Steps = []engine.Step{{Kind: program.Clock, For: p.Duration, Variant: 4}}
		jump := program.JumpOf(p.Steps[0])
		if run := r.Run(p); run.Property != "" || run.Simulated < jump {
			t.Errorf("after %v with a jump of %v, got %q: %s", run.Simulated, jump, run.Property, run.Detail)
		}
	})
	t.Run("t.Skip", func(t *testing.T) {
		if run := hunt("skip", 1, false); run.Property != "" || !test.Model.Skipped {
			t.Errorf("got %q: %s", run.Property, run.Detail)
		}
	})
	t.Run("t.Cleanup", func(t *testing.T) {
		run := hunt("cleanup", 1, hasDisks)
		inOrder := regexp.MustCompile(`(?s)has not returned.*the cleanup of a machine.*the first cleanup`)
		if run.Property != "Assertions" || !inOrder.Match(run.Timeline) {
			t.Errorf("got %q: %s\n%s", run.Property, run.Detail, run.Timeline)
		}
	})
	t.Run("t.Chdir", func(t *testing.T) {
		if run := hunt("chdir", 5, hasDisks); run.Property != "" {
			t.Errorf("got %q: %s\n%s", run.Property, run.Detail, run.Timeline)
		}
	})
	t.Run("faults", func(t *testing.T) {
		choose("observers")
		testFaults(t, r, test)
	})
	t.Run("t.Fatal", func(t *testing.T) {
		if run := hunt("fatal", 1, false); run.Property != "Assertions" || !bytes.Contains(run.Timeline, []byte("oops")) {
			t.Errorf("got %q:\n%s", run.Property, run.Timeline)
		}
	})
	t.Run("logged pointers are masked", func(t *testing.T) {
		if run := hunt("pointer", 1, true); !bytes.Contains(run.Timeline, []byte("peer=0xPOINTER id=0x123456789\n")) {
			t.Errorf("got %q:\n%s", run.Property, run.Timeline)
		}
	})
	t.Run("no simulation", func(t *testing.T) {
		if run := hunt("missing", 1, false); run.Property != engine.ValidTest {
			t.Errorf("got %q: %s", run.Property, run.Detail)
		}
	})
	t.Run("shrink, save and replay", func(t *testing.T) {
		small := r.Shrink(t.Context(), hunt("lost-update", 200, false), 60, nil)
		dir, err := small.Save(t.TempDir() + "/run")
		if err != nil {
			t.Fatal(err)
		}
		saved, err := program.Load(dir)
		if err != nil {
			t.Fatal(err)
		}
		if len(saved.Steps) != 1 || saved.Steps[0].Kind != program.Pause {
			t.Errorf("the shrunk plan has the steps %v", saved.Steps)
		}
		if again := r.Run(&saved.Plan); !reflect.DeepEqual(again.Result, small.Result) || !bytes.Equal(again.Timeline, small.Timeline) {
			t.Errorf("the replay has %+v, and the run had %+v", again.Result, small.Result)
		}
	})
	t.Run("late steps change nothing", func(t *testing.T) {
		run := hunt("lost-update", 200, false)
		seed, steps := run.Plan.Schedule()
		early := slices.DeleteFunc(slices.Clone(steps), func(s engine.Step) bool { return s.At > run.Simulated })
		steps = append(steps, engine.Step{At: time.Hour, Kind: program.Kill})
		run = r.Run(run.Plan.WithSchedule(seed, steps))
		if again := r.Run(run.Plan.WithSchedule(seed, early)); run.Property == "" || !bytes.Equal(again.Timeline, run.Timeline) {
			t.Errorf("%d of %d steps give:\n%s\ninstead of:\n%s", len(early), len(steps), again.Timeline, run.Timeline)
		}
	})
}
