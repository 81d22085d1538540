package progsim_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// greet sends a byte to each connection, until the listener is closed.
func greet(l net.Listener) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		_, _ = c.Write([]byte{1})
		_ = c.Close()
	}
}

func listenAndGreet() error {
	l, err := net.Listen("tcp", ":1")
	if err != nil {
		return err
	}
	return greet(l)
}

// greetedBy returns a call that waits for a byte from a machine.
func greetedBy(host string) func(context.Context) error {
	return func(ctx context.Context) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", host+":1")
		if err != nil {
			return err
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(2 * time.Second))
		_, err = c.Read(make([]byte, 1))
		return err
	}
}

// besideAPeer returns a setup in which only the machine "peer" is checked, so that nothing else notices the fate of "a".
func besideAPeer(main func(w *progsim.World, dir string) error) func(*progsim.World) {
	return func(w *progsim.World) {
		w.Machine("a", func(dir string) error { return main(w, dir) })
		w.Machine("peer", func(string) error { return listenAndGreet() })
		w.Repeat(time.Second, greetedBy("peer"))
		w.Eventually("the peer answers", greetedBy("peer"))
	}
}

// takeLock creates a lock file, which nothing removes.
func takeLock(dir string, timeout time.Duration) error {
	for began := time.Now(); os.Mkdir(filepath.Join(dir, "LOCK"), 0o700) != nil; time.Sleep(time.Second) {
		if time.Since(began) > timeout {
			return errors.New("the directory is locked")
		}
	}
	return nil
}

func locksThenListens(timeout time.Duration) func(*progsim.World) {
	return besideAPeer(func(_ *progsim.World, dir string) error {
		if err := takeLock(dir, timeout); err != nil {
			return err
		}
		return listenAndGreet()
	})
}

func listensThenLocks(_ *progsim.World, dir string) error {
	l, err := net.Listen("tcp", ":1")
	if err != nil {
		return err
	}
	if err := takeLock(dir, 5*time.Second); err != nil {
		return err
	}
	return greet(l)
}

// locksThenWorks never listens, and its timeout outlasts the faults.
func locksThenWorks(w *progsim.World, dir string) error {
	if err := takeLock(dir, 55*time.Second); err != nil {
		return err
	}
	w.Repeat(time.Second, succeed)
	return nil
}

// startsSlowly waits 90 seconds for a stale lock, and then ignores it.
func startsSlowly(_ *progsim.World, dir string) error {
	_ = takeLock(dir, 90*time.Second)
	return listenAndGreet()
}

// becomesStandby listens only in its first boot. Later ones watch the peer.
func becomesStandby(_ *progsim.World, dir string) error {
	if takeLock(dir, 0) == nil {
		return listenAndGreet()
	}
	for {
		_ = greetedBy("peer")(context.Background())
		time.Sleep(time.Second)
	}
}

// listensUntilConfigured listens only in its first boot. Later ones work locally, and have a check of their own.
func listensUntilConfigured(w *progsim.World, dir string) error {
	if takeLock(dir, 0) == nil {
		return listenAndGreet()
	}
	w.Eventually("it is configured", succeed)
	for {
		time.Sleep(time.Second)
	}
}

// awaitsOldLeaseSlowly takes several starts of 3 seconds each until the lease of its previous boot has expired.
func awaitsOldLeaseSlowly(w *progsim.World) {
	const term = 30 * time.Second
	w.TimeScale(term)
	var expiry time.Time
	w.Machine("a", func(string) error {
		if time.Now().Before(expiry) {
			time.Sleep(3 * time.Second)
			return errors.New("the lease is taken")
		}
		w.Repeat(time.Second, func(context.Context) error {
			expiry = time.Now().Add(term)
			return nil
		})
		return nil
	})
}

// A busyServer nearly always has a request in flight until the faults end, and none afterwards.
type busyServer struct {
	listener net.Listener
	mu       sync.Mutex // each request needs it
	requests sync.WaitGroup
	inFlight int
}

