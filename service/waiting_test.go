package service_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

func TestSimulateAuction(t *testing.T) {
	servicetest.Simulate(t, House, servicetest.Options[Auction]{Seeds: 1})
}

// The clients of the manual see every bid, with its date and a new ID, at any replica.
func TestAuction(t *testing.T) {
	t.Parallel()
	c, addresses := servicetest.Start(t, House)
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	began := time.Now()
	first := must(outbid(ctx, c))
	if first.Placed.Before(began) || first.Placed.After(time.Now()) || first.Placed.Location() != time.UTC {
		t.Errorf("the first command of a cluster, after %v, has the date %v", began, first.Placed)
	}
	var shown []chan Bid
	for _, at := range addresses {
		one := must(service.NewClient(client.Config{Addresses: []string{at}}))
		defer one.Close()
		for _, follow := range []func(context.Context, *service.Client, func(Bid)) error{showLeading, showBids} {
			bids := make(chan Bid, 8)
			shown = append(shown, bids)
			all.Go(func() {
				if err := follow(ctx, one, func(b Bid) { bids <- b }); !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
				close(bids)
			})
		}
	}
	for want := first; want.Amount < 8; {
		for i, bids := range shown {
			if got := <-bids; got != want {
				t.Fatalf("client %d has %+v, want %+v", i, got, want)
			}
		}
		next := must(outbid(ctx, c))
		if next.Amount != want.Amount+1 || next.ID == want.ID || next.Placed.Before(want.Placed) {
			t.Fatalf("%+v follows %+v", next, want)
		}
		want = next
	}
}

// open sends a request, and returns once the response has begun.
func (l *lone) open(path string, headers ...string) *http.Response {
	q := must(http.NewRequestWithContext(l.t.Context(), http.MethodGet, "http://"+l.web+path, nil))
	q.Close = true
	for _, h := range append(headers, "Authorization: Bearer "+token) {
		name, value, _ := strings.Cut(h, ": ")
		q.Header.Set(name, value)
	}
	r := must(http.DefaultClient.Do(q))
	l.t.Cleanup(func() { _ = r.Body.Close() })
	return r
}

// Codes, fields and events survive a retry, a snapshot and a restart.
func TestTypedErrorsAndEventsOverHTTP(t *testing.T) {
	t.Parallel()
	l := newLone(t)
	stop := l.start(House.Run)
	const place, five = "POST /v1/call/place", `{"lot":"","amount":5}`
	const tooLow = `422 {"code":"rejected","message":"bid more than 5","applied":"no","reason":"too_low","fields":{"best":5}}`
	l.want(`422 {"code":"rejected","message":"the lot has no bid","applied":"no","reason":"no_bid"}`, "GET /v1/call/leading", "")
	none := l.open("/v1/call/leading").Header.Get("Tag")
	l.want("204", "GET /v1/call/leading?wait=1ms&tag="+none, "")
	l.want("204", "GET /v1/call/leading?wait=1ms", "")
	bid := strings.TrimPrefix(l.ask(place, five), "200 ")
	l.want("200 "+bid, "GET /v1/call/leading?wait=1m&tag="+none, "")
	index, session := l.open("/v1/call/leading").Header.Get("Index"), l.session()
	l.want(tooLow, place, five, session, "Serial: 1")
	l.want("200", place, `{"amount":6}`)
	l.want("200", "POST /v1/snapshot", "")
	stop()
	l.start(House.Run)
	l.want(tooLow, place, five, session, "Serial: 1")
	l.want(`200 {"entries":[{"index":`+index+`,"events":[`+bid+`]},{"index":`, "GET /v1/streams/bids?from=1", "")
	if got := l.ask("GET /v1/streams/bids?from=1", "", "Last-Event-ID: "+index); strings.Contains(got, bid) || !strings.Contains(got, `"amount":6`) {
		t.Errorf("after the first event: %s", got)
	}
	l.want(`200 {"entries":[],"next":`, "GET /v1/streams/bids?wait=0s", "")
	l.want(`410 {"code":"compacted"`, "GET /v1/streams/bids?from=1000", "")
	l.want("404", "GET /v1/streams/absent", "")
	l.want("400", place+"?wait=1s", five)
	l.want("400", "GET /v1/call/leading?tag=a", "")
	l.want("400", "GET /v1/call/leading?wait=1h", "")
	l.want("413", "POST /v1/call/leading?wait=1s", `"`+strings.Repeat("a", 16<<10)+`"`)
}

type valueError struct{ Ratio float64 }

func (valueError) Error() string { return "a value" }

