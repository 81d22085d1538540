package service

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/watch"
	"github.com/seaworthy-raft/seaworthy/server"
)

// The tests in this file cross the kinds of call with the ways to make them, with lost answers, and with what another client
// does meanwhile.

// stackCluster runs a stack of strings.
type stackCluster struct {
	*bubbleCluster
	replicas []*Replica
	clients  *streams.Host

	push Op[string, int]
	// pop and onTop are rejected unless their argument is the top of the stack. Like push, they return its height.
	pop, onTop Op[string, int]
	height     Op[struct{}, int]
	pushed     Stream[string] // has each word of an argument of push

	// If meanwhile is set, the next call over the network loses its answer, and the function runs before the client notices that.
	meanwhile atomic.Pointer[func()]
}

var errNotOnTop = errors.New("that is not on top")

func startStack(t *testing.T, size int) *stackCluster {
	c := &stackCluster{bubbleCluster: newBubbleCluster(t, 1, size)}
	s := &Service[[]string]{Name: "stack", Setup: func(r *Replica) error {
		c.replicas = append(c.replicas, r)
		return nil
	}}
	onTop := func(stack *[]string, text string) (int, error) {
		if len(*stack) == 0 || (*stack)[len(*stack)-1] != text {
			return 0, errNotOnTop
		}
		return len(*stack), nil
	}
	c.pushed = Events[string](s, "pushed")
	c.onTop = Query(s, "top", onTop)
	c.height = Query(s, "height", func(stack *[]string, _ struct{}) (int, error) { return len(*stack), nil })
	c.push = Command(s, "push", func(stack *[]string, e Entry, text string) (int, error) {
		for word := range strings.FieldsSeq(text) {
			c.pushed.Emit(e, word)
		}
		*stack = append(*stack, text)
		return len(*stack), nil
	})
	c.pop = Command(s, "pop", func(stack *[]string, _ Entry, text string) (int, error) {
		n, err := onTop(stack, text)
		if err != nil {
			return 0, err
		}
		*stack = (*stack)[:n-1]
		return n - 1, nil
	})

	for i := range size {
		if err := c.start(i, s); err != nil {
			t.Fatal(err)
		}
	}
	c.clients = c.network.NewHost(streams.Site(size), "clients")
	t.Cleanup(func() { c.clients.Kill(false) })
	time.Sleep(settleTime)
	return c
}

func (c *stackCluster) leader() int {
	return slices.IndexFunc(c.members, func(m *bubbleMember) bool {
		status, err := m.running.Status(c.t.Context())
		return err == nil && status.Role == core.RoleLeader
	})
}

func (c *stackCluster) mustPush(member int, text string) int {
	height, err := c.push.Call(c.t.Context(), c.replicas[member].Client(), text)
	if err != nil {
		c.t.Error(err)
	}
	return height
}

func (c *stackCluster) dial(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := c.clients.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// handlers returns each HTTP handler of a member, by name.
func (c *stackCluster) handlers(member int) map[string]http.Handler {
	r := c.replicas[member]
	return map[string]http.Handler{"the port": c.members[member].handler,
		"HandlerFor": r.HandlerFor(func(*http.Request) string { return "ada" })}
}

const inProcess = "Replica.Client"

// clientsOf returns a client for each way to reach a member, by name.
func (c *stackCluster) clientsOf(member int) map[string]*Client {
	clients := map[string]*Client{inProcess: c.replicas[member].Client()}
	for name, handler := range c.handlers(member) {
		web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			if strings.HasPrefix(q.URL.Path, callPath) {
				if meanwhile := c.meanwhile.Swap(nil); meanwhile != nil {
					handler.ServeHTTP(httptest.NewRecorder(), q)
					(*meanwhile)()
					panic(http.ErrAbortHandler)
				}
			}
			handler.ServeHTTP(w, q)
		})}
		address := fmt.Sprintf("10.0.0.%d:%d", member+1, 8000+len(clients))
		listener := c.members[member].host.Listen(address)
		go func() { _ = web.Serve(listener) }() // calls report a failure
		c.t.Cleanup(func() { _ = web.Close() })

		cl, err := NewClient(client.Config{Addresses: []string{address}, Dial: c.dial})
		if err != nil {
			c.t.Fatal(err)
		}
		clients[name] = cl
	}
	return clients
}

