package simtest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// tickets gives each command "CLIENT SERIAL" the next number, however often it is retried.
type tickets struct {
	Issued   int
	Sessions map[int]session
	repeated bool // not in snapshots
}

type session struct{ Serial, Ticket int }

func newTickets() *tickets { return &tickets{Sessions: map[int]session{}} }

func (m *tickets) Apply(_, _ uint64, command, reply []byte) []byte {
	var client, serial int
	_, _ = fmt.Sscan(string(command), &client, &serial)
	last := m.Sessions[client]
	m.repeated = serial <= last.Serial
	if mistake == "only-latest" {
		m.repeated = serial == last.Serial
	}

	switch {
	case !m.repeated:
		m.Issued++
		m.Sessions[client] = session{serial, m.Issued}
	case serial < last.Serial:
		return append(reply, "stale"...)
	case mistake == "fresh-reply":
		return fmt.Append(reply, m.Issued)
	}
	return fmt.Append(reply, m.Sessions[client].Ticket)
}

func (m *tickets) Query(_, reply []byte) []byte { return reply }
func (m *tickets) Digest() uint64               { return uint64(m.Issued) }

func (m *tickets) Snapshot() io.WriterTo {
	text, _ := json.Marshal(m)
	if mistake == "varying-snapshots" {
		text = fmt.Append(text, rand.Uint64())
	}
	return bytes.NewReader(text)
}

func (m *tickets) Restore(r io.Reader) error {
	if mistake == "one-read" {
		r = readOnce(r)
	}
	*m = *newTickets()
	err := json.NewDecoder(r).Decode(m)
	if mistake == "lost-sessions" {
		clear(m.Sessions)
	}
	return err
}

type ticketWorkload struct{ sumWorkload }

func (ticketWorkload) Machine() replica.StateMachine        { return newTickets() }
func (w ticketWorkload) Model() linearizability.Model       { return w }
func (ticketWorkload) Repeated(m replica.StateMachine) bool { return m.(*tickets).repeated }

func (w ticketWorkload) Step(state any, input, output []byte) (any, bool, error) {
	if mistake == "rejects-nil" && output == nil {
		return state, false, nil
	}
	return w.sumWorkload.Step(state, input, output)
}

func (ticketWorkload) Caller(n int, _ *sim.Choices) sim.Caller {
	serial := 0
	return sim.CallerFunc(func(dst []byte) sim.Operation {
		serial++
		if mistake == "random-caller" {
			serial += rand.IntN(1000)
		}
		return sim.Operation{Bytes: fmt.Append(dst, n, serial), Once: true}
	})
}

func sessionConfig(t *testing.T) (c simtest.Config) {
	switch mistake {
	case "":
		t.Skip("other tests run it")
	case "varying-snapshots", "random-caller":
		c.Focus = "snapshots,partition" // The bytes of a snapshot are in the trace if it is sent.
	case "early-step":
		c.Scenario = new(sim.Plain())
		c.Scenario.FaultNanos = 15_000
		c.Scenario.Schedule = []sim.Step{{AtNanos: 5000, Do: "cut", Replicas: []string{"leader"}}}
	}
	return c
}

func TestMistakenSessions(t *testing.T) {
	simtest.Machine(t, simtest.Spec[*tickets]{
		New: newTickets, Caller: ticketWorkload{}.Caller, Repeated: func(m *tickets) bool { return m.repeated },
		Model: ticketWorkload{}, Config: sessionConfig(t),
	})
}

func TestMistakenSessionWorkload(t *testing.T) {
	c := sessionConfig(t)
	c.Workload = func() sim.Workload { return ticketWorkload{} }
	c.FailuresMax = 1
	simtest.Seeds(t, c)
}

func TestCorrectSessionsPass(t *testing.T) {
	t.Parallel()
	if out, passed := (user{t, "TestMistakenSessions", "none"}).run(); !passed {
		t.Error(out)
	}
}

// Five seeds find each mistake, and the report is about the shrunk run alone.
func TestMistakesInSessions(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	for _, c := range []struct{ test, mistake, says string }{
		{"TestMistakenSessions", "only-latest", `(?s)safety: Applied Once.*did not recognise.*shrunk to`},
		{"TestMistakenSessions", "fresh-reply", "(?s)wrong answer.*instead of its first reply.*shrunk to.*answers c\\d+ as of entry \\d+ with `"},
		{"TestMistakenSessions", "lost-sessions", "incomplete snapshot: field Sessions"},
		{"TestMistakenSessionWorkload", "rejects-nil", `(?s)the model rejects a call.*matters?\s+repeat this run`},
	} {
		t.Run(c.mistake, func(t *testing.T) {
			t.Parallel()
			out := user{t, c.test, c.mistake}.fails(nil, c.says, replay.String(), "repeat the whole seed")
			if strings.Contains(out, "before the failure") {
				t.Errorf("the report tells the long run:\n%s", out)
			}
		})
	}
}

func TestSnapshotsMayVaryButCallersMayNot(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	runsTwice := []string{"SEAWORTHY_SEEDS=1", "SEAWORTHY_BASE=38"}
	out, passed := user{t, "TestMistakenSessionWorkload", "varying-snapshots"}.run(runsTwice...)
	if !passed || !strings.Contains(out, "does not repeat exactly") {
		t.Error(out)
	}
	user{t, "TestMistakenSessionWorkload", "random-caller"}.fails(runsTwice, "nondeterminism")
}
