package progsim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
	"github.com/seaworthy-raft/seaworthy/internal/verify/toolchain"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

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

// programs have a defect each, unless their property is empty.
var programs = []struct {
	name     string
	property engine.Property
	says     string
	setup    func(*progsim.World)
}{
	{"early-answer", engine.Linearizability, "<--", func(w *progsim.World) { registers(w, true) }},
	{"lost-update", "Counter", "lost", alone(func(w *progsim.World) error {
		var mu sync.Mutex
		count := 0
		for range 2 {
			w.Repeat(50*time.Millisecond, func(context.Context) error {
				mu.Lock()
				seen := count
				mu.Unlock()
				mu.Lock() // only a pause lets time pass here
				defer mu.Unlock()
				if count++; count != seen+1 {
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
			if boots++; boots < 3 {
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
	{"udp", engine.NoCrash, "only TCP", alone(func(*progsim.World) error {
		_, err := net.ListenPacket("udp", "127.0.0.1:0")
		return err
	})},
	{"without-kills", "", "", func(w *progsim.World) {
		w.Without("kill", "restart")
		boots := 0
		w.Machine("a", func(string) error {
			if boots++; boots > 1 {
				w.Failf("Boots", "the machine has restarted")
			}
			return nil
		})
	}},
	{"no-machine", engine.ValidTest, "must add a machine", func(*progsim.World) {}},
	{"same-name", engine.ValidTest, "already", func(w *progsim.World) { w.Machine("client", func(string) error { return nil }) }},
	{"unknown-fault", engine.ValidTest, "flood", func(w *progsim.World) { w.Without("flood") }},
}

// TestPrograms is the worker of TestDefectsAreFound.
func TestPrograms(t *testing.T) {
	if os.Getenv(engine.ScratchVariable) == "" {
		t.Skip("TestDefectsAreFound runs it")
	}
	for _, p := range programs {
		t.Run(p.name, func(t *testing.T) { progsim.Run(t, 1, p.setup) })
	}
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
	testsize.Slow(t)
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
	}
	// hunt returns the first run that fails, or the last.
	hunt := func(name string, seeds uint64, twice bool) (run *runner.Run) {
		choose(name)
		for seed := uint64(1); seed <= seeds && (run == nil || run.Property == ""); seed++ {
			if run = r.Run(test.Draw(seed)); twice {
				r.Repeat(run)
			}
		}
		return run
	}
	for _, p := range programs {
		t.Run(p.name, func(t *testing.T) {
			seeds := uint64(200)
			if p.property == "" {
				seeds = 10
			}
			if run := hunt(p.name, seeds, p.property == engine.Determinism); run.Property != p.property || !strings.Contains(run.Detail, p.says) {
				t.Errorf("got %q, want %q with %q:\n%s", run.Property, p.property, p.says, run.Detail)
			}
		})
	}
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
		if again := r.Run(&saved.Plan); again.Result != small.Result || !bytes.Equal(again.Timeline, small.Timeline) {
			t.Errorf("the replay has %+v, and the run had %+v", again.Result, small.Result)
		}
	})
	t.Run("late steps change nothing", func(t *testing.T) {
		run := hunt("lost-update", 200, false)
		seed, steps := run.Plan.Schedule()
		early := slices.DeleteFunc(slices.Clone(steps), func(s engine.Step) bool { return s.At > run.Simulated })
		if again := r.Run(run.Plan.WithSchedule(seed, early)); len(early) == len(steps) || !bytes.Equal(again.Timeline, run.Timeline) {
			t.Errorf("%d of %d steps give:\n%s\ninstead of:\n%s", len(early), len(steps), again.Timeline, run.Timeline)
		}
	})
}
