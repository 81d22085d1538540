package recorded

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// Jepsen writes one event at a time. :ok and :fail complete an operation, and :fail means that it did not happen. After
// :info the outcome is unknown. A process has at most one operation in flight. The nemesis's events are not operations.

// note is one Jepsen event.
type note struct {
	line             int
	process, kind, f string
	key, value       value // key is nil if there is none besides the value
	index, time      value
}

// jepsen converts events into operations as they are read.
//
// If the values of all invocations are pairs, they are keys and values. That is known only at the end of the file, so
// both readings proceed together. Usually the first read rules out one of them.
type jepsen struct {
	plain  reading
	paired *reading // nil once an invocation has had no pair
	// stamps has the clients' events. Their positions serve as the time, unless they record another order.
	stamps []stamp
	times  timeReader
	// named numbers the clients whose process is not an integer, from -1 downwards.
	named map[string]int
	// numbered reports whether the process of any client is an integer.
	numbered bool
	// skipped has the first line of each process that has had an operation, and was not taken for a client then.
	skipped map[string]int
	err     error // ends both readings
}

// reading is one interpretation of the events.
type reading struct {
	pairs    bool // values are read as key and value
	ops      operations
	inFlight map[int]invocation // by process
	err      error              // the first error, after which events are ignored
	// soleKey is the key that the answers name in a file whose invocations name none. Such a file has one register.
	soleKey string
}

type invocation struct {
	op   *operation
	key  string
	call linearizability.RegisterCall
}

func newJepsen() *jepsen {
	return &jepsen{
		named:   map[string]int{},
		skipped: map[string]int{},
		plain:   reading{inFlight: map[int]invocation{}},
		paired:  &reading{pairs: true, inFlight: map[int]invocation{}},
	}
}

// admit reports whether an event is a client's, and otherwise records that it is skipped. The nemesis and its like have
// a name, and functions of their own.
func (j *jepsen) admit(n *note) bool {
	_, err := processNumber(n.process)
	_, known := j.named[n.process]
	switch {
	case err == nil || known:
		return true
	case n.kind == ":info" || strings.Contains(n.process, "nemesis"):
		return false
	case n.op() != 0 && !n.deletesSomethingElse():
		return true
	}

	if j.skipped[n.process] == 0 {
		j.skipped[strings.Clone(n.process)] = n.line
	}
	return false
}

// deletesSomethingElse reports whether the event is a :delete that names its object in place of a key, as a fault does.
func (n *note) deletesSomethingElse() bool {
	return n.op() == linearizability.RegisterDelete && n.key.isNil() && !n.value.isNil() && !n.pair()
}

// namedClients is the doubt about processes with a name among clients with a number: they may act on something else.
var namedClients = doubt{
	lenient: true,
	change: func(o *operation) {
		if o.client < 0 && o.outcome == linearizability.OutcomeKnown {
			o.outcome = linearizability.OutcomeUnknown
		}
	},
	text: func(linearizability.Verdict) string {
		return "The history has a violation only if the processes with a name are clients. " +
			"Give them numbers if they are, and otherwise remove their events."
	},
}

// processNumber parses an integer, which some encoders write as a float.
func processNumber(process string) (int, error) {
	return strconv.Atoi(strings.TrimSuffix(process, ".0"))
}

// clientOf returns the number of a client's process.
func (j *jepsen) clientOf(process string) int {
	number, err := processNumber(process)
	if err == nil {
		return number
	}
	if j.named[process] == 0 {
		j.named[strings.Clone(process)] = -1 - len(j.named)
	}
	return j.named[process]
}

