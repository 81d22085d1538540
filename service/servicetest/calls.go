package servicetest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Generator draws the arguments of one operation.
type Generator struct {
	name  string
	state reflect.Type                                 // the pointer type that draw needs, or nil
	draw  func(r *rand.Rand, state any, past Past) any // returns a pointer
}

// Arguments returns a generator for [Options].Arguments. draw must depend only on r.
func Arguments[A, R any](op service.Op[A, R], draw func(r *rand.Rand) A) Generator {
	return Generator{name: op.Name(), draw: func(r *rand.Rand, _ any, _ Past) any { return new(draw(r)) }}
}

// ArgumentsFrom is like [Arguments] for an operation that needs something that exists, such as an ID. draw must not
// change the state, and must sort the keys of a map before it chooses one. Other commands may be applied before this
// one.
func ArgumentsFrom[S, A, R any](op service.Op[A, R], draw func(r *rand.Rand, state *S, past Past) A) Generator {
	return Generator{op.Name(), reflect.TypeFor[*S](), func(r *rand.Rand, state any, past Past) any {
		return new(draw(r, state.(*S), past))
	}}
}

// Past holds the commands that have succeeded at a replica since it has started.
type Past struct {
	calls     []success
	unmarshal func(data []byte, v any) error
}

type success struct {
	name             string
	argument, result []byte
}

// Results returns the results of one command's calls in past, oldest first.
func Results[A, R any](past Past, op service.Op[A, R]) (results []R) {
	for _, c := range past.calls {
		var result R
		if c.name == op.Name() && past.unmarshal(c.result, &result) == nil {
			results = append(results, result)
		}
	}
	return results
}

// calls draws the encoded commands and queries of a service.
type calls[S any] struct {
	service           *service.Service[S]
	options           *Options[S]
	definition        *machine.Definition
	own               map[string]Generator
	commands, queries []string
	evidence          evidence
	suspects          []*suspect
}

