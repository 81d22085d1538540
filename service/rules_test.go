package service_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// trio is a cluster of three replicas, each of which runs as a program within the test.
type trio struct {
	t     testing.TB
	at    [3]*lone
	stops [3]func()
	flags []string
}

func newTrio(t testing.TB, flags ...string) *trio {
	c := &trio{t: t, flags: append([]string{"--log-level=warn"}, flags...)}
	for i := range c.at {
		c.at[i] = newLone(t)
		c.stops[i] = func() {}
		c.flags = append(c.flags, fmt.Sprintf("--member=%d=%s,%s", i+1, c.at[i].peers, c.at[i].web))
	}
	return c
}

// run restarts some replicas with a build, and waits until they are ready. A replica that halts fails the test.
func (c *trio) run(build runFunc, replicas ...int) {
	c.launch(build, replicas...)
	for _, i := range replicas {
		c.await(i, "200", "GET /readyz", "")
	}
}

// launch is like run, but does not wait.
func (c *trio) launch(build runFunc, replicas ...int) {
	for _, i := range replicas {
		c.stops[i]()
		ctx, cancel := context.WithCancel(context.Background())
		exited := make(chan struct{})
		go func() {
			defer close(exited)
			args := append([]string{"start", fmt.Sprint("--id=", i+1), "--dir", filepath.Join(c.at[i].dir, "data")}, c.flags...)
			if code := build(ctx, args, io.Discard, c.t.Output()); code != 0 {
				c.t.Errorf("replica %d has exited with code %d", i+1, code)
			}
		}()
		c.stops[i] = func() { cancel(); <-exited }
		c.t.Cleanup(c.stops[i])
	}
}

// await repeats a request until its response has a text. A change of the leader may fail any request.
func (c *trio) await(i int, want, request, body string) {
	c.t.Helper()
	eventually(c.t, fmt.Sprint(request, " ", body, " with ", want), func() bool {
		return strings.Contains(c.at[i].ask(request, body), want)
	})
}

// status is an enumeration with as many constants as Names has elements.
type status[Names ~[2]bool | ~[3]bool] int

func (s *status[Names]) UnmarshalText(text []byte) error {
	var names Names
	*s = status[Names](slices.Index([]string{"placed", "shipped", "refunded"}[:len(names)], string(text)))
	if *s < 0 {
		return errors.New("unknown status")
	}
	return nil
}

func ordersBuild[S ~int, N any](version uint32, commands ...string) runFunc {
	s := &service.Service[[]int]{Name: "orders", Version: version}
	for _, name := range commands {
		service.Command(s, name, func(all *[]int, e service.Entry, a struct {
			Status S
			Count  N
		}) (int, error) {
			if a.Status == 2 && e.Version < 2 {
				return 0, errors.New("not yet")
			}
			*all = append(*all, int(a.Status))
			return int(a.Status), nil
		})
	}
	service.Query(s, "has", func(all *[]int, s int) (bool, error) { return slices.Contains(*all, s), nil })
	return s.Run
}

// No call to an upgraded replica halts the others, or takes effect before they can execute it.
func TestCallsThatOnlyTheNewBuildAllows(t *testing.T) {
	t.Parallel()
	old := ordersBuild[status[[2]bool], int8](1, "mark")
	next := ordersBuild[status[[3]bool], int64](2, "mark", "new")
	for name, flags := range map[string][]string{"revised": nil, "held": {"--max-cluster-version=1"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newTrio(t, flags...)
			c.run(old, 0, 1, 2)
			for i := range c.at {
				c.await(i, "200", "POST /v1/call/mark", "{}")
				eventually(t, "the end of the first start", func() bool { return c.at[i].hasSettled() })
			}

			c.run(next, 2)
			c.await(2, "lacks the command", "POST /v1/call/new", "{}")
			c.await(2, "$.Count does not fit", "POST /v1/call/mark", `{"Count":777}`)
			c.await(2, "cannot decode", "POST /v1/call/mark", `{"Status":"refunded"}`)
			c.await(0, "200", "POST /v1/call/mark", `{"Status":"shipped"}`)
			c.run(old, 1)
			c.run(old, 2)
			for i := range c.at {
				c.await(i, "200 true", "POST /v1/call/has", "1")
				c.await(i, "200 false", "POST /v1/call/has", "2")
			}

			if flags == nil {
				c.run(next, 0, 1, 2)
				c.await(2, "200 2", "POST /v1/call/new", `{"Status":"refunded","Count":777}`)
			}
		})
	}
}