// add takes the next event. It returns false if the result is an error, whatever follows.
func (j *jepsen) add(n note) bool {
	// An answer may leave out what has made its invocation suspect, so only an invocation turns a process into a client.
	skippedAt := j.skipped[n.process]
	if !j.admit(&n) || (skippedAt != 0 && n.kind != ":invoke") {
		return true
	}
	if skippedAt != 0 {
		j.err = atLine(skippedAt, fmt.Errorf("this operation is not supported, and line %d shows that its process %s is a client",
			n.line, printable(n.process)))
		return false
	}

	process := j.clientOf(n.process)
	j.numbered = j.numbered || process >= 0
	now := uint64(len(j.stamps))
	index, _ := numberOf(n.index)
	j.stamps = append(j.stamps, stamp{
		line: n.line, process: process, index: index, time: j.times.read(&n), invokes: n.kind == ":invoke",
	})

	j.plain.add(&n, process, now)
	if n.kind == ":invoke" && !n.pair() {
		j.paired = nil
	}
	if j.paired == nil {
		return j.plain.err == nil
	}
	if n.pair() {
		n.splitPair()
	}
	j.paired.add(&n, process, now)
	return true
}

func (j *jepsen) result() (*operations, error) {
	r := cmp.Or(j.paired, &j.plain)
	err := cmp.Or(j.err, r.err)
	if err != nil {
		return nil, err
	}
	if j.times.err != nil && sortedByIndex(j.stamps) == nil { // the times might contradict the order of the lines
		return nil, j.times.err
	}

	r.ops.clientNames = map[int]string{}
	for name, number := range j.named {
		r.ops.clientNames[number] = name
	}
	r.ops.skipped = slices.Sorted(maps.Keys(j.skipped))

	err = r.ops.reorder(j.stamps)
	if j.numbered && len(j.named) > 0 {
		r.ops.doubts = append(r.ops.doubts, namedClients)
	}
	return &r.ops, err
}

func (r *reading) add(n *note, process int, now uint64) {
	if r.err != nil {
		return
	}
	var err error
	switch n.kind {
	case ":invoke":
		err = r.invoke(n, process, now)
	case ":ok":
		err = r.complete(n, process, now, linearizability.OutcomeKnown)
	case ":fail":
		err = r.complete(n, process, now, linearizability.OutcomeRefused)
	case ":info":
		err = r.complete(n, process, now, linearizability.OutcomeUnknown)
	default:
		err = fmt.Errorf("unknown type %s; there are :invoke, :ok, :fail and :info", printable(n.kind))
	}
	if err != nil {
		r.err = atLine(n.line, err)
	}
}

func (r *reading) invoke(n *note, process int, now uint64) error {
	if _, busy := r.inFlight[process]; busy {
		return fmt.Errorf("process %s already has an operation in flight", printable(n.process))
	}
	call, err := n.call()
	if err != nil {
		return err
	}

	key := ""
	if !n.key.isNil() {
		key = n.key.plain()
	}
	if key != "" && r.soleKey != "" {
		return fmt.Errorf("this invocation has a key, but an earlier one for the key %q has none", r.soleKey)
	}
	o := &operation{client: process, call: now, lines: [2]int{n.line}}
	o.setCall(&call)
	r.ops.add(key, o)
	r.inFlight[process] = invocation{op: o, key: key, call: call}
	return nil
}

func (r *reading) complete(n *note, process int, now uint64, outcome linearizability.Outcome) (err error) {
	invoked, busy := r.inFlight[process]
	if !busy {
		return fmt.Errorf("process %s has no operation in flight", printable(n.process))
	}
	delete(r.inFlight, process)

	o := invoked.op
	o.end = now
	o.lines[1] = n.line
	o.outcome = outcome
	if outcome != linearizability.OutcomeKnown {
		return nil
	}

	err = r.match(n, &invoked)
	if err != nil {
		return err
	}
	o.output, err = n.output(invoked.call)
	return err
}

