package servicetest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// tally counts the outcomes of each operation, so that a user notices arguments that are always rejected.
type tally map[string]*outcomes

type outcomes struct {
	all, succeeded atomic.Int64

	mu         sync.Mutex
	rejections map[string]int // by kind
}

const kindsMax = 8

// count counts a call. The kind of an error is its code, or its text before any colon, without the numbers.
func (o *outcomes) count(status machine.Status, result []byte) {
	o.all.Add(1)
	if status == machine.OK {
		o.succeeded.Add(1)
		return
	}
	r, rejected := machine.RejectionOf(status, result)
	if !rejected {
		r.Message = cmp.Or(string(result), "the argument cannot be decoded")
	}
	kind, _, _ := strings.Cut(numbers.ReplaceAllString(r.Message, "N"), ": ")
	kind = cmp.Or(r.Reason, kind)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.rejections[kind] == 0 && len(o.rejections) >= kindsMax {
		kind = "(others)"
	}
	o.rejections[kind]++
}

var numbers = regexp.MustCompile(`-?\d+`)

// newTally logs the counts when the test and its parallel subtests have ended.
func newTally[S any](t *testing.T, c *calls[S]) tally {
	counts := tally{}
	for name := range c.definition.Ops {
		counts[name] = &outcomes{rejections: map[string]int{}}
	}
	t.Cleanup(func() {
		if t.Failed() { // The counts would be those of an unfinished run and of its shrinking.
			return
		}
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			if all, succeeded := counts[name].all.Load(), counts[name].succeeded.Load(); succeeded > 0 {
				t.Logf("%s has succeeded in %.1f%% of its calls", name, 100*float64(succeeded)/float64(all))
			} else if all > 0 {
				t.Logf("%s has never succeeded, so it is hardly tested; set Options.Arguments", name)
			}
			for _, kind := range slices.Sorted(maps.Keys(counts[name].rejections)) {
				t.Logf("  %.1f%% were rejected with %.80q", 100*float64(counts[name].rejections[kind])/float64(counts[name].all.Load()), kind)
			}
		}
	})
	return counts
}

// observed is a machine that remembers its commands for the generators, and notices the mistakes of a service.
type observed[S any] struct {
	*machine.Machine
	applied     int
	index, time uint64 // of the last command
	past        []success
	mistake     error
	// alone is set if there is no server. A reply then ends with the events of its command, so that those are compared.
	alone bool
	// rewrite, if not nil, is applied to replies.
	rewrite *strings.Replacer
	// refuses, if not nil, reports whether a replica would keep a call out of the log while a version is in effect.
	refuses func(c *machine.Call, version uint32) bool
	// after, if not nil, is called after each command.
	after func()
	// returned is the Entry.Returned of each operation.
	returned func(result values.Pointer)
}

// state returns the current state, which a restore replaces.
func (o *observed[S]) state() *S { return o.State.(*S) }

// observe wraps the machine of a server.
func observe[S any](m *machine.Machine) *observed[S] {
	o := &observed[S]{Machine: m}
	o.intercept(func(name string, op *machine.Op, run func() (machine.Status, []byte), argument []byte) {
		if status, result := run(); status == machine.OK && !op.Read {
			o.past = append(o.past, success{name, bytes.Clone(argument), result})
		}
	})
	return o
}

// observeAlone wraps a machine that has no server, and gives it what a server would.
func observeAlone[S any](m *machine.Machine) *observed[S] {
	m.StartRevised()
	o := observe[S](m)
	o.alone = true
	return o
}

// intercept has around run each operation.
func (o *observed[S]) intercept(around func(name string, op *machine.Op, run func() (machine.Status, []byte), argument []byte)) {
	definition := *o.Definition
	o.Definition, definition.Ops = &definition, maps.Clone(definition.Ops)
	for name, plain := range definition.Ops {
		op := *plain
		op.Run = func(state machine.State, e machine.Entry, argument []byte) (status machine.Status, result []byte) {
			e.Returned = o.returned
			around(name, plain, func() (machine.Status, []byte) {
				status, result = plain.Run(state, e, argument)
				return status, result
			}, argument)
			return status, result
		}
		definition.Ops[name] = &op
	}
}

// judged makes o count its calls, and notice a command that changes the state and then returns an error.
func (o *observed[S]) judged(counts tally) *observed[S] {
	o.intercept(func(name string, op *machine.Op, run func() (machine.Status, []byte), _ []byte) {
		var before uint64
		if !op.Read {
			before = o.Digest()
		}
		status, result := run()
		counts[name].count(status, result)
		if r, rejected := machine.RejectionOf(status, result); rejected && !op.Read && o.Digest() != before {
			o.mistake = fmt.Errorf("%s has changed the state and then returned the error %q; validate before changing anything",
				name, r.Message)
		}
	})
	return o
}

// emits separates a reply from its events, which are a JSON object with an array for each stream.
const emits = " ⇒ "

// Apply implements replica.StateMachine.
func (o *observed[S]) Apply(index, time uint64, command, reply []byte) []byte {
	// A simulator may commit a command without the upgrade that its generator has seen, and shrinking removes upgrades.
	// A server proposes such a command only after the upgrade has been committed.
	if call, ok := machine.DecodeCall(command); ok && o.alone {
		version, _ := o.Versions()
		if op := o.Definition.Ops[call.Name]; op == nil || op.Since > version || (o.refuses != nil && o.refuses(&call, version)) {
			command = machine.TimerCommand
		}
	}

	reply = o.Machine.Apply(index, time, command, reply)
	o.index, o.time = index, time
	o.applied++
	if o.Stalled {
		o.mistake = errors.New(machine.StalledTimer)
	}
	events := map[string][]json.RawMessage{}
	for _, e := range o.Emitted() {
		if e.Err != nil {
			o.mistake = fmt.Errorf("an event of the stream %s cannot be encoded: %w", e.Stream, e.Err)
		} else if o.alone {
			events[e.Stream] = append(events[e.Stream], e.Data)
		}
	}
	if len(events) > 0 {
		text, _ := json.Marshal(events) // They are valid JSON.
		reply = append(append(reply, emits...), text...)
	}
	if o.after != nil {
		o.after()
	}
	return o.rewritten(reply)
}

// Query implements replica.StateMachine.
func (o *observed[S]) Query(query, reply []byte) []byte {
	return o.rewritten(o.Machine.Query(query, reply))
}

func (o *observed[S]) rewritten(reply []byte) []byte {
	if o.rewrite == nil {
		return reply
	}
	return []byte(o.rewrite.Replace(string(reply)))
}