// summing returns a machine whose command follows the manual: it rejects what an int8 cannot hold until version 2.
func summing[N int8 | int64](version uint32) *machine.Machine {
	s := &service.Service[int64]{Name: "sum", Version: version}
	service.Command(s, "add", func(sum *int64, e service.Entry, n N) (int64, error) {
		if e.Version < 2 && N(int8(n)) != n {
			return 0, errors.New("not yet")
		}
		*sum += int64(n)
		return *sum, nil
	})
	m := must(s.Machine("")).(*machine.Machine)
	m.StartRevised()
	return m
}

// v0.5.0 may have logged a value that the earlier build cannot decode. That build still skips it, with a warning, unless
// the version is unchanged. It never skips a call that a replica has vetted.
func TestValueThatOnlyTheNewBuildDecodes(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	old := summing[int8](1)
	old.Logger = slog.New(slog.NewTextHandler(&log, nil))
	next := summing[int64](2)
	call := machine.Call{Name: "add", Argument: []byte("777"), AcceptedBy: next.Definition.AcceptedBy(1)}

	for _, m := range []*machine.Machine{old, next} {
		m.Apply(1, 0, call.Encode(), nil)
		if sum := *m.State.(*int64); sum != 0 || m.Err() != nil {
			t.Errorf("version %d has the sum %d: %v", m.Supported, sum, m.Err())
		}
	}
	if !strings.Contains(log.String(), "a command is skipped") {
		t.Errorf("the earlier build has logged %q", &log)
	}

	call.AcceptedBy = summing[int64](1).Definition.AcceptedBy(1)
	old.Apply(2, 0, call.Encode(), nil)
	if !old.Halted() {
		t.Error("the earlier build has skipped a command that a build of its own version has accepted")
	}

	call.AcceptedBy = 2
	call.Vetting = machine.Vetted
	absent := summing[int8](1)
	absent.Apply(1, 0, call.Encode(), nil)
	if !absent.Halted() {
		t.Error("the earlier build has skipped a vetted call")
	}
}

// hasSettled reports whether the replica has recorded that no other build's data is to come.
func (l *lone) hasSettled() bool {
	record := string(must(os.ReadFile(l.dir + "/data/schema.json")))
	return !strings.Contains(record, `"catching_up"`) && !strings.Contains(record, `"previous"`)
}

// Without a new version, a new command is refused until all members have it, also by a replica without a record.
func TestNewCommandWithoutANewVersion(t *testing.T) {
	t.Parallel()
	old := ordersBuild[int, int8](1, "mark")
	next := ordersBuild[int, int8](1, "mark", "new")
	c := newTrio(t)
	c.launch(old, 0, 1)
	c.run(next, 2)
	eventually(t, "the end of the first start", c.at[2].hasSettled)
	c.await(2, "lacks it", "POST /v1/call/new", "{}")

	c.run(next, 1)
	c.stops[0]()
	c.run(next, 1)
	c.await(1, "lacks the command", "POST /v1/call/new", "{}")

	c.run(next, 0)
	for i, l := range c.at {
		c.await(i, "200", "POST /v1/call/new", "{}")
		eventually(t, "the end of the upgrade", l.hasSettled)
	}
	c.stops[0]()
	c.run(next, 1)
	c.await(1, "200", "POST /v1/call/new", "{}")
}

// countingUndated returns a service whose command returns the number of commands that have had no date.
func countingUndated() runFunc {
	s := &service.Service[int]{Name: "dates"}
	service.Command(s, "stamp", func(undated *int, e service.Entry, _ struct{}) (int, error) {
		if e.Date.IsZero() {
			*undated++
		}
		return *undated, nil
	})
	return s.Run
}

func TestFirstCommandHasADateWithoutTheLastFounder(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.run(countingUndated(), 0, 1, 2)
	c.stops[2]()
	c.await(0, "200", "POST /v1/call/stamp", "")
	c.run(countingUndated(), 2)
	c.await(2, "200 0", "POST /v1/call/stamp", "")
}

