package failover

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

// echo is a replica in simulated time that answers each command with the command itself after a millisecond. It takes
// half a second for a command that begins with "slow", and refuses one that begins with "bad".
type echo struct {
	client *Client
	// onBatch replaces the handling of batches, and onDial runs before each dial. Both may be nil.
	onBatch http.HandlerFunc
	onDial  func(context.Context)

	conns chan net.Conn
	done  chan struct{}

	mu       sync.Mutex
	executed []string
	batches  [][]kvapi.Call
}

func withEcho(t *testing.T, test func(*testing.T, *echo)) {
	synctest.Test(t, func(t *testing.T) {
		e := &echo{conns: make(chan net.Conn), done: make(chan struct{})}
		server := &http.Server{Handler: e}
		go func() { _ = server.Serve(e) }()
		defer time.Sleep(time.Minute) // for handlers to end
		defer server.Close()

		e.client, _ = New(Config{Addresses: []string{"replica:1"}, Dial: e.dial})
		if _, err := e.client.SendCommand(t.Context(), 0, Write, kvapi.CommandPath, nil); err != nil { // which gets the offer
			t.Fatal(err)
		}
		e.executed = nil
		test(t, e)
	})
}

func (e *echo) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	if e.onDial != nil {
		e.onDial(ctx)
	}
	near, far := net.Pipe()
	select {
	case e.conns <- far:
		return near, nil
	case <-e.done:
		return nil, net.ErrClosed
	}
}

func (e *echo) Accept() (net.Conn, error) {
	select {
	case c := <-e.conns:
		return c, nil
	case <-e.done:
		return nil, net.ErrClosed
	}
}

func (e *echo) Close() error   { close(e.done); return nil }
func (e *echo) Addr() net.Addr { return &net.TCPAddr{} }

func (e *echo) execute(command []byte) kvapi.Answer {
	e.mu.Lock()
	e.executed = append(e.executed, string(command))
	e.mu.Unlock()

	time.Sleep(time.Millisecond)
	if bytes.HasPrefix(command, []byte("slow")) {
		time.Sleep(500 * time.Millisecond)
	}
	if bytes.HasPrefix(command, []byte("bad")) {
		return kvapi.Answer{Status: http.StatusBadRequest, Body: []byte(`{"code":"bad_request","applied":"no"}`)}
	}
	return kvapi.Answer{Status: http.StatusOK, Body: command}
}

func (e *echo) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	body, _ := io.ReadAll(q.Body)
	if q.URL.Path == kvapi.CommandPath {
		a := e.execute(body)
		w.Header().Set(kvapi.BatchHeader, kvapi.BatchFormat)
		w.WriteHeader(a.Status)
		_, _ = w.Write(a.Body)
		return
	}

	calls, _ := kvapi.DecodeBatch(body)
	e.mu.Lock()
	e.batches = append(e.batches, calls)
	e.mu.Unlock()
	if e.onBatch != nil {
		e.onBatch(w, q)
		return
	}

	answers := make(chan kvapi.Answer, len(calls))
	for i, call := range calls {
		go func() {
			a := kvapi.Answer{Status: kvapi.StatusAlone}
			if call.TimeoutMillis > 0 && !bytes.HasPrefix(call.Command, []byte("alone")) {
				a = e.execute(call.Command)
			}
			a.Call = i
			answers <- a
		}()
	}
	w.Header().Set("Content-Type", kvapi.BatchType)
	for range calls {
		_, _ = w.Write(kvapi.AppendAnswer(nil, new(<-answers)))
		w.(http.Flusher).Flush()
	}
}

// outcome is what became of one call.
type outcome struct {
	Answer
	command string
	err     error
	took    time.Duration
}

func (o *outcome) succeeded() bool { return o.err == nil && string(o.Body) == o.command }

// commandKey is the key of a call's command in its context.
type commandKey struct{}

// crowd makes n calls at the same moment. Their commands are the prefixes in turn, followed by a number. One that
// contains "hasty" is canceled after 100 ms.
func (e *echo) crowd(n int, prefixes ...string) []outcome {
	outcomes := make([]outcome, n)
	var all sync.WaitGroup
	for i := range outcomes {
		o := &outcomes[i]
		o.command = fmt.Sprint(prefixes[i%len(prefixes)], i)
		all.Go(func() {
			ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), commandKey{}, o.command), 10*time.Second)
			defer cancel()
			if strings.Contains(o.command, "hasty") {
				defer time.AfterFunc(100*time.Millisecond, cancel).Stop()
			}
			began := time.Now()
			o.Answer, o.err = e.client.SendCommand(ctx, 0, Write, kvapi.CommandPath, []byte(o.command))
			o.took = time.Since(began)
		})
		synctest.Wait() // so that they arrive in order
	}
	all.Wait()
	return outcomes
}

