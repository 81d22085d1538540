//go:build seaworthy_exact

package kernel

import (
	"context"
	cryptorand "crypto/rand"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
)

var seed = flag.Uint64("seed", 1, "the seed of the simulation")

// simulate runs f with the machines a and b.
func simulate(t *testing.T, o Options, f func(t *testing.T, n *streams.Network, a, b *Process)) {
	ips := map[string]netip.Addr{"a": netip.MustParseAddr("192.0.2.1"), "b": netip.MustParseAddr("192.0.2.2")}
	o.Seed, o.Lookup = *seed, func(name string) (netip.Addr, bool) { return ips[name], ips[name].IsValid() }
	Start(o)
	if l, err := net.Listen("tcp", "127.0.0.1:0"); err == nil {
		t.Fatal("package net is real, so no test may dial", l.Close())
	}
	finished := false
	defer func() {
		if finished { // the bubble panics because of the goroutines that remain
			_ = recover()
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		n := streams.New(streams.Options{Seed: *seed, Delay: time.Millisecond, BufferBytes: 64 << 10})
		boot := func(name string, s streams.Site) *Process {
			n.Route(ips[name].String(), s)
			return &Process{Name: name, IP: ips[name], Host: n.NewHost(s, name)}
		}
		f(t, n, boot("a", 0), boot("b", 20))
		finished = true
	})
}

func (p *Process) spawn(f func()) {
	go func() {
		p.Enter()
		f()
	}()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var (
	atInit     = fmt.Sprint(time.Now(), os.Getpid(), rand.Uint64(), cryptorand.Text())
	neverReady = make(chan struct{})
	garbage    []byte
)

// TestBusyProgram prints a hash of everything that a program with TLS, files, maps and garbage observes.
func TestBusyProgram(t *testing.T) {
	trace, pauses, dir := sha256.New(), 0, t.TempDir()
	old := new([]byte)
	kept := map[*[]byte]int{&garbage: 1, old: 2}
	for range 100 {
		kept[new([]byte)] = 0
	}
	o := Options{
		Pause: func(*Process) time.Duration {
			if rand.IntN(50) > 0 {
				return 0
			}
			pauses++
			return rand.N(time.Second)
		},
		Moment: func(*Process, Moment) time.Duration { return rand.N(time.Millisecond) },
		Output: func(p *Process, b []byte) { fmt.Fprint(trace, p.Name, time.Now(), b) },
	}
	simulate(t, o, func(t *testing.T, n *streams.Network, a, b *Process) {
		a.Enter()
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			f := must(os.CreateTemp(dir, ""))
			defer f.Close()
			keys, sessions := map[*int]int{}, map[*[8]int]int{}
			for i := range 20 {
				keys[new(int)] = i
			}
			for i := range 10_000 { // their addresses are reused
				sessions[new([8]int)] = i
			}
			for key, i := range sessions {
				fmt.Fprint(trace, i)
				delete(sessions, key)
			}
			for _, i := range keys {
				fmt.Fprint(w, i, rand.Uint64(), cryptorand.Text(), r.RemoteAddr, f.Sync())
			}
			garbage = make([]byte, 4<<20)
			if len(sessions) > 0 || kept[&garbage] != 1 || kept[old] != 2 {
				t.Error("a map has lost a key")
			}
		}))
		server.Listener, server.EnableHTTP2 = must(net.Listen("tcp", ":443")), true
		server.StartTLS()
		b.Enter()
		client := server.Client()
		client.Transport.(*http.Transport).TLSClientConfig.ServerName = "127.0.0.1"
		client.Transport.(*http.Transport).DialContext = nil
		var clients sync.WaitGroup
		for range 4 {
			clients.Go(func() {
				for range 10 {
					log.Printf("%s %s", atInit, must(io.ReadAll(must(client.Get("https://a")).Body)))
					select {
					case <-neverReady:
					case <-time.After(time.Second):
					}
				}
			})
		}
		clients.Wait()
		(*Process)(nil).Enter()
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		writes, hash := n.Traffic()
		fmt.Printf("trace %x%x\n", trace.Sum(nil), hash)
		if writes < 80 || pauses == 0 || memory.NumGC == 0 {
			t.Errorf("%d writes, %d pauses and %d collections", writes, pauses, memory.NumGC)
		}
	})
}

