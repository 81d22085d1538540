package progsim_test

import (
	"bytes"
	"context"
	"errors"
	"expvar"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

func succeed(context.Context) error { return nil }

// onSIGTERM returns a setup whose machine waits for that signal, and then calls shutDown.
func onSIGTERM(shutDown func()) func(*progsim.World) {
	return alone(func(w *progsim.World) error {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		w.Repeat(time.Second, succeed)
		<-ctx.Done()
		shutDown()
		return nil
	})
}

// exitsWhenSlow returns a setup whose machine exits when it finds that it has been frozen.
func exitsWhenSlow(allow bool) func(*progsim.World) {
	return alone(func(w *progsim.World) error {
		if allow {
			w.AllowExits()
		}
		w.Repeat(time.Millisecond, func(context.Context) error {
			began := time.Now()
			time.Sleep(500 * time.Millisecond)
			if time.Since(began) > time.Second {
				log.Fatal("too slow")
			}
			return nil
		})
		return nil
	})
}

// singletons runs machines that each use the singletons of the standard library as their own.
func singletons(w *progsim.World) {
	_ = os.Setenv("INHERITED", "yes")
	http.HandleFunc("/inherited", func(http.ResponseWriter, *http.Request) {})
	get := func(ctx context.Context, url string) (string, error) {
		return send(ctx, http.DefaultClient, http.MethodGet, url, "")
	}
	for _, name := range []string{"a", "b"} {
		w.Machine(name, func(string) error {
			var logged bytes.Buffer
			log.SetOutput(&logged)
			log.SetFlags(0)
			flag.String("name", name, "")
			expvar.NewString("name").Set(name)
			http.HandleFunc("/name", func(rw http.ResponseWriter, _ *http.Request) { fmt.Fprint(rw, name) })
			if os.Getenv("NAME") != "" || os.Setenv("NAME", name) != nil {
				w.Failf("Own", "%s begins with the environment of another process", name)
			}

			check := func(ctx context.Context) error {
				served, err := get(ctx, "localhost/name")
				_, inherited := get(ctx, "a/inherited")
				if err != nil || inherited != nil {
					return errors.Join(err, inherited)
				}
				logged.Reset()
				log.Print(name)
				got := fmt.Sprint(served, flag.Lookup("name").Value, expvar.Get("name"), os.Getenv("NAME"), os.Getenv("INHERITED"), &logged)
				if want := fmt.Sprintf("%[1]s%[1]s %[1]q%[1]syes%[1]s\n", name); got != want {
					w.Failf("Own", "got %q, want %q", got, want)
				}
				return nil
			}
			w.Repeat(time.Second, check)
			w.Eventually("both serve", func(ctx context.Context) error { _, err := get(ctx, "a/inherited"); return err })
			return http.ListenAndServe(":80", nil)
		})
	}
}

var started = time.Now()

// ordinaryCalls makes calls that have nothing to do with faults.
func ordinaryCalls(w *progsim.World) {
	w.Without("partition", "delay", "stall", "reset", "kill", "restart", "freeze", "pause", "slow-disk")
	expect := func(what string, ok bool) {
		if !ok {
			w.Failf("Ordinary", "%s does not work", what)
		}
	}
	_, err := os.ReadFile("testdata/config")
	expect("testdata", err == nil)
	expect("the uptime", time.Since(started) < time.Second)

	w.Machine("a", func(string) error {
		addrs, _ := net.InterfaceAddrs()
		expect("net.InterfaceAddrs", fmt.Sprint(addrs) == "[127.0.0.1/8 10.0.0.1/16]")
		asked := time.Now()
		_, err := net.LookupTXT("a")
		missing, ok := errors.AsType[*net.DNSError](err)
		expect("a lookup of other records", ok && missing.IsNotFound && time.Since(asked) == 0)
		for began := time.Now(); time.Since(began) < time.Second; {
		}

		reader, writer, _ := os.Pipe()
		_ = reader.SetReadDeadline(time.Now().Add(time.Second))
		_, err = reader.Read(make([]byte, 1))
		expect("the deadline of a pipe", errors.Is(err, os.ErrDeadlineExceeded) && reader.SetReadDeadline(time.Time{}) == nil)
		time.AfterFunc(time.Second, func() {
			_, _ = writer.Write(make([]byte, 1<<20))
			_ = writer.Close()
		})
		data, err := io.ReadAll(reader)
		expect("a pipe", len(data) == 1<<20 && err == nil)

		_, _ = net.Listen("tcp", ":1")
		c, _ := net.Dial("tcp", "a:1")
		_ = c.SetDeadline(time.Now().Add(time.Second))
		n, err := c.Write(make([]byte, 32<<20))
		expect("backpressure", n > 0 && n < 1<<20 && errors.Is(err, os.ErrDeadlineExceeded))
		return nil
	})
}

// tunedRuntime changes settings of the runtime that would make the schedule differ between runs.
func tunedRuntime(w *progsim.World) error {
	runtime.GOMAXPROCS(4)
	debug.SetGCPercent(1)
	debug.SetMemoryLimit(1 << 20)
	for i := range 4 {
		w.Repeat(time.Second, func(context.Context) error {
			fmt.Println(i, len(bytes.Repeat([]byte{1}, 1<<20)), rand.Int())
			return nil
		})
	}
	if runtime.GOMAXPROCS(0) != 1 || debug.SetGCPercent(1) != -1 {
		w.Failf("Runtime", "a setting has taken effect")
	}
	return nil
}

// ownArguments has machines that set os.Args, and read it after others have run.
func ownArguments(w *progsim.World) {
	os.Args = []string{"program"}
	for _, name := range []string{"a", "b"} {
		w.Machine(name, func(string) error {
			os.Args = append(os.Args, name)
			var mu sync.Mutex
			w.Repeat(100*time.Millisecond, func(context.Context) error {
				mu.Lock()
				defer mu.Unlock()
				if !slices.Equal(os.Args, []string{"program", name}) {
					w.Failf("Arguments", "%s has %q", name, os.Args)
				}
				return nil
			})
			return nil
		})
	}
}

// lease returns a setup whose machine acts on a lease of a minute without checking it.
func lease(scale time.Duration) func(*progsim.World) {
	return func(w *progsim.World) {
		if scale > 0 {
			w.TimeScale(scale)
		}
		w.Machine("a", func(string) error {
			renewed := time.Now()
			w.Repeat(time.Second, func(context.Context) error {
				if time.Since(renewed) > time.Minute {
					w.Failf("Lease", "it has expired")
				}
				renewed = time.Now()
				return nil
			})
			return nil
		})
	}
}

// timestamps returns a setup whose machines expect that now never goes back.
func timestamps(now func() time.Time, faults ...string) func(*progsim.World) {
	return func(w *progsim.World) {
		w.With(faults...)
		var latest time.Time
		for _, name := range []string{"a", "b"} {
			w.Machine(name, func(string) error {
				w.Repeat(time.Second, func(context.Context) error {
					if now().Before(latest) {
						w.Failf("Order", "the time has gone back")
					}
					latest = now()
					return nil
				})
				return nil
			})
		}
	}
}

func wallTime() time.Time { return time.Now().Round(0) }

// datagrams returns a setup in which a sends numbered datagrams to b, which passes each with the previous one to check.
func datagrams(check func(previous, number int) bool) func(*progsim.World) {
	return func(w *progsim.World) {
		w.Without("kill", "restart", "partition", "delay")
		w.Machine("a", func(string) error {
			c, err := net.Dial("udp", "b:53")
			sent := 0
			ask := func(context.Context) error {
				sent++
				_, _ = fmt.Fprint(c, sent)
				_ = c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
				_, err := c.Read(make([]byte, 9))
				return err
			}
			w.Repeat(100*time.Millisecond, ask)
			w.Eventually("b answers", ask)
			return err
		})
		w.Machine("b", func(string) error {
			c, err := net.ListenPacket("udp", ":53")
			for previous, b := 0, make([]byte, 9); err == nil; {
				n, from, _ := c.ReadFrom(b)
				var number int
				_, _ = fmt.Sscan(string(b[:n]), &number)
				if previous > 0 && !check(previous, number) {
					w.Failf("Datagrams", "%d follows %d", number, previous)
				}
				previous = number
				_, err = c.WriteTo(b[:n], from)
			}
			return err
		})
	}
}

var processPrograms = []testProgram{
	{"never-starts", engine.Recovery, "a has never started", alone(func(w *progsim.World) error {
		<-make(chan bool)
		w.Eventually("it serves", succeed)
		return nil
	})},
	{"sigterm", "", "", onSIGTERM(func() {})},
	{"sigterm-exit", "", "", onSIGTERM(func() { os.Exit(0) })},
	{"sigterm-panic", engine.NoCrash, "explode", onSIGTERM(explode)},
	{"sigterm-hang", engine.NoDeadlock, "the shutdown of {a}", onSIGTERM(func() { select {} })},
	{"fatal-shutdown", engine.NoCrash, "code 1 during its shutdown", alone(func(w *progsim.World) error {
		w.OnShutdown(func() { log.Fatal("cannot flush") })
		return nil
	})},
	{"undeclared-exit", engine.NoCrash, "AllowExits", exitsWhenSlow(false)},
	{"fail-stop", "", "", exitsWhenSlow(true)},
	{"fail-stop-forever", engine.NoCrash, "after the faults, a has exited", alone(func(w *progsim.World) error {
		w.AllowExits()
		os.Exit(1)
		return nil
	})},
	{"recursive-read-lock", engine.NoDeadlock, "RWMutex", alone(func(w *progsim.World) error {
		var mu sync.RWMutex
		w.Repeat(200*time.Millisecond, func(context.Context) error {
			for range 2 {
				mu.RLock()
				defer mu.RUnlock()
			}
			return nil
		})
		w.Repeat(200*time.Millisecond, func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			return nil
		})
		return nil
	})},
	{"singletons", "", "", singletons},
	{"own-arguments", "", "", ownArguments},
	{"tuned-runtime", "", "", alone(tunedRuntime)},
	{"ordinary-calls", "", "", ordinaryCalls},
	{"long-lease", "Lease", "", lease(time.Minute)},
	{"long-lease-without-scale", "", "", lease(0)},
	{"wall-clock", "Order", "", timestamps(wallTime, "clock")},
	{"monotonic-clock", "", "", timestamps(time.Now, "clock")},
	{"wall-clock-without-faults", "", "", timestamps(wallTime)},
	{"udp", "", "", datagrams(func(int, int) bool { return true })},
	{"udp-loss", "Datagrams", "", datagrams(func(previous, number int) bool { return number <= previous+1 })},
	{"udp-duplicate", "Datagrams", "", datagrams(func(previous, number int) bool { return number != previous })},
	{"udp-order", "Datagrams", "", datagrams(func(previous, number int) bool { return number >= previous })},
	{"late-option", engine.ValidTest, "at the start of setup", alone(func(w *progsim.World) error {
		w.With("clock")
		return nil
	})},
}