// After a restart, replicas do not know the build of a founder that is down. Only a cluster with data waits for it.
func TestDatesWithoutAFounderThatWasMet(t *testing.T) {
	t.Parallel()
	held := func(ctx context.Context, args []string, out, log io.Writer) int {
		return countingUndated()(ctx, append(args, "--max-cluster-version=1"), out, log)
	}
	for _, used := range []bool{false, true} {
		c := newTrio(t)
		c.run(held, 0, 1, 2)
		for _, l := range c.at[:2] {
			eventually(t, "a record of the last founder", func() bool {
				var identity struct{ Met map[string]string }
				must(0, json.Unmarshal(must(os.ReadFile(l.dir+"/data/replica.json")), &identity))
				return identity.Met["3"] != ""
			})
		}
		if used {
			c.await(0, "200", "POST /v1/sessions", "")
		}
		for _, stop := range c.stops {
			stop()
		}

		c.run(countingUndated(), 0, 1)
		var got string
		eventually(t, "a command", func() bool {
			got = c.at[0].ask("POST /v1/call/stamp", "")
			return strings.HasPrefix(got, "200")
		})
		if dated := got == "200 0"; dated == used {
			t.Errorf("in use %t: got %s", used, got)
		}
	}
}

// counted has methods that record their calls, and whose output changes with each.
type counted struct{ ID string }

var marshalled, unmarshalled atomic.Int32

func (c counted) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, `{"ID":%q,"days_left":%d}`, c.ID, marshalled.Add(1)), nil
}

func (c *counted) UnmarshalJSON(text []byte) error {
	unmarshalled.Add(1)
	err := json.Unmarshal(text, &struct{ ID *string }{&c.ID})
	c.ID = strings.ToLower(c.ID)
	return err
}

func TestCommandIsDecodedOnce(t *testing.T) {
	s := &service.Service[int]{Name: "counted"}
	service.Command(s, "add", func(n *int, _ service.Entry, _ counted) (int, error) { *n++; return *n, nil })
	m := must(s.Machine("")).(*machine.Machine)
	m.StartRevised()
	marshalled.Store(0)
	unmarshalled.Store(0)

	// v0.4.0 names the proposer's build in each call.
	const call = "c\x00\x00\x03add" + `{ "ID": "ABC", "days_left": 10 }`
	m.Apply(1, 0, []byte(call), nil)
	reply := m.Apply(2, 0, []byte("w\x01\x01"+call), nil)
	if string(reply) != "=2" || marshalled.Load() != 0 || unmarshalled.Load() != 2 {
		t.Errorf("the reply is %q, after %d encodings and %d decodings; error: %v", reply, marshalled.Load(), unmarshalled.Load(), m.Err())
	}
}

// parcel has a marshaller for display, whose zero value shows neither its label nor its mask.
type parcel struct{ State, Code string }

func (p parcel) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		State string
		Code  string `json:",omitempty"`
		Label string `json:",omitempty"`
	}{p.State, strings.Repeat("*", len(p.Code)), map[string]string{"new": "Awaiting payment"}[p.State]})
}

func TestStructWithOnlyAMarshallerKeepsItsFields(t *testing.T) {
	t.Parallel()
	for revised, parcels := range map[bool][]parcel{
		true:  {{}, {State: "new"}, {"sent", "1234"}},
		false: {{}, {"new", "1234"}, {State: "sent"}},
	} {
		s := &service.Service[[]parcel]{Name: "parcels"}
		m := must(s.Machine("")).(*machine.Machine)
		if revised {
			m.StartRevised()
		}
		m.Apply(1, 0, machine.Register(machine.NewHistory()), nil)
		*m.State.(*[]parcel) = parcels

		var snapshot bytes.Buffer
		must(m.Snapshot().WriteTo(&snapshot))
		restored := must(s.Machine("")).(*machine.Machine)
		must(0, restored.Restore(&snapshot))
		if got := *restored.State.(*[]parcel); !slices.Equal(got, parcels) || restored.Digest() != m.Digest() {
			t.Errorf("revised %t: %v has become %v, or the digest has changed", revised, parcels, got)
		}
	}
}

// cell has a field that neither its JSON nor a snapshot restores.
type cell struct {
	Name  string
	value fmt.Stringer
}

func (c cell) MarshalJSON() ([]byte, error) {
	members := map[string]string{"Name": c.Name}
	if c.value != nil {
		members["value"] = c.value.String()
	}
	return json.Marshal(members)
}

func TestSnapshotFailsRatherThanDropAField(t *testing.T) {
	t.Parallel()
	s := &service.Service[[]cell]{Name: "cells"}
	m := must(s.Machine("")).(*machine.Machine)
	m.StartRevised()
	for _, value := range []fmt.Stringer{nil, time.Second} {
		*m.State.(*[]cell) = []cell{{"a", value}}
		_, err := m.Snapshot().WriteTo(io.Discard)
		if (err == nil) != (value == nil) {
			t.Errorf("with the value %v, the snapshot's error is %v", value, err)
		}
	}
}