func TestTCP(t *testing.T) {
	simulate(t, Options{}, func(t *testing.T, _ *streams.Network, a, b *Process) {
		expect := func(what string, err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}
		second := func(_ any, err error) error { return err }
		a.Enter()
		public, private := must(net.Listen("tcp", "a:1")).(*net.TCPListener), must(net.Listen("tcp", "localhost:2"))
		expect("listening twice", second(net.Listen("tcp", ":1")), syscall.EADDRINUSE)
		expect("listening for b", second(net.Listen("tcp", "b:3")), syscall.EADDRNOTAVAIL)
		if near, far := must(net.Dial("tcp", "127.0.0.1:2")), must(private.Accept()); near.LocalAddr().String() != far.RemoteAddr().String() {
			t.Errorf("a connection from %v has arrived from %v", near.LocalAddr(), far.RemoteAddr())
		}
		b.Enter()
		expect("dialing a's loopback port", second(net.Dial("tcp", "a:2")), syscall.ECONNREFUSED)
		expect("dialing localhost", second(net.Dial("tcp", "localhost:2")), syscall.ECONNREFUSED)
		expect("dialing nobody", second(net.DialTimeout("tcp", "192.0.2.3:1", time.Second)), context.DeadlineExceeded)
		if e, ok := errors.AsType[*net.DNSError](second(net.LookupHost("c"))); !ok || !e.IsNotFound || must(os.Hostname()) != "b" {
			t.Errorf("on %s, an unknown name gives %v", must(os.Hostname()), e)
		}

		near, far := must(net.Dial("tcp", "a:1")).(*net.TCPConn), must(public.AcceptTCP())
		expect("options", errors.Join(near.SetLinger(0), near.SetKeepAlive(true), near.SetReadDeadline(time.Now().Add(time.Second))), nil)
		expect("reading", second(near.Read(make([]byte, 1))), os.ErrDeadlineExceeded)
		expect("writing", errors.Join(second((&net.Buffers{[]byte("pi"), []byte("ng")}).WriteTo(near)), near.CloseWrite()), nil)
		expect("echoing", errors.Join(second(io.Copy(far, far)), far.Close(), near.SetDeadline(time.Time{})), nil)
		var echo []byte
		expect("reading as gRPC does", must(near.SyscallConn()).Read(func(fd uintptr) bool {
			for b := make([]byte, 9); ; {
				n, err := syscall.Read(int(fd), b)
				if n <= 0 {
					return err != syscall.EAGAIN
				}
				echo = append(echo, b[:n]...)
			}
		}), nil)
		if string(echo) != "ping" {
			t.Errorf("the echo is %q", echo)
		}
		expect("writing after CloseWrite", second(near.Write(echo)), syscall.EPIPE)
		expect("closing twice", far.Close(), net.ErrClosed)
		expect("accepting", errors.Join(public.SetDeadline(time.Now().Add(time.Second)), second(public.Accept())), os.ErrDeadlineExceeded)
		expect("accepting after Close", errors.Join(public.Close(), second(public.Accept())), net.ErrClosed)
	})
}