// definitionOf ends the test if the service has a mistake in its definition.
func definitionOf[S any](t testing.TB, s *service.Service[S]) *machine.Definition {
	t.Helper()
	m, err := open(s, t.TempDir())
	if err == nil {
		err = m.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return m.Definition
}

func callsOf[S any](t *testing.T, s *service.Service[S], o *Options[S]) *calls[S] {
	t.Helper()
	c := &calls[S]{service: s, options: o, definition: definitionOf(t, s), own: map[string]Generator{}}
	for _, g := range slices.Backward(o.Arguments) {
		c.own[g.name] = g
		if c.definition.Ops[g.name] == nil {
			t.Fatalf("servicetest: Arguments names %q, which is not an operation of %s", g.name, s.Name)
		} else if g.state != nil && g.state != reflect.TypeFor[*S]() {
			t.Fatalf("servicetest: the generator of %s takes a %v, but the state is a %T", g.name, g.state, new(S))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.definition.Ops)) {
		if c.definition.Ops[name].Read {
			c.queries = append(c.queries, name)
		} else {
			c.commands = append(c.commands, name)
		}
	}
	if len(c.commands) == 0 {
		t.Fatalf("servicetest: %s has no commands", s.Name)
	}
	return c
}

// warn logs what the test or the service's types may overlook. What the runs find is logged at the end of the test.
func (c *calls[S]) warn(t *testing.T) {
	t.Helper()
	t.Cleanup(func() { c.evidence.logWarnings(t) })
	for _, warning := range c.definition.Warnings() {
		t.Log("warning:", warning)
	}
	for _, name := range slices.Concat(c.commands, c.queries) {
		if _, own := c.own[name]; own {
			continue
		}
		for _, part := range c.undrawn(name) {
			t.Logf("warning: %s is hardly tested, because no value can be drawn for its %s; set Options.Arguments", name, part)
		}
	}
}

func (c *calls[S]) unmarshal(data []byte, v any) error {
	if codec := c.service.Codec; codec != nil {
		return codec.Unmarshal(data, v)
	}
	text, _ := values.CutResult(data)
	return json.Unmarshal(text, v)
}

// founded is the date at which a cluster without a server begins: shortly before a new year with a leap day.
var founded = time.Date(2027, time.December, 31, 23, 0, 0, 0, time.UTC)

// nextDate returns the date of m's next command. Its steps grow from minutes to hours, so that a run also crosses days
// and months.
func nextDate[S any](r *rand.Rand, m *observed[S]) time.Time {
	return founded.Add(time.Duration(m.applied*min(m.applied, 400))*time.Minute + time.Duration(r.Int64N(int64(time.Minute))))
}

// command returns a command with the date and the seed that a replica would give it. It only advances the time in place
// of a command that a replica would not propose.
func (c *calls[S]) command(r *rand.Rand, m *observed[S]) []byte {
	date := nextDate(r, m)
	seed := r.Uint64()
	call := c.call(r, m, c.commands)
	version, _ := m.Versions()
	if op := c.definition.Ops[call.Name]; op.Since > version || op.Check(call.Argument) != nil {
		// The date changes the digest, so that simtest leaves a test without any command to requireSuccess.
		return machine.StampWith(date, seed, machine.TimerCommand)
	}
	call.AcceptedBy = c.definition.AcceptedBy(version)
	call.Vetting = machine.Vetted
	return machine.StampWith(date, seed, call.Encode())
}

func (c *calls[S]) query(r *rand.Rand, m *observed[S]) []byte {
	return c.call(r, m, c.queries).Encode()
}

// commandOrUpgrade also raises the version now and then, for a host that does not.
func (c *calls[S]) commandOrUpgrade(r *rand.Rand, m *observed[S]) []byte {
	if top := c.definition.Version; top > 1 && r.IntN(16) == 0 {
		return new(replica.ClusterVersion).UpgradeCommand(2+r.Uint32N(top-1), 1)
	}
	return c.command(r, m)
}

// call draws one of some operations, and its argument.
//
// No guess is sure to find the ID that an operation needs, and often there is none yet. So two calls in three are first
// tried on a copy of the state, and drawn again if they are rejected. A rejection changes nothing, so one copy is
// enough.
func (c *calls[S]) call(r *rand.Rand, m *observed[S], names []string) (call *machine.Call) {
	const operationsMax, argumentsMax = 2, 12
	known := c.known(m.state(), Past{m.past, c.unmarshal})
	var trial *machine.Machine
	if r.IntN(3) > 0 {
		trial = c.copyOf(m)
	}
	for range operationsMax {
		name := oneOf(r, names...)
		for range argumentsMax {
			if call = c.draw(r, m, name, known); trial == nil || !c.isRejected(trial, m, call) {
				return call
			}
		}
	}
	return call
}

// copyOf returns a copy of m, or nil. It calls no Snapshot of the service, whose mistakes would then be blamed on the
// generator, and takes no snapshot behind the back of a server.
func (c *calls[S]) copyOf(m *observed[S]) (trial *machine.Machine) {
	if _, own := m.State.(service.Snapshotter); own || !m.alone {
		return nil
	}
	if _, closes := m.State.(io.Closer); closes {
		return nil
	}
	defer func() { _ = recover() }() // The simulation will meet the same panic, and explain it.
	if empty, err := open(c.service, ""); err == nil && transplant(m.Machine, empty) == nil {
		return empty
	}
	return nil
}

// transplant restores a snapshot of one machine in another.
func transplant(from, to replica.StateMachine) error {
	var saved bytes.Buffer
	snapshot := from.Snapshot()
	_, err := snapshot.WriteTo(&saved)
	if c, ok := snapshot.(io.Closer); ok {
		err = errors.Join(err, c.Close())
	}
	if err != nil {
		return err
	}
	return to.Restore(&saved)
}

// isRejected tries a call on a copy of m. A call that panics is not rejected, so that it gets into the log.
func (c *calls[S]) isRejected(trial *machine.Machine, m *observed[S], call *machine.Call) (rejected bool) {
	defer func() { _ = recover() }()
	var reply []byte
	if c.definition.Ops[call.Name].Read {
		reply = trial.Query(call.Encode(), nil)
	} else {
		reply = trial.Apply(m.index+1, m.time, call.Encode(), nil)
	}
	_, rejected = machine.RejectionOf(machine.Status(reply[0]), reply[1:])
	return rejected
}

// draw returns a call of an operation, with an argument that a replica accepts if it finds one.
func (c *calls[S]) draw(r *rand.Rand, m *observed[S], name string, known func() []sample) *machine.Call {
	const triesMax = 50
	op, past := c.definition.Ops[name], Past{m.past, c.unmarshal}
	var f *filler
	for tries := 1; ; tries++ {
		if tries%5 == 1 { // Awkward arguments are refused more often, so a style gets several tries.
			f = newFiller(r, name, known, c.service.Codec == nil)
		}
		value, spaced := reflect.New(op.Argument).Interface(), false
		if g, ok := c.own[name]; ok {
			value = g.draw(r, m.State, past)
		} else if tries < triesMax {
			value, spaced = f.argument(op.Argument), f.style == awkward && f.json && r.IntN(4) == 0
		}
		argument, err := c.marshal(value)
		if text := new(bytes.Buffer); spaced && json.Indent(text, argument, "", "") == nil { // as a person would type it
			argument = bytes.ReplaceAll(text.Bytes(), []byte("\n"), []byte(" "))
		}
		if err == nil && (tries == triesMax || (len(argument) <= machine.BytesMax && op.Check(argument) == nil)) {
			if _, own := c.own[name]; own {
				c.followArgument(value)
			}
			return &machine.Call{Name: name, Argument: argument}
		} else if tries == triesMax {
			panic(fmt.Sprintf("servicetest: an argument of %s cannot be encoded; set Options.Arguments: %v", name, err))
		}
	}
}

// marshal survives the methods of a type that do not expect a random value. No client could send such a value.
func (c *calls[S]) marshal(value any) (data []byte, err error) {
	defer values.Survive(&err)
	return c.definition.Marshal(value)
}