func (e *echo) wasBatched(command string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.ContainsFunc(slices.Concat(e.batches...), func(c kvapi.Call) bool { return string(c.Command) == command })
}

func (e *echo) executions(command string) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(e.executed), func(c string) bool { return c != command }))
}

func TestFewCallsAreNotDelayed(t *testing.T) {
	withEcho(t, func(t *testing.T, e *echo) {
		for _, o := range e.crowd(2*batchShare-1, "call") {
			if !o.succeeded() || o.took != time.Millisecond || e.wasBatched(o.command) {
				t.Errorf("%+v", o)
			}
		}
	})
}

func TestCallsOfABatchAreIndependent(t *testing.T) {
	withEcho(t, func(t *testing.T, e *echo) {
		outcomes := e.crowd(200, "quick", "slow", "slow-hasty", "bad", "alone")
		for _, o := range outcomes {
			quick := o.took <= lingerMax+time.Millisecond
			refused, _ := errors.AsType[*Error](o.err)
			var ok bool
			switch strings.TrimRight(o.command, "0123456789") {
			case "quick", "alone":
				ok = o.succeeded() && quick && !o.Uncertain
			case "slow":
				ok = o.succeeded() && !o.Uncertain
			case "slow-hasty":
				ok = errors.Is(o.err, context.Canceled) && o.Uncertain && o.took == 100*time.Millisecond
			case "bad":
				ok = refused != nil && refused.Code == "bad_request" && refused.Status == http.StatusBadRequest && quick && !o.Uncertain
			}
			if n := e.executions(o.command); !ok || n != 1 {
				t.Errorf("executed %d times: %+v", n, o)
			}
		}
		if batched := len(slices.Concat(e.batches...)); batched < 190 || len(e.batches) > 20 {
			t.Errorf("%d calls in %d batches", batched, len(e.batches))
		}
	})
}

func TestCallThatGivesUpBeforeAConnectionHasNoEffect(t *testing.T) {
	withEcho(t, func(t *testing.T, e *echo) {
		e.client.Close()
		e.onDial = func(context.Context) { time.Sleep(200 * time.Millisecond) }
		withdrawn := 0
		for _, o := range e.crowd(100, "patient", "hasty") {
			hasty := strings.HasPrefix(o.command, "hasty")
			if o.Uncertain || o.succeeded() == hasty || (hasty && e.executions(o.command) != 0) {
				t.Errorf("executed %d times: %+v", e.executions(o.command), o)
			}
			if hasty && e.wasBatched(o.command) {
				withdrawn++
			}
		}
		if withdrawn == 0 {
			t.Error("no call has left a batch")
		}
	})
}

// A program may pass a route or credentials to its dialer in the context.
func TestDialGetsTheValuesOfACall(t *testing.T) {
	withEcho(t, func(t *testing.T, e *echo) {
		var dials, without atomic.Int32
		e.onDial = func(ctx context.Context) {
			dials.Add(1)
			if ctx.Value(commandKey{}) == nil {
				without.Add(1)
			}
		}
		e.crowd(40, "call")
		if len(e.batches) == 0 || without.Load() != 0 {
			t.Errorf("%d of %d dials had no value, with %d batches", without.Load(), dials.Load(), len(e.batches))
		}
	})
}

// Some proxies block a route without a response, as nginx does with "return 444".
func TestBatchesPauseIfOnlyLoneCallsAreAnswered(t *testing.T) {
	for name, onBatch := range map[string]http.HandlerFunc{
		"a closed connection": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"silence":             func(_ http.ResponseWriter, q *http.Request) { <-q.Context().Done() },
	} {
		t.Run(name, func(t *testing.T) {
			withEcho(t, func(t *testing.T, e *echo) {
				e.onBatch = onBatch
				e.crowd(40, "first")
				e.crowd(40, "second")
				for _, o := range e.crowd(40, "third") {
					if !o.succeeded() || o.Uncertain || o.took != time.Millisecond {
						t.Fatalf("%+v", o)
					}
				}

				e.onBatch = nil
				time.Sleep(refusedTime)
				e.crowd(1, "lone")
				e.crowd(40, "last")
				if !e.wasBatched("last20") {
					t.Error("batches have not resumed")
				}
			})
		})
	}
}