func TestRealSocketsAreRefused(t *testing.T) {
	target := must(net.Listen("tcp", "127.0.0.1:0")).(*net.TCPListener)
	defer target.Close()
	address, path := target.Addr().String(), filepath.Join(t.TempDir(), "socket")
	check := func(where string, tcp error) {
		_, dial := net.Dial("tcp", address)
		_, udp := net.ListenPacket("udp", address)
		_, unix := net.Listen("unix", path)
		_, raw := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
		if (udp == nil) != (Current() != nil) { // that of a process is simulated
			t.Errorf("%s, UDP: %v", where, udp)
		}
		for i, err := range []error{unix, raw} {
			if !errors.Is(err, os.ErrPermission) {
				t.Errorf("%s, socket %d: %v", where, i, err)
			}
		}
		if !errors.Is(dial, tcp) {
			t.Errorf("%s, dialing: %v", where, dial)
		}
	}
	simulate(t, Options{}, func(_ *testing.T, _ *streams.Network, a, _ *Process) {
		check("outside a process", os.ErrPermission)
		a.Enter()
		check("in a process", syscall.ECONNREFUSED)
	})
	check("outside the bubble", os.ErrPermission)
	_ = must(target.SyscallConn()).Control(func(fd uintptr) {
		if _, _, err := syscall.Accept(int(fd)); err != syscall.EAGAIN {
			t.Errorf("the real listener has a connection: %v", err)
		}
	})
}

func TestKillReleasesFilesAndSockets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	var moments []Moment
	stall := func(_ *Process, m Moment) time.Duration {
		moments = append(moments, m)
		if m.Kind == Syncing {
			return time.Minute
		}
		return 0
	}
	simulate(t, Options{Moment: stall}, func(t *testing.T, _ *streams.Network, a, b *Process) {
		lock := func(f *os.File) (flock, fcntl error) {
			return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB),
				syscall.FcntlFlock(f.Fd(), setDescriptionLock, &syscall.Flock_t{Type: syscall.F_WRLCK})
		}
		a.spawn(func() {
			defer t.Error("the killed process has continued")
			f := must(os.Create(path))
			_, _ = must(syscall.Mmap(int(f.Fd()), 0, 1, syscall.PROT_READ, syscall.MAP_SHARED)), must(net.Listen("tcp", ":1"))
			_, _ = lock(f)
			_ = f.Sync()
		})
		time.Sleep(time.Second)
		b.Enter()
		c, f := must(net.Dial("tcp", "a:1")), must(os.Create(path))
		if flock, fcntl := lock(f); flock == nil || (fcntl == nil && runtime.GOOS == "linux") {
			t.Errorf("locking before the kill: %v, %v", flock, fcntl)
		}
		a.Enter()
		go t.Error("a goroutine of the killed process has started")
		b.Enter()
		a.Kill()
		if err := errors.Join(lock(f)); err != nil {
			t.Errorf("locking after the kill: %v", err)
		}
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) { // it was never accepted
			t.Errorf("reading from the killed process: %v", err)
		}
		time.Sleep(time.Hour)
		if len(moments) != 2 || moments[0] != (Moment{Kind: Syncing, Path: path}) || moments[1].Kind != Dialed {
			t.Errorf("the moments are %v", moments)
		}
	})
}

func TestStoppedGoroutinesOnlyReleaseSharedMutexes(t *testing.T) {
	simulate(t, Options{}, func(t *testing.T, _ *streams.Network, a, b *Process) {
		var own sync.Mutex
		var shared sync.RWMutex
		var steps atomic.Int32
		a.spawn(func() {
			own.Lock()
			time.Sleep(5 * time.Second)
			steps.Add(1)
			own.Unlock()
			steps.Add(100)
		})
		time.Sleep(time.Second)
		a.spawn(func() {
			shared.RLock()
			own.Lock()
			steps.Add(1)
			shared.RUnlock()
			steps.Add(100)
		})
		time.Sleep(time.Second)
		a.SetFrozen(true)
		time.Sleep(time.Minute)
		if all := a.Stacks(); steps.Load() != 0 || len(all) != 2 || all[1].MutexWait != 61*time.Second || !strings.Contains(all[1].Stack, "Mutex.Lock") {
			t.Errorf("the frozen process has made %d steps, and has the goroutines %v", steps.Load(), all)
		}
		a.Kill()
		b.Enter()
		shared.Lock()
		time.Sleep(time.Minute)
		if steps.Load() != 2 {
			t.Errorf("the killed process has made %d steps", steps.Load())
		}
	})
}

