package progsim_test

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// withoutFaults leaves a program with the behavior of the simulated kernel alone.
func withoutFaults(w *progsim.World) {
	w.Without("partition", "delay", "stall", "reset", "kill", "restart", "freeze", "pause", "slow-disk")
}

// dumps returns a setup whose server sends a large reply after prepare, and closes. Its client expects a clean end.
func dumps(prepare func(*net.TCPConn)) func(*progsim.World) {
	const replyBytes = 100 << 10
	return func(w *progsim.World) {
		withoutFaults(w)
		w.Machine("a", func(string) error {
			l, err := net.Listen("tcp", ":1")
			if err != nil {
				return err
			}
			for {
				c, err := l.Accept()
				if err != nil {
					return err
				}
				prepare(c.(*net.TCPConn))
				_, _ = c.Write(make([]byte, replyBytes))
				_ = c.Close()
			}
		})

		w.Repeat(5*time.Second, func(context.Context) error {
			c, err := net.Dial("tcp", "a:1")
			if err != nil {
				return err
			}
			defer c.Close()
			_, _ = io.WriteString(c, "dump\n")
			reply, err := io.ReadAll(c)
			if errors.Is(err, syscall.ECONNRESET) {
				w.Failf("Clean End", "a reset follows %d bytes", len(reply))
			} else if len(reply) != replyBytes {
				w.Failf("Whole Reply", "got %d bytes and %v", len(reply), err)
			}
			return err
		})
	}
}

func readRequest(c *net.TCPConn, request string) { _, _ = io.ReadFull(c, make([]byte, len(request))) }

// polls waits for a timer in each way that never blocks.
func polls(w *progsim.World) error {
	withoutFaults(w)
	const wait = 20 * time.Millisecond
	await := func(name string, ready func() bool) {
		began := time.Now()
		for !ready() {
		}
		if took := time.Since(began); took > 2*wait {
			w.Failf("Polling", "with %s, a wait of %v takes %v", name, wait, took)
		}
	}

	for name, pause := range map[string]func(){
		"Sleep(0)": func() { time.Sleep(0) },
		"Sleep(1)": func() { time.Sleep(time.Nanosecond) },
		"After(0)": func() { <-time.After(0) },
	} {
		var done atomic.Bool
		time.AfterFunc(wait, func() { done.Store(true) })
		await(name, func() bool {
			pause()
			return done.Load()
		})
	}

	for name, other := range map[string]<-chan time.Time{"one case": nil, "two cases": time.After(time.Hour)} {
		timer := time.After(wait)
		await(name, func() bool { return received(timer, other) })
	}

	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	await("Err", func() bool { return ctx.Err() != nil })

	for name, try := range map[string]func(*sync.RWMutex) bool{
		"TryLock": (*sync.RWMutex).TryLock, "TryRLock": (*sync.RWMutex).TryRLock,
	} {
		mu := new(sync.RWMutex)
		mu.Lock()
		time.AfterFunc(wait, mu.Unlock)
		await(name, func() bool { return try(mu) })
	}
	return nil
}

// received polls one channel, or two. The compiler uses another function of the runtime for each.
func received(c, other <-chan time.Time) bool {
	if other == nil {
		select {
		case <-c:
			return true
		default:
			return false
		}
	}
	select {
	case <-c:
		return true
	case <-other:
	default:
	}
	return false
}

// pollsWhileWorking looks for a cancellation before each piece of its work, which must take no longer for that than on
// a real machine. To pass the pieces through a channel takes no time.
func pollsWhileWorking(w *progsim.World) error {
	withoutFaults(w)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	began := time.Now()
	for range 2_000_000 {
		_ = ctx.Err()
	}
	if took := time.Since(began); took > 250*time.Millisecond {
		w.Failf("Polling", "the work takes %v", took)
	}

	began = time.Now()
	pieces := make(chan time.Time, 1)
	for range 30_000 {
		pieces <- began
		received(pieces, nil)
		pieces <- began
		received(pieces, pieces)
	}
	if took := time.Since(began); took > time.Millisecond {
		w.Failf("Polling", "the channel takes %v", took)
	}
	return nil
}

// kernelPrograms behave as they do on Linux.
var kernelPrograms = []testProgram{
	{"closes-after-reading", "", "", dumps(func(c *net.TCPConn) { readRequest(c, "dump\n") })},
	{"closes-with-unread-data", "Clean End", "reset", dumps(func(c *net.TCPConn) { readRequest(c, "dump") })},
	{"closes-without-lingering", "Clean End", "reset", dumps(func(c *net.TCPConn) {
		readRequest(c, "dump\n")
		_ = c.SetLinger(0)
	})},
	{"lingers-again", "", "", dumps(func(c *net.TCPConn) {
		readRequest(c, "dump\n")
		_ = c.SetLinger(0)
		_ = c.SetLinger(-1)
	})},
	{"polls", "", "", alone(polls)},
	{"polls-while-working", "", "", alone(pollsWhileWorking)},
}
