package recorded

import (
	"errors"
	"fmt"
	"regexp"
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
}

// edn reads maps such as {:process 0, :type :invoke, :f :write, :value 3}. The key is given by :key, or the value is a
// pair of key and value. The maps may be enclosed in a vector, and a map may span several lines.
func (r *reader) edn() error {
	e := edn{r.text}
	for {
		err := e.skip(0)
		r.goTo(len(r.text) - len(e.rest))
		switch {
		case err != nil:
			return err
		case e.rest == "":
			return r.jepsen()
		case strings.IndexByte("[]()", e.rest[0]) >= 0:
			e.rest = e.rest[1:]
			continue
		}
		v, err := e.value(0)
		if err != nil {
			return err
		}
		n, err := noteOf(v)
		if err != nil {
			return err
		}
		n.line = r.number
		r.notes = append(r.notes, n)
	}
}

// noteOf converts a map, or a record such as #jepsen.history.Op{...}.
func noteOf(m value) (note, error) {
	if m.kind == kindTagged {
		m = m.items[0]
	}
	if m.kind != kindMap {
		return note{}, errors.New("not an operation: expected a map")
	}
	fields := make(map[string]value, 8)
	for entry := range slices.Chunk(m.items, 2) {
		name := entry[0].String()
		if _, twice := fields[name]; twice {
			return note{}, fmt.Errorf("the map has the key %q twice", name)
		}
		fields[name] = entry[1]
	}
	if fields[":process"].isNil() && !fields[":type"].isNil() { // to skip it could change the verdict
		return note{}, errors.New("the operation has no :process")
	}
	return note{process: fields[":process"].plain(), kind: fields[":type"].plain(), f: fields[":f"].plain(),
		key: fields[":key"], value: fields[":value"]}, nil
}

// logEvent matches an event up to its value: a process, a type and a function. They begin a line of history.txt. In
// Jepsen's log they follow the name of the logger, which was jepsen.util until March 2026.
var logEvent = regexp.MustCompile(`^(?:.*?\bjepsen\.(?:print|util)[\s:-]*)??\s*(\d+|:\S+)\s+(:\S+)\s+(\S+)`)

// log reads the lines that hold an event, and ignores the others.
func (r *reader) log() error {
	for at := 0; at < len(r.text); {
		r.goTo(at)
		line, _, _ := strings.Cut(r.text[at:], "\n")
		at += len(line) + 1
		m := logEvent.FindStringSubmatch(line)
		if m == nil || m[1][0] == ':' { // the nemesis
			continue
		}
		n := note{line: r.number, process: m[1], kind: m[2], f: m[3]}
		if n.kind == ":invoke" || n.kind == ":ok" { // the other types have no result, and may end with any text
			var err error
			if n.value, err = (&edn{line[len(m[0]):]}).value(0); err != nil {
				return err
			}
		}
		r.notes = append(r.notes, n)
	}
	return r.jepsen()
}

// jepsen converts the notes into operations.
func (r *reader) jepsen() error {
	pairs := true // all values are pairs of key and value
	for i := range r.notes {
		n := &r.notes[i]
		if _, err := strconv.Atoi(n.process); err == nil && n.kind == ":invoke" {
			pairs = pairs && n.pair()
		}
	}
	open := map[string]*operation{} // by process
	for i := range r.notes {
		n := &r.notes[i]
		r.number = n.line
		client, err := strconv.Atoi(n.process)
		if err != nil {
			continue
		}
		if pairs && n.pair() {
			pair := n.value.items
			n.key, n.value = pair[0], pair[1]
			if len(pair) > 2 {
				n.value = value{kind: kindSequence, items: pair[1:]}
			}
		}
		o := open[n.process]
		e := event{nanos: uint64(i), line: n.line, opened: o}
		switch n.kind {
		case ":invoke":
			if o != nil {
				return fmt.Errorf("process %s already has an operation in flight", n.process)
			}
			if o, err = n.invoked(); err != nil {
				return err
			}
			o.client = client
			open[n.process], e.opened = o, o
			r.events = append(r.events, e)
			continue
		case ":ok":
			e.kind = eventReturn
		case ":fail":
			e.kind = eventRefused
		case ":info":
			e.kind = eventGivenUp
		default:
			return fmt.Errorf("unknown type %s", n.kind)
		}
		if o == nil {
			return fmt.Errorf("process %s has no operation in flight", n.process)
		}
		delete(open, n.process)
		if e.kind == eventReturn {
			if err := n.answered(o); err != nil {
				return err
			}
		}
		r.events = append(r.events, e)
	}
	return nil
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

func (n *note) invoked() (*operation, error) {
	op := registerOps[strings.TrimPrefix(n.f, ":")]
	if op == 0 {
		return nil, fmt.Errorf("unknown function %s; there are :read, :write, :append, :delete and :cas", n.f)
	}
	o := &operation{call: linearizability.RegisterCall{Op: op}}
	if !n.key.isNil() {
		o.key = n.key.plain()
	}
	switch op {
	case linearizability.RegisterRead:
		if n.value.kind == kindSequence {
			return nil, errors.New("this :read is a transaction; only operations on one key are supported")
		}
	case linearizability.RegisterWrite, linearizability.RegisterAppend:
		if n.value.isNil() {
			return nil, fmt.Errorf("a %s needs a value", n.f)
		}
		o.call.A = n.value.plain()
	case linearizability.RegisterCompareAndSet:
		pair := n.value.items
		if n.value.kind != kindSequence || len(pair) != 2 || pair[1].isNil() {
			return nil, errors.New("a :cas needs two values")
		}
		o.call.A, o.call.B = pair[0].plain(), pair[1].plain()
		if pair[0].isNil() {
			o.call = linearizability.RegisterCall{Op: linearizability.RegisterCreate, A: o.call.B}
		}
	}
	return o, nil
}

// answered records the answer to o.
func (n *note) answered(o *operation) error {
	o.output = linearizability.Done(true)
	switch o.call.Op {
	case linearizability.RegisterRead:
		o.output = linearizability.Found(n.value.plain(), !n.value.isNil())
	case linearizability.RegisterWrite, linearizability.RegisterAppend:
		// Some Jepsen tests add the new version to the value, which reads then return too. That is not supported.
		if !n.value.isNil() && n.value.plain() != o.call.A {
			return fmt.Errorf("the %s of %s was answered with another value, %s", n.f, o.call.A, n.value.plain())
		}
	}
	return nil
}