func TestKilledProcessesChangeNoFiles(t *testing.T) {
	dir := t.TempDir()
	old, created := filepath.Join(dir, "old"), filepath.Join(dir, "new")
	simulate(t, Options{}, func(t *testing.T, _ *streams.Network, a, b *Process) {
		var shared sync.Mutex
		var errs []error
		a.spawn(func() {
			shared.Lock()
			defer shared.Unlock()
			_ = os.WriteFile(old, []byte("data"), 0o600)
			time.Sleep(time.Minute)
			errs = []error{os.WriteFile(old, nil, 0o600), os.Truncate(old, 0), os.Link(old, created), os.Symlink(old, created),
				os.Mkdir(created, 0o700), os.Rename(old, created), os.Remove(old), os.RemoveAll(dir)}
		})
		time.Sleep(time.Second)
		a.Kill()
		b.Enter()
		shared.Lock()
		if data, _ := os.ReadFile(old); string(data) != "data" || len(errs) == 0 || len(must(os.ReadDir(dir))) != 1 {
			t.Errorf("the file has %q after changes with the errors %v", data, errs)
		}
	})
}

// A Prometheus registry waits for a new goroutine in this way.
func TestUnblockFreesMutexesOfKilledProcesses(t *testing.T) {
	simulate(t, Options{}, func(t *testing.T, _ *streams.Network, a, b *Process) {
		var shared sync.Mutex
		var locked, continued atomic.Bool
		a.spawn(func() {
			go func() { time.Sleep(time.Minute); continued.Store(true) }()
			done := make(chan struct{})
			go func() { time.Sleep(time.Minute); close(done) }()
			go func() {
				for range time.Tick(time.Second) {
					go func() {}()
				}
			}()
			shared.Lock()
			<-done
			shared.Unlock()
			continued.Store(true)
		})
		time.Sleep(time.Second)
		a.Kill()
		b.spawn(func() { shared.Lock(); locked.Store(true) })
		time.Sleep(time.Hour)
		before := locked.Load()
		for range 5 {
			Unblock()
			time.Sleep(2 * time.Second)
		}
		if before || !locked.Load() || continued.Load() {
			t.Errorf("locked before: %v, and after: %v; the killed process has continued: %v", before, locked.Load(), continued.Load())
		}
	})
}

func TestExitsEndOnlyTheirProcess(t *testing.T) {
	exits := map[string]string{}
	record := func(p *Process, code int, crash string) { exits[p.Name] += fmt.Sprint(code, " ", crash) }
	simulate(t, Options{Exit: record, Output: func(*Process, []byte) {}}, func(t *testing.T, _ *streams.Network, a, b *Process) {
		a.spawn(func() { log.Fatal() })
		b.spawn(func() { panic("boom") })
		time.Sleep(time.Second)
		if exits["a"] != "1 " || !strings.HasPrefix(exits["b"], "2 panic: boom") {
			t.Errorf("the exits are %q", exits)
		}
	})
}

func TestSpinningLetsTimePass(t *testing.T) {
	simulate(t, Options{}, func(_ *testing.T, _ *streams.Network, a, _ *Process) {
		var done atomic.Bool
		time.AfterFunc(10*time.Second, func() { done.Store(true) })
		for !done.Load() {
			runtime.Gosched()
		}
		a.Enter()
		var mu sync.Mutex
		time.AfterFunc(100*time.Millisecond, func() { done.Store(false) })
		for retry := true; retry; mu.Unlock() {
			mu.Lock()
			retry = done.Load()
		}
	})
}

func TestLivelockEndsTheProcess(t *testing.T) {
	var crash string
	o := Options{Exit: func(_ *Process, _ int, stack string) { crash = stack }}
	simulate(t, o, func(t *testing.T, _ *streams.Network, a, _ *Process) {
		a.spawn(func() {
			for c := make(chan int, 1); ; <-c {
				c <- 1
			}
		})
		time.Sleep(time.Second)
		if !strings.Contains(crash, "livelock") {
			t.Errorf("the process has ended with %q", crash)
		}
	})
}