func TestCallsSurviveTheFailureOfTheirBatch(t *testing.T) {
	respond := func(status int, contentType, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", contentType)
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
	}
	stray := string(kvapi.AppendAnswer(nil, &kvapi.Answer{Call: kvapi.BatchCallsMax - 1, Status: http.StatusOK}))
	for name, c := range map[string]struct {
		onBatch   http.HandlerFunc
		uncertain bool
		pauses    bool // later calls do not try again
	}{
		"an older build":                 {respond(http.StatusNotFound, "application/json", `{"code":"not_found","applied":"no"}`), false, true},
		"a busy replica":                 {respond(http.StatusTooManyRequests, "application/json", `{"code":"busy","applied":"no"}`), false, false},
		"a proxy that refuses":           {respond(http.StatusForbidden, "text/html", "no"), false, true},
		"a proxy that fails":             {respond(http.StatusBadGateway, "text/html", "no"), true, true},
		"a gateway that refuses in JSON": {respond(http.StatusForbidden, "application/json", `{"code":"denied"}`), false, true},
		"a gateway without the route":    {respond(http.StatusNotFound, "application/json", `{"code":"not_found"}`), false, true},
		"a gateway that fails in JSON":   {respond(http.StatusBadGateway, "application/json", `{"code":"upstream"}`), true, true},
		"a web page":                     {respond(http.StatusOK, "text/html", "hello"), true, true},
		"no answers":                     {respond(http.StatusOK, kvapi.BatchType, ""), true, false},
		"a stray answer":                 {respond(http.StatusOK, kvapi.BatchType, stray), true, false},
		"a broken connection":            {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, true, false},
		"silence":                        {func(_ http.ResponseWriter, q *http.Request) { <-q.Context().Done() }, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			withEcho(t, func(t *testing.T, e *echo) {
				e.onBatch = func(w http.ResponseWriter, q *http.Request) {
					time.Sleep(time.Millisecond)
					c.onBatch(w, q)
				}
				for _, o := range e.crowd(40, "call") {
					if !o.succeeded() || o.Uncertain != (c.uncertain && e.wasBatched(o.command)) {
						t.Errorf("%+v", o)
					}
				}

				before := len(e.batches)
				e.onBatch = nil
				e.crowd(40, "later")
				if before == 0 || (c.pauses && len(e.batches) > before) {
					t.Errorf("%d batches, and then %d", before, len(e.batches))
				}
				time.Sleep(refusedTime)
				e.crowd(1, "lone")
				e.crowd(40, "last")
				if !e.wasBatched("last20") {
					t.Error("batches have not resumed")
				}
			})
		})
	}
}

func TestExchangeEndsWithItsLastCall(t *testing.T) {
	withEcho(t, func(t *testing.T, e *echo) {
		var open atomic.Int32
		e.onBatch = func(_ http.ResponseWriter, q *http.Request) {
			open.Add(1)
			<-q.Context().Done()
			open.Add(-1)
		}
		e.crowd(40, "hasty")
		synctest.Wait()
		if len(e.batches) == 0 || open.Load() != 0 {
			t.Errorf("%d of %d batches are open", open.Load(), len(e.batches))
		}
	})
}

func TestBatchesAreBounded(t *testing.T) {
	withEcho(t, func(t *testing.T, e *echo) {
		e.client.lanes[0][Write].open = 100 * kvapi.BatchCallsMax // as if so many calls were slow
		long := strings.Repeat("x", sharedBytesMax-100)
		outcomes := slices.Concat(e.crowd(kvapi.BatchCallsMax+10, "short"), e.crowd(40, long), e.crowd(4, long+long))
		for _, o := range outcomes {
			if !o.succeeded() || e.wasBatched(o.command) != (len(o.command) < sharedBytesMax) {
				t.Errorf("a call of %d bytes: error %v", len(o.command), o.err)
			}
		}

		callsMax, bytesMax := 0, 0
		for _, calls := range e.batches {
			b := []byte(kvapi.BatchPrefix)
			for i := range calls {
				b = kvapi.AppendCall(b, &calls[i])
			}
			callsMax = max(callsMax, len(calls))
			bytesMax = max(bytesMax, len(b))
		}
		if callsMax != kvapi.BatchCallsMax || bytesMax > kvapi.BatchBytesMax || bytesMax < kvapi.BatchBytesMax-2*sharedBytesMax {
			t.Errorf("a batch has up to %d calls and %d bytes", callsMax, bytesMax)
		}
	})
}