func TestTypedErrorsAtTheClient(t *testing.T) {
	t.Parallel()
	errs := []error{fmt.Errorf("lot %d (%w)", 7, &TooLowError{3}), errors.Join(io.EOF, fmt.Errorf("%w today", ErrNoBid)),
		&valueError{0.5}, valueError{math.NaN()}, ErrFunds}
	var local atomic.Pointer[service.Client]
	s := &service.Service[int]{Name: "errors", Errors: map[string]error{"low": &TooLowError{}, "none": ErrNoBid, "value": valueError{}},
		Setup: func(r *service.Replica) error { local.Store(r.Client()); return nil }}
	command := service.Command(s, "command", func(_ *int, _ service.Entry, i int) (int, error) { return 0, errs[i] })
	query := service.Query(s, "query", func(_ *int, i int) (int, error) { return 0, errs[i] })
	l := newLone(t)
	l.start(s.Run)
	for _, c := range []*service.Client{l.client, local.Load()} {
		for i, want := range []string{"low bid more than 3", "none the lot has no bid", "value 0.5", "value <nil>", " <nil>"} {
			_, err1 := command.Call(t.Context(), c, i)
			_, err2 := query.Call(t.Context(), c, i)
			_, err3 := query.Wait(t.Context(), c, i, service.Update[int]{})
			for _, err := range []error{err1, err2, err3} {
				r, ok := errors.AsType[*service.Rejection](err)
				if !ok || r.Message != errs[i].Error() || errors.Is(err, ErrNoBid) != (i == 1) || errors.Is(err, ErrFunds) != (i == 4) {
					t.Fatalf("%v has arrived as %#v", errs[i], err)
				}
				got := fmt.Sprint(r.Reason, " ", r.Unwrap())
				if v, ok := errors.AsType[valueError](err); ok {
					got = fmt.Sprint(r.Reason, " ", v.Ratio)
				}
				if got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			}
		}
	}
}

type hiddenError struct{ text string }

func (e hiddenError) Error() string { return e.text }

// JSON writes a lateError as a time.
type lateError struct {
	time.Time
	Place string
}

func (lateError) Error() string { return "late" }

func TestMistakesInErrorsAndStreams(t *testing.T) {
	s := &service.Service[int]{Name: "wrong", Errors: map[string]error{"a b": io.EOF, "hidden": hiddenError{}, "nil": (*TooLowError)(nil),
		"low": &TooLowError{}, "low2": &TooLowError{}, "unknown": service.ErrUnknown, "late": lateError{}}}
	service.Events[[]lateError](s, "delays")
	service.Events[chan int](s, "channels")
	_, err := s.Machine("")
	for _, want := range []string{`"a b"]: the code must`, "text is unexported", `"nil"]: the error is nil`, `"low2"]: another code`,
		`"unknown"]: that error describes a call`, "the stream channels", "out of snapshots too",
		`"late"]: service_test.lateError embeds time.Time`, "the stream delays: []service_test.lateError embeds time.Time"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// counter is a service whose replica the test can reach.
type counter struct {
	*lone
	service *service.Service[int]
	add     service.Op[int, int]
	get     service.Op[struct{}, int]
	added   service.Stream[int]
	queries atomic.Int64
	replica *service.Replica
	stop    func()
}

// opaqueWriter hides the optional methods of a ResponseWriter, as much middleware does.
type opaqueWriter struct{ http.ResponseWriter }

func startCounter(t *testing.T) *counter {
	c, started := &counter{lone: newLone(t)}, make(chan *service.Replica, 1)
	c.service = &service.Service[int]{Name: "counter", Setup: func(r *service.Replica) error {
		r.Use(func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) { next.ServeHTTP(opaqueWriter{w}, q) })
		})
		started <- r
		return nil
	}}
	c.added = service.Events[int](c.service, "added")
	c.add = service.Command(c.service, "add", func(sum *int, e service.Entry, n int) (int, error) {
		c.added.Emit(e, n)
		*sum += n
		return *sum, nil
	})
	c.get = service.Query(c.service, "get", func(sum *int, _ struct{}) (int, error) {
		c.queries.Add(1)
		return *sum, nil
	})
	c.stop = c.start(c.service.Run)
	c.replica = <-started
	return c
}

func TestWaitingClientsAddNoEntries(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	const clients = 1000
	c, ctx := startCounter(t), t.Context()
	must(c.add.Call(ctx, c.client, 1))
	last := must(c.get.Wait(ctx, c.client, struct{}{}, service.Update[int]{}))
	before := must(c.replica.Server().Status(ctx)).Last
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			if next, err := c.get.Wait(ctx, c.client, struct{}{}, last); err != nil || next.Value != 3 {
				t.Errorf("Wait has returned %+v, %v", next, err)
			}
		})
		all.Go(func() {
			for next, err := range c.added.Watch(ctx, c.client, last.Index+1) {
				if err != nil || fmt.Sprint(next.Value) != "[2]" {
					t.Errorf("Watch has yielded %+v, %v", next, err)
				}
				break
			}
		})
	}
	eventually(t, "the end of a whole wait", func() bool { return c.queries.Load() > 3*clients })
	if after := must(c.replica.Server().Status(ctx)).Last; after != before {
		t.Errorf("the log has grown from %v to %v", before, after)
	}
	must(c.add.Call(ctx, c.client, 2))
	all.Wait()
}

