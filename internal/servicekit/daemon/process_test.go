package daemon

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/pflag"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/secrets"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

const peersAt, httpAt, redisAt = "10.0.0.1:7000", "10.0.0.1:8000", "10.0.0.1:6379"

// lone is a sole voter that serves the store in simulated time.
type lone struct {
	*Process
	t       *testing.T
	dir     string
	machine *slowStore
	clients *streams.Host
}

// slowStore is a store whose commands take a time that the test can change.
type slowStore struct {
	replica.StateMachine
	pause atomic.Int64
}

// Due implements replica.Timed.
func (s *slowStore) Due() (uint64, []byte) { return s.StateMachine.(replica.Timed).Due() }

func (s *slowStore) Apply(index, now uint64, command, reply []byte) []byte {
	time.Sleep(time.Duration(s.pause.Load()))
	return s.StateMachine.Apply(index, now, command, reply)
}

func startLone(t *testing.T, logger *slog.Logger) *lone {
	network := streams.New(streams.Options{Delay: 100 * time.Microsecond})
	host := network.NewHost(0, "replica")
	l := &lone{t: t, machine: &slowStore{StateMachine: kv.New(kv.DefaultLimits())}, clients: network.NewHost(1, "clients")}
	l.dir = t.TempDir()
	running, err := server.Start(server.Config{ID: 1, Cluster: 1, Dir: l.dir, Machine: l.machine, Logger: logger,
		Founding: []core.Member{{ID: 1, Address: peersAt + " " + httpAt}}, Listener: host.Listen(peersAt), SegmentBytes: 1 << 20,
		TrustNetwork: true})
	if err != nil {
		t.Fatal(err)
	}
	setup := &Setup{Secrets: new(secrets.Store), ClientsMax: 100, Logger: logger}
	l.Process, err = Serve(running, plainStore{}, setup, host.Listen(httpAt), host.Listen(redisAt))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = l.Kill()
		l.clients.Kill(false)
		time.Sleep(time.Minute) // for connections to end
	})
	time.Sleep(time.Second)
	return l
}

// send opens a connection, and writes text to it.
func (l *lone) send(address, text string) (net.Conn, *bufio.Reader) {
	conn, err := l.clients.Dial(context.Background(), address)
	if err != nil {
		l.t.Fatal(err)
	}
	_, _ = io.WriteString(conn, text) // the test's reads report a failure
	return conn, bufio.NewReader(conn)
}

// stored returns the number in a key of a stopped replica.
func (l *lone) stored(key string) int {
	var r kv.Reply
	query := kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: []byte(key)})
	if err := kv.DecodeReply(l.machine.Query(query, nil), &r); err != nil {
		l.t.Fatal(err)
	}
	n, _ := strconv.Atoi(string(r.Value)) // a missing key counts as zero
	return n
}

var discard = slog.New(slog.DiscardHandler)

func TestShutdownAnswersEveryAppliedCommand(t *testing.T) {
	for name, stall := range map[string]func(*lone){
		"no slow party": func(*lone) {},
		"an upload": func(l *lone) {
			l.send(httpAt, "PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n1")
		},
		"background work": func(l *lone) {
			l.frontend.Wait = func(ctx context.Context) error {
				<-ctx.Done()
				return ctx.Err()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := startLone(t, discard)
				l.machine.pause.Store(int64(30 * time.Millisecond))
				stall(l)

				acknowledged := make([]int, 8)
				var clients sync.WaitGroup
				for i := range acknowledged {
					command := fmt.Sprintf("INCR n%d\r\n", i)
					conn, replies := l.send(redisAt, command+command) // one is always unread
					clients.Go(func() {
						defer conn.Close()
						for {
							reply, _ := replies.ReadString('\n')
							if !strings.HasPrefix(reply, ":") {
								return
							}
							acknowledged[i]++
							_, _ = io.WriteString(conn, command)
						}
					})
				}
				time.Sleep(time.Second)
				if err := l.shutdown(); err != nil {
					t.Error(err)
				}

				clients.Wait()
				for i, n := range acknowledged {
					if stored := l.stored(fmt.Sprint("n", i)); stored != n || n == 0 {
						t.Errorf("client %d: %d increments were applied, and %d acknowledged", i, stored, n)
					}
				}
			})
		})
	}
}

