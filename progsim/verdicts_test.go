package progsim_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// neverRecovers returns a setup whose machine serves only in its first boot. The main function ends with the result of
// idle, which runs in setup.
func neverRecovers(idle func() func()) func(*progsim.World) {
	return func(w *progsim.World) {
		rest := idle()
		boots := 0
		w.Machine("a", func(string) error {
			boots++
			w.Eventually("it serves", func(context.Context) error {
				if boots > 1 {
					return errors.New("down")
				}
				return nil
			})
			rest()
			return nil
		})
	}
}

func awaitChannel() func() {
	stop := make(chan bool)
	return func() { <-stop }
}

// awaitContext lets the first boot make the channel.
func awaitContext() func() {
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(24*time.Hour, cancel)
	return func() { <-ctx.Done() }
}

func reportToClient() func() {
	events := make(chan string)
	go func() {
		for event := range events {
			fmt.Println(event)
		}
	}()
	return func() { events <- "ready" }
}

// ownWorkload checks a server without Repeat, Eventually or Call.
func ownWorkload(w *progsim.World) {
	w.Machine("a", func(string) error {
		return http.ListenAndServe(":80", http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) { fmt.Fprint(rw, "hi") }))
	})
	go func() {
		for range time.Tick(time.Second) {
			if got, err := send(context.Background(), http.DefaultClient, http.MethodGet, "a/", ""); err == nil && got != "hi" {
				w.Failf("Greeting", "got %q", got)
			}
		}
	}()
}

// busyMachines has the workload in a machine's main function.
func busyMachines(w *progsim.World) {
	w.Machine("a", func(string) error {
		l, err := net.Listen("tcp", ":1")
		for err == nil {
			var c net.Conn
			if c, err = l.Accept(); err == nil {
				_, _ = io.WriteString(c, "hi")
				_ = c.Close()
			}
		}
		return err
	})
	w.Machine("b", func(string) error {
		for {
			time.Sleep(time.Second)
			if c, err := net.DialTimeout("tcp", "a:1", time.Second); err == nil {
				_ = c.SetDeadline(time.Now().Add(time.Second))
				if got, _ := io.ReadAll(c); len(got) > 2 {
					w.Failf("Greeting", "got %q", got)
				}
				_ = c.Close()
			}
		}
	})
}

// lateMachine adds its second machine after setup. That one expects to reach the first.
func lateMachine(w *progsim.World) {
	w.Without("delay", "stall", "reset", "kill", "restart", "freeze", "pause")
	w.Machine("a", func(string) error {
		_, err := net.Listen("tcp", ":1")
		return err
	})
	time.AfterFunc(time.Second, func() {
		w.Machine("b", func(string) error {
			w.Repeat(time.Second, func(context.Context) error {
				if _, err := net.DialTimeout("tcp", "a:1", time.Second); err != nil {
					w.Failf("Reachable", "%v", err)
				}
				return nil
			})
			return nil
		})
	})
}

// steadyClient returns a setup whose two workloads expect to run at least once a second.
func steadyClient(without ...string) func(*progsim.World) {
	return func(w *progsim.World) {
		w.Without(without...)
		w.Machine("a", func(string) error { return nil })
		for range 2 {
			last := time.Now()
			w.Repeat(100*time.Millisecond, func(context.Context) error {
				if time.Since(last) > time.Second {
					w.Failf("Steady", "the client was idle")
				}
				last = time.Now()
				return nil
			})
		}
	}
}

// journal is a model whose state depends on the order of all inputs. The input "?" has no valid answer.
type journal struct{}

func (journal) Init() any { return "" }

func (journal) Step(state any, input, _ []byte) (any, bool, error) {
	return state.(string) + string(input), string(input) != "?", nil
}

// hardHistory records a violation after too many concurrent calls for the search to establish it. Its other object has
// no answer, so the verdict on that one proves nothing.
func hardHistory(w *progsim.World) {
	w.Without("pause")
	w.Machine("a", func(string) error { return nil })
	call := func(input string, after time.Duration) {
		time.Sleep(after)
		_ = w.Call("hard", journal{}, []byte(input), func() ([]byte, error) {
			time.Sleep(time.Second)
			return nil, nil
		})
	}
	for i := range 12 {
		go call(fmt.Sprint(i, " "), 0)
	}
	go call("?", 2*time.Second)
	_ = w.Call("empty", journal{}, nil, func() ([]byte, error) { return nil, progsim.ErrRefused })
}

// idleChecker is a progsim.Checker that the program never calls.
type idleChecker struct{}

func (idleChecker) Checked() (string, error) { return "", errors.New("the checker is idle") }
func (idleChecker) Unseen() []string         { return nil }

// verdictPrograms must be neither inconclusive nor vacuous.
var verdictPrograms = []testProgram{
	{"waits-for-a-channel", engine.Recovery, "down", neverRecovers(awaitChannel)},
	{"waits-for-a-context", engine.Recovery, "down", neverRecovers(awaitContext)},
	{"reports-to-the-client", engine.Recovery, "down", neverRecovers(reportToClient)},
	{"own-workload", "", "", ownWorkload},
	{"busy-machines", "", "", busyMachines},
	{"late-machine", "Reachable", "", lateMachine},
	{"idle-client", "Steady", "", steadyClient()},
	{"steady-client", "", "", steadyClient("pause")},
}