// A shutdown ends all waiting requests, and tells their clients to go elsewhere.
func TestShutdownEndsWaiting(t *testing.T) {
	t.Parallel()
	c := startCounter(t)
	events := bufio.NewReader(c.open("/v1/streams/added", "Accept: text/event-stream").Body)
	must(c.add.Call(t.Context(), c.client, 7))
	for line := ""; line != "data: [7]\n"; {
		line = must(events.ReadString('\n'))
	}
	var all sync.WaitGroup
	all.Go(func() { c.want(`503 {"code":"stopped"`, "GET /v1/call/get?wait=1m", "") })
	eventually(t, "the query", func() bool { return c.queries.Load() > 0 })
	c.stop()
	if _, err := io.ReadAll(events); err != nil {
		t.Errorf("the stream was cut off: %v", err)
	}
	all.Wait()
	for _, err := range c.added.Watch(t.Context(), c.replica.Client(), 0) {
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != "stopped" {
			t.Errorf("a watch within the replica has ended with %v", err)
		}
	}
}

func TestWaitingRequestsAreBounded(t *testing.T) {
	t.Parallel()
	const limit = 4096
	c := startCounter(t)
	index := must(c.get.Wait(t.Context(), c.client, struct{}{}, service.Update[int]{})).Index
	must(c.add.Call(t.Context(), c.client, 1))
	var admitted, all sync.WaitGroup
	release := make(chan struct{})
	admitted.Add(limit)
	for range limit {
		all.Go(func() {
			for range c.added.Watch(t.Context(), c.replica.Client(), index+1) {
				admitted.Done()
				<-release
				break
			}
		})
	}
	admitted.Wait()
	c.want("429", "GET /v1/call/get?wait=0s", "")
	c.want("429", "GET /v1/streams/added?wait=0s", "")
	close(release)
	all.Wait()
	c.want("204", "GET /v1/call/get?wait=0s", "")
}

// alarm records the entry at which its timer fires.
type alarm struct {
	At    time.Duration
	Fired service.Entry
}

// alarmsHeld keeps a timer from firing before its replica has stopped.
var alarmsHeld atomic.Bool

func (a *alarm) Due() (time.Duration, bool) { return a.At, a.At != 0 && !alarmsHeld.Load() }
func (a *alarm) Fire(e service.Entry)       { a.At, a.Fired = 0, e }

// Log time pauses while a cluster is down, but the date does not.
func TestTimersHaveTheCurrentDate(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	s := &service.Service[alarm]{Name: "alarm"}
	set := service.Command(s, "set", func(a *alarm, e service.Entry, after time.Duration) (struct{}, error) {
		a.At = e.Time + after
		return struct{}{}, nil
	})
	fired := service.Query(s, "fired", func(a *alarm, _ struct{}) (time.Time, error) { return a.Fired.Date, nil })
	l := newLone(t)
	stop := l.start(s.Run)
	never := must(fired.Wait(t.Context(), l.client, struct{}{}, service.Update[time.Time]{}))
	alarmsHeld.Store(true)
	must(set.Call(t.Context(), l.client, time.Millisecond))
	stop()
	alarmsHeld.Store(false)
	time.Sleep(time.Second) // longer than the election, which log time counts
	restarted := time.Now()
	l.start(s.Run)
	if date := must(fired.Wait(t.Context(), l.client, struct{}{}, never)).Value; date.Before(restarted) {
		t.Errorf("the timer has the date %v, before the restart", date)
	}
	servicetest.Simulate(t, s, servicetest.Options[alarm]{Seeds: 1}) // a state may keep an Entry
}

func TestBadTimeIsExplained(t *testing.T) {
	s := &service.Service[int]{Name: "calendar"}
	service.Query(s, "year", func(_ *int, at time.Time) (int, error) { return at.Year(), nil })
	_, addresses := servicetest.Start(t, s)
	for argument, want := range map[string]string{`"2030-01-31"`: "RFC 3339", `"2030-02-30T00:00:00Z"`: "day out of range",
		`"2030-01-31T00:00:00\u002b01:00"`: "without escapes"} {
		r, err := http.Post("http://"+addresses[0]+"/v1/call/year", "application/json", strings.NewReader(argument))
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(r.Body)
		r.Body.Close()
		if r.StatusCode != http.StatusBadRequest || !strings.Contains(string(body), want) {
			t.Errorf("%s: got %d %s, want %s", argument, r.StatusCode, body, want)
		}
	}
}