func TestHarmlessEditsStart(t *testing.T) {
	t.Parallel()
	type withFax struct {
		A   int64
		Fax string
		At  time.Time
	}
	for value, builds := range map[string][2]runFunc{
		`{"color":"red"}`: {keeping[map[string]string](1, false), keeping[map[string]any](2, false)},
		`{"A":7,"Fax":"","At":"0001-01-01T00:00:00Z"}`: {keeping[withFax](1, false), keeping[fieldA](2, false)},
		`7`: {keeping[int64](1, true), keeping[int8](1, true)},
		`8`: {keeping[int64](1, true), keeping[float64](2, true)},
	} {
		l := newLone(t)
		stop := l.start(builds[0])
		l.want("200", "POST /v1/call/put", `{"Value":`+value+`}`)
		l.want("200", "POST /v1/snapshot", "")
		l.want("200", "POST /v1/call/put", `{"Value":`+value+`}`)
		stop()
		if _, refusal := l.tryBuild(builds[1]); refusal != "" {
			t.Errorf("%s: %s", value, refusal)
		}
	}
}

// hiding wraps an error without showing it.
type hiding struct{ cause error }

func (hiding) Error() string   { return "internal error" }
func (h hiding) Unwrap() error { return h.cause }

func TestErrorsMatchAsTheyDoAtTheReplica(t *testing.T) {
	t.Parallel()
	taken := errors.New("taken")
	errs := []error{taken, fmt.Errorf("%w by ada", taken), fmt.Errorf("seat 7 (%w)", fmt.Errorf("it is %w", taken)),
		errors.Join(io.EOF, taken), fmt.Errorf("caf\xc3 is %w", taken), errors.New("not taken"),
		fmt.Errorf("%w: the seat is not taken", io.EOF)}
	s := &service.Service[int]{Name: "errors"}
	command := service.Command(s, "command", func(_ *int, _ service.Entry, i int) (int, error) { return 0, errs[i] })
	query := service.Query(s, "query", func(_ *int, i int) (int, error) { return 0, errs[i] })
	service.Query(s, "hidden", func(*int, struct{}) (int, error) { return 0, hiding{taken} })
	local := make(chan *service.Client, 1)
	s.Setup = func(r *service.Replica) error { local <- r.Client(); return nil }
	l := newLone(t)
	l.start(s.Run)

	for _, c := range []*service.Client{l.client, <-local} {
		for i, want := range errs {
			_, fromCommand := command.Call(t.Context(), c, i)
			_, fromQuery := query.Call(t.Context(), c, i)
			_, fromWait := query.Wait(t.Context(), c, i, service.Update[int]{})
			for _, got := range []error{fromCommand, fromQuery, fromWait} {
				if errors.Is(got, taken) != errors.Is(want, taken) || errors.Is(got, io.EOF) != errors.Is(want, io.EOF) {
					t.Errorf("%q matches other errors at the client", want)
				}
			}
		}
	}

	m := must(s.Machine(""))
	if reply := m.Query((&machine.Call{Name: "hidden"}).Encode(), nil); string(reply) != "!internal error" {
		t.Errorf("the reply to an error that hides its cause is %q", reply)
	}
}

// tallied counts how often its text is read.
type tallied struct{ reads *int }

func (e tallied) Error() string {
	*e.reads++
	return "invalid"
}

// Every replica encodes the error of a command, so that must neither panic nor search the message once for each cause.
func TestUnusualErrorsDoNotStopTheReplica(t *testing.T) {
	t.Parallel()
	const lines = 2000
	reads := 0
	var causes []error
	for i := range lines {
		causes = append(causes, fmt.Errorf("line %d is %w", i, tallied{&reads}))
	}
	errs := []error{fmt.Errorf("cannot open %w", (*os.PathError)(nil)), errors.Join(causes...)}
	s := &service.Service[int]{Name: "errors", Errors: map[string]error{"end": io.EOF}}
	command := service.Command(s, "command", func(_ *int, _ service.Entry, i int) (int, error) { return 0, errs[i] })
	reads = 0
	l := newLone(t)
	stop := l.start(s.Run)

	for i, want := range errs {
		_, err := command.Call(t.Context(), l.client, i)
		if err == nil || err.Error() != want.Error() || errors.Is(err, errors.New("invalid")) != (i == 1) {
			t.Errorf("error %d has arrived as %.100v", i, err)
		}
	}
	stop()
	if reads >= lines/2 {
		t.Errorf("the replica has examined %d of %d errors", reads, lines)
	}
}