// The state of a library that every machine uses.
var (
	tokens      = make(chan bool, 1)
	startWorker sync.Once
	requests    chan chan bool
)

// weakPrograms never fail, but some of their seeds prove nothing. says is a part of the reason.
var weakPrograms = []testProgram{
	{"idle-checker", "", "the checker is idle", alone(func(w *progsim.World) error {
		w.Attach(idleChecker{})
		return nil
	})},
	{"hard-history", "", "every history of Call is too hard to check", hardHistory},
	{"shared-semaphore", "", "for a channel that a killed process has used", alone(func(w *progsim.World) error {
		w.Repeat(10*time.Millisecond, func(context.Context) error {
			tokens <- true
			time.Sleep(time.Second)
			<-tokens
			return nil
		})
		return nil
	})},
	{"shared-worker", "", "has sent a value to a killed process", alone(func(w *progsim.World) error {
		startWorker.Do(func() {
			requests = make(chan chan bool)
			go func() {
				for reply := range requests {
					reply <- true
				}
			}()
		})
		w.Repeat(time.Second, func(context.Context) error {
			reply := make(chan bool)
			requests <- reply
			<-reply
			return nil
		})
		return nil
	})},
	{"no-success", "", "no call of Repeat has succeeded", alone(func(w *progsim.World) error {
		w.Repeat(time.Second, func(context.Context) error { return errors.New("refused") })
		return nil
	})},
	{"no-workload", "", "the main function of {a} has not returned", alone(func(w *progsim.World) error {
		_, _ = net.Listen("tcp", ":1")
		<-make(chan bool)
		w.Repeat(time.Second, succeed)
		return nil
	})},
}