// A command runs once. After a lost answer, the retry gets its result or its rejection, even if it would now end otherwise.
func TestRequestsRunOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startStack(t, 3)
		leader := c.leader()
		for _, member := range []int{leader, (leader + 1) % 3} {
			for way, cl := range c.clientsOf(member) {
				for _, row := range []struct {
					op     Op[string, int]
					top    string
					growth int
					err    error
				}{{c.push, "own", 1, nil}, {c.pop, "own", -1, nil}, {c.pop, "other", 0, errNotOnTop}} {
					// The first answer is delivered. The others are lost, while another client pushes these texts.
					for _, pushes := range [][]string{nil, {}, {"own"}, {"other"}} {
						if pushes != nil && way == inProcess {
							continue
						}
						want := c.mustPush(leader, row.top) + row.growth
						if pushes != nil {
							c.meanwhile.Store(new(func() {
								for _, text := range pushes {
									c.mustPush(leader, text)
								}
							}))
						}

						got, err := row.op.Call(t.Context(), cl, "own")
						height, _ := c.height.Call(t.Context(), cl, struct{}{}) // zero is a wrong height
						if !errors.Is(err, row.err) || errors.Is(err, ErrUnknown) || (err == nil && got != want) || height != want+len(pushes) {
							t.Errorf("%s on %q through %s, with the pushes %#v: got %d and %v, want %d; the height is %d",
								row.op.Name(), row.top, way, pushes, got, err, want, height)
						}
					}
				}
			}
		}
	})
}

// respond serves a request, which gives up after half a second.
func respond(h http.Handler, method, path, body string) *httptest.ResponseRecorder {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second/2)
	defer cancel()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, "http://127.0.0.1"+path, strings.NewReader(body)))
	return w
}

// A replica that has missed a command answers only the queries that accept so old a state. A rejection is an answer too.
func TestRequestsAtAReplicaThatIsCutOff(t *testing.T) {
	t.Parallel()
	for role, offset := range map[string]int{"leader": 0, "follower": 1} {
		synctest.Test(t, func(t *testing.T) {
			c := startStack(t, 3)
			stale := (c.leader() + offset) % 3
			c.mustPush(stale, "old")
			time.Sleep(time.Second) // a follower learns the age of its state
			seen, err := c.onTop.Wait(t.Context(), c.replicas[stale].Client(), "old", Update[int]{})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(c.cut(stale, (stale+1)%3))
			t.Cleanup(c.cut(stale, (stale+2)%3))
			c.mustPush((stale+1)%3, "new")
			time.Sleep(20 * time.Millisecond)

			var calls sync.WaitGroup
			for _, read := range slices.Concat(c.clientReads(stale), c.httpReads(stale, seen), c.redisReads(stale)) {
				calls.Go(func() {
					if got := read.isAnswered(); got != read.acceptsStale {
						t.Errorf("at the %s, %s: answered is %t", role, read.name, got)
					}
				})
			}
			calls.Wait()
		})
	}
}

// stackRead is one way to read at a replica.
type stackRead struct {
	name         string
	acceptsStale bool
	isAnswered   func() bool
}

func (c *stackCluster) clientReads(member int) (reads []stackRead) {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	c.t.Cleanup(cancel)
	for way, plain := range c.clientsOf(member) {
		levels := map[string]*Client{"default": plain, "lease": plain.WithLevel(server.Lease), "stale": plain.WithLevel(server.Stale)}
		for level, cl := range levels {
			for _, text := range []string{"old", "new"} {
				name := fmt.Sprintf("for %q through %s, %s", text, way, level)
				reads = append(reads, stackRead{"Call " + name, level == "stale", func() bool {
					_, err := c.onTop.Call(ctx, cl, text)
					return err == nil || errors.Is(err, errNotOnTop)
				}}, stackRead{"Wait " + name, level == "stale", func() bool {
					_, err := c.onTop.Wait(ctx, cl, text, Update[int]{})
					return err == nil || errors.Is(err, errNotOnTop)
				}})
			}
		}
	}
	return reads
}