// busy returns a setup whose machine is a busyServer with the given shutdown.
func busy(shutDown func(*busyServer)) func(*progsim.World) {
	return func(w *progsim.World) {
		w.Machine("a", func(string) (err error) {
			s := new(busyServer)
			s.listener, err = net.Listen("tcp", ":1")
			if err != nil {
				return err
			}
			w.OnShutdown(func() { shutDown(s) })
			w.Eventually("it is idle", func(context.Context) error {
				if s.inFlight > 0 {
					return errors.New("it is busy")
				}
				return nil
			})
			for {
				c, err := s.listener.Accept()
				if err != nil {
					return err
				}
				s.inFlight++
				s.requests.Go(func() { s.serve(c) })
			}
		})
		w.Repeat(100*time.Millisecond, greetedBy("a"))
	}
}

func (s *busyServer) serve(c net.Conn) {
	_, _ = c.Write([]byte{1})
	_ = c.Close()
	time.Sleep(time.Second)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight--
}

func (s *busyServer) drain() {
	_ = s.listener.Close()
	s.requests.Wait()
}

func (s *busyServer) drainSlowly() {
	s.drain()
	time.Sleep(100 * time.Second)
}

// drainUnderMutex deadlocks unless the server is idle, as it is at the end of a run.
func (s *busyServer) drainUnderMutex() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drain()
}

// drainWhileAccepting ends only once the clients have left.
func (s *busyServer) drainWhileAccepting() {
	for s.inFlight > 0 {
		time.Sleep(100 * time.Millisecond)
	}
	s.drain()
}

// awaitsItsPeer has a shutdown that waits for the peer to close a connection. A partition delays that, and after a
// silent kill of the peer, only the expiry of the connection ends the wait.
func awaitsItsPeer(w *progsim.World) {
	w.Machine("a", func(string) error {
		w.OnShutdown(func() {
			c, err := net.Dial("tcp", "peer:1")
			if err == nil {
				_, _ = io.Copy(io.Discard, c)
				_ = c.Close()
			}
		})
		w.Repeat(time.Second, succeed)
		return nil
	})
	w.Machine("peer", func(string) error {
		l, err := net.Listen("tcp", ":1")
		for err == nil {
			var c net.Conn
			c, err = l.Accept()
			if err == nil {
				time.AfterFunc(15*time.Second, func() { _ = c.Close() })
			}
		}
		return err
	})
}

func init() {
	const underLoad = "while the workload was running"
	processPrograms = append(processPrograms,
		testProgram{"lock-times-out", engine.NoCrash, "is locked", locksThenListens(3 * time.Second)},
		testProgram{"lock-times-out-late", engine.Recovery, "is locked", locksThenListens(55 * time.Second)},
		testProgram{"lock-never-times-out", engine.Recovery, "a has not started again", locksThenListens(time.Hour)},
		testProgram{"lock-after-listening", engine.NoCrash, "is locked", besideAPeer(listensThenLocks)},
		testProgram{"lock-of-a-worker", engine.NoCrash, "is locked", besideAPeer(locksThenWorks)},
		testProgram{"starts-slowly", "", "", besideAPeer(startsSlowly)},
		testProgram{"becomes-standby", "", "", besideAPeer(becomesStandby)},
		testProgram{"listens-until-configured", "", "", besideAPeer(listensUntilConfigured)},
		testProgram{"awaits-old-lease-slowly", "", "", awaitsOldLeaseSlowly},
		testProgram{"drain-under-mutex", engine.NoDeadlock, underLoad, busy((*busyServer).drainUnderMutex)},
		testProgram{"drain-while-accepting", engine.NoDeadlock, underLoad, busy((*busyServer).drainWhileAccepting)},
		testProgram{"drain-slowly", "", "", busy((*busyServer).drainSlowly)},
		testProgram{"shutdown-awaits-its-peer", "", "", awaitsItsPeer})
}