// match returns an error if an event of type :ok names another function or key than its invocation. It may omit both.
func (r *reading) match(n *note, invoked *invocation) error {
	op := n.op()
	if op != 0 && op.String() != invoked.call.Op.String() {
		return fmt.Errorf("process %s has a :%s in flight, but this answers a %s", printable(n.process), invoked.call.Op, n.f)
	}
	if n.key.isNil() || n.key.plain() == invoked.key {
		return nil
	}

	key := n.key.plain()
	keyless := !r.pairs && invoked.key == "" && len(r.ops.keys) == 1
	if keyless && (r.soleKey == "" || r.soleKey == key) {
		r.soleKey = key
		return nil
	}
	// This is also how a version looks that a test without keys has paired with the value.
	return fmt.Errorf("the %s on the key %q was answered for another key or with a version, %q",
		printable(n.f), cmp.Or(invoked.key, r.soleKey), key)
}

// pair reports whether the value could be a key followed by a value, or by two values for a cas.
func (n *note) pair() bool {
	v := n.value.items
	if n.value.kind != kindSequence || !n.key.isNil() {
		return false
	}
	if n.f != ":cas" {
		return len(v) == 2
	}
	if len(v) == 2 {
		return v[1].kind == kindSequence
	}
	return len(v) == 3
}

// splitPair moves the first element of the value to the key.
func (n *note) splitPair() {
	pair := n.value.items
	n.key = pair[0]
	n.value = pair[1]
	if len(pair) > 2 {
		n.value = value{kind: kindSequence, items: pair[1:]}
	}
}

// op returns the event's function, or 0 if it is missing or unknown.
func (n *note) op() linearizability.RegisterOp { return registerOps[strings.TrimPrefix(n.f, ":")] }

// call returns what an invocation asks for.
func (n *note) call() (linearizability.RegisterCall, error) {
	call := linearizability.RegisterCall{Op: n.op()}
	switch call.Op {
	case 0:
		name := printable(n.f)
		return call, fmt.Errorf("unknown function %s; there are :read, :write, :append, :delete and :cas", name)
	case linearizability.RegisterRead:
		if n.value.kind == kindSequence {
			return call, errors.New("this :read is a transaction; only operations on one key are supported")
		}
	case linearizability.RegisterWrite, linearizability.RegisterAppend:
		if n.value.isNil() {
			return call, fmt.Errorf("a %s needs a value", n.f)
		}
		call.A = n.value.plain()
	case linearizability.RegisterCompareAndSet:
		pair := n.value.items
		if n.value.kind != kindSequence || len(pair) != 2 || pair[1].isNil() {
			return call, errors.New("a :cas needs two values")
		}
		if pair[0].isNil() {
			return linearizability.RegisterCall{Op: linearizability.RegisterCreate, A: pair[1].plain()}, nil
		}
		call.A = pair[0].plain()
		call.B = pair[1].plain()
	}
	return call, nil
}

// output returns the answer that an event of type :ok gives to a call.
func (n *note) output(call linearizability.RegisterCall) ([]byte, error) {
	switch call.Op {
	case linearizability.RegisterRead:
		return linearizability.Found(n.value.plain(), !n.value.isNil()), nil
	case linearizability.RegisterWrite, linearizability.RegisterAppend:
		// Some Jepsen tests add the new version to the value, which reads then return too. That is not supported.
		if !n.value.isNil() && n.value.plain() != call.A {
			return nil, fmt.Errorf("the %s of %s was answered with another value, %s",
				n.f, printable(call.A), printable(n.value.plain()))
		}
	case linearizability.RegisterCompareAndSet, linearizability.RegisterCreate:
		answer := n.value
		if answer.kind == kindSequence && len(answer.items) == 2 {
			answer = answer.items[1] // It follows a key.
		}
		if answer.plain() == "false" && call.A != "false" && call.B != "false" {
			return nil, errors.New("the :cas was answered with false; record a failed comparison as :fail")
		}
	}
	return linearizability.Done(true), nil
}

// printable returns text from a file, quoted if it has characters that a terminal would not simply show.
func printable(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}