func (c *stackCluster) httpReads(member int, seen Update[int]) (reads []stackRead) {
	accepts := map[string]bool{
		"": false, "consistency=linearizable": false, "consistency=lease": false, "consistency=stale": true,
		"consistency=stale&max_age=1h": true, "consistency=stale&max_age=10ms": false, "consistency=stale&max_age=0s": false,
	}
	for way, handler := range c.handlers(member) {
		add := func(accepted bool, method, path, body string) {
			reads = append(reads, stackRead{fmt.Sprint(method, " ", path, " ", body, " through ", way), accepted, func() bool {
				return respond(handler, method, path, body).Code < http.StatusInternalServerError
			}})
		}
		for options, accepted := range accepts {
			for _, wait := range []string{"", "&wait=100ms", "&wait=100ms&tag=" + seen.tag} {
				add(accepted, http.MethodGet, callPath+"height?"+options+wait, "")
				add(accepted, http.MethodPost, callPath+"top?"+options+wait, `"old"`)
				add(accepted, http.MethodPost, callPath+"top?"+options+wait, `"new"`)
			}
		}
		for _, from := range []string{"", fmt.Sprint("&from=", seen.Index+1), fmt.Sprint("&from=", seen.Index+2)} {
			add(false, http.MethodGet, streamsPath+"pushed?wait=100ms"+from, "")
		}
	}
	return reads
}

func (c *stackCluster) redisReads(member int) []stackRead {
	m, address := c.members[member], fmt.Sprintf("10.0.0.%d:6379", member+1)
	listener := m.host.Listen(address)
	go func() { _ = m.redis.Serve(listener) }() // the dial reports a failure
	c.t.Cleanup(func() { _ = m.redis.Close() })
	conn, err := c.clients.Dial(c.t.Context(), address)
	if err != nil {
		c.t.Fatal(err)
	}
	return []stackRead{{"CALL height", false, func() bool {
		_, _ = io.WriteString(conn, "CALL height\r\n") // only an error reply passes
		reply, _ := bufio.NewReader(conn).ReadString('\n')
		return !strings.HasPrefix(reply, "-")
	}}}
}

// A stream has each event once: across the responses to long polls, and across watches that resume after each entry.
func TestRequestsCrossParts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startStack(t, 1)
		large := strings.Repeat("x", watch.PollBytes/2)
		var want []string
		for _, text := range []string{"a b", large, "", large + " c", "d", "e f"} {
			c.mustPush(0, text)
			want = append(want, strings.Fields(text)...)
		}
		check := func(how string, next func(from uint64) ([]string, uint64)) {
			var got []string
			for from, more := uint64(1), true; more && len(got) < len(want); {
				var events []string
				events, from = next(from)
				got = append(got, events...)
				more = len(events) > 0
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %.5q, want %.5q", how, got, want)
			}
		}

		check("long polls", func(from uint64) (events []string, next uint64) {
			var poll struct {
				Entries []struct{ Events []string }
				Next    uint64
			}
			w := respond(c.members[0].handler, http.MethodGet, fmt.Sprint(streamsPath, "pushed?wait=0s&from=", from), "")
			if err := json.Unmarshal(w.Body.Bytes(), &poll); err != nil {
				t.Error(err)
			}
			for _, entry := range poll.Entries {
				events = append(events, entry.Events...)
			}
			return events, poll.Next
		})
		for way, cl := range c.clientsOf(0) {
			check("Watch through "+way, func(from uint64) ([]string, uint64) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				for update := range c.pushed.Watch(ctx, cl, from) { // an error comes without events
					return update.Value, update.Index + 1
				}
				return nil, 0
			})
		}
	})
}