// Clients with several addresses can then go to another replica at once.
func TestShutdownClosesTheRedisPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLone(t, discard)
		l.send(redisAt, "CLIENT SETINFO LIB-NAME ioredis\r\n")
		time.Sleep(10 * time.Millisecond)
		stopped := make(chan error)
		go func() { stopped <- l.shutdown() }()

		time.Sleep(10 * time.Millisecond)
		if _, err := l.clients.Dial(t.Context(), redisAt); err == nil {
			t.Error("the port is still open")
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}

// While a busy go-redis prolongs a stop, the Redis port serves new clients. It closes before the slowest connection ends, so that
// late clients can try another replica.
func TestShutdownKeepsTheRedisPortOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const gap = 100 * time.Millisecond
		l := startLone(t, discard)
		busy, _ := l.send(redisAt, "CLIENT SETINFO LIB-NAME go-redis(,go1.26.0)\r\n")
		time.Sleep(gap)
		stopped := make(chan error)
		go func() { stopped <- l.shutdown() }()

		var acknowledged atomic.Int64
		var clients sync.WaitGroup
		for range 23 {
			time.Sleep(gap)
			_, _ = io.WriteString(busy, "PING\r\n") // the next connection reports a stop that has ended
			conn, replies := l.send(redisAt, "INCR n\r\n")
			clients.Go(func() {
				defer conn.Close()
				if reply, _ := replies.ReadString('\n'); strings.HasPrefix(reply, ":") {
					acknowledged.Add(1)
				}
			})
		}
		for range 5 {
			_, _ = io.WriteString(busy, "PING\r\n") // likewise
			time.Sleep(gap)
		}
		if _, err := l.clients.Dial(t.Context(), redisAt); err == nil {
			t.Error("the port is still open")
		}
		err := <-stopped
		clients.Wait()
		if n := int(acknowledged.Load()); err != nil || n != 23 || n != l.stored("n") {
			t.Errorf("%d increments were applied, and %d acknowledged; error %v", l.stored("n"), n, err)
		}
	})
}

// A client that connects for each request is served or refused, at any moment of a stop. A reset would leave its outcome unknown.
func TestShutdownResetsNoNewConnection(t *testing.T) {
	for _, library := range []string{"go-redis(,go1.26.0)", "redis-py"} {
		synctest.Test(t, func(t *testing.T) {
			const gap = 17 * time.Millisecond // so that no dial coincides with the closing of the port
			l := startLone(t, discard)
			busy, _ := l.send(redisAt, "CLIENT SETINFO LIB-NAME "+library+"\r\n")
			time.Sleep(gap)
			stopped := make(chan error)
			go func() { stopped <- l.shutdown() }()

			var clients sync.WaitGroup
			for at := gap; at < drainTime; at += gap {
				time.Sleep(gap)
				_, _ = io.WriteString(busy, "PING\r\n") // it only prolongs the stop
				clients.Go(func() {
					conn, err := l.clients.Dial(t.Context(), redisAt)
					if err != nil {
						return
					}
					defer conn.Close()
					_, _ = io.WriteString(conn, "INCR n\r\n") // the reply reports a failure
					if reply, err := bufio.NewReader(conn).ReadString('\n'); !strings.HasPrefix(reply, ":") {
						t.Errorf("beside %s, after %v: got %q and %v", library, at, reply, err)
					}
				})
			}
			clients.Wait()
			if err := <-stopped; err != nil {
				t.Error(err)
			}
		})
	}
}

// go-redis resends a whole pipeline if one reply is missing.
func TestShutdownAnswersAWholePipeline(t *testing.T) {
	const commands = 2000
	// The first length ends no read within a command, and the second nearly every one.
	for _, key := range []string{"n", "number"} {
		synctest.Test(t, func(t *testing.T) {
			l := startLone(t, discard)
			l.machine.pause.Store(int64(time.Millisecond))
			conn, replies := l.send(redisAt, strings.Repeat("INCR "+key+"\r\n", commands))
			received := make(chan []byte)
			go func() {
				defer conn.Close()
				all, _ := io.ReadAll(replies) // the count reports a failure
				received <- all
			}()

			time.Sleep(5 * time.Millisecond)
			err := l.shutdown()
			answered := strings.Count(string(<-received), ":")
			if err != nil || answered != commands {
				t.Errorf("%s: %d of %d commands were answered; error %v", key, answered, commands, err)
			}
		})
	}
}

// A command that outlasts the drain gets an error instead of a broken connection.
func TestShutdownAnswersUnfinishedCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLone(t, discard)
		l.machine.pause.Store(int64(2 * drainTime))
		_, web := l.send(httpAt, "PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n1")
		time.Sleep(100 * time.Millisecond)

		stopped := make(chan error)
		go func() { stopped <- l.shutdown() }()
		began := time.Now()
		r, err := http.ReadResponse(web, nil)
		if err != nil || r.StatusCode != http.StatusGatewayTimeout || time.Since(began) > drainTime+answerTime {
			t.Errorf("after %v: %+v, error %v", time.Since(began), r, err)
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}

// blockedWriter blocks each write until it is closed.
type blockedWriter chan struct{}

func (w blockedWriter) Write(p []byte) (int, error) {
	<-w
	return len(p), nil
}

func TestBlockedStderrPreventsNoExit(t *testing.T) {
	t.Parallel()
	stderr := make(blockedWriter)
	defer close(stderr)
	program := &Program{Name: "test", Flags: func(*pflag.FlagSet) App { return plainStore{} }}
	both := addresses(t)
	args := []string{"start", "--id=1", "--dir=" + t.TempDir(), "--member=1=" + both, "--log-level=debug"}

	ctx, stop := context.WithCancel(t.Context())
	exited := make(chan int)
	go func() { exited <- program.Run(ctx, args, io.Discard, stderr) }()
	_, clients, _ := strings.Cut(both, ",")
	c, err := client.New(client.Config{Addresses: []string{clients}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Put(ctx, "k", nil); err != nil {
		t.Error(err)
	}

	if code := program.Run(ctx, args, io.Discard, stderr); code != ExitFailed { // its ports are taken
		t.Errorf("a second start has exited with %d", code)
	}
	stop()
	if code := <-exited; code != 0 {
		t.Errorf("the replica has exited with %d", code)
	}
}

func TestLivenessProbeFailsWhileTheReplicaIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLone(t, discard)
		if err := l.Replica.ProposeAsync([]byte{0}, func(server.Result, error) { time.Sleep(time.Minute) }); err != nil {
			t.Fatal(err)
		}
		for _, want := range []int{http.StatusServiceUnavailable, http.StatusOK} {
			time.Sleep(40 * time.Second)
			_, in := l.send(httpAt, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
			if r, err := http.ReadResponse(in, nil); err != nil || r.StatusCode != want {
				t.Errorf("%+v, error %v; want status %d", r, err, want)
			}
		}
	})
}

// A key's time to live must not start again with the next process.
func TestShutdownOfASoleVoterKeepsTheLogTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		l := startLone(t, discard)
		ttl := uint64(time.Hour / l.Replica.Tick())
		_, err := l.Replica.Submit(t.Context(), kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("k"), TTL: ttl}))
		must(err)
		time.Sleep(10 * time.Second)
		before, err := l.Replica.Status(t.Context())
		must(err)
		must(l.shutdown())

		next, err := server.Start(server.Config{ID: 1, Cluster: 1, Dir: l.dir, Machine: kv.New(kv.DefaultLimits()), Logger: discard,
			Listener: l.clients.Listen("10.0.0.2:7000"), SegmentBytes: 1 << 20, TrustNetwork: true})
		must(err)
		defer next.Close()
		after, err := next.Status(t.Context())
		must(err)
		if after.Clock+1 < before.Clock {
			t.Errorf("the restart has set the log time back from %d to %d", before.Clock, after.Clock)
		}
	})
}
