package recorded

import (
	"errors"
	"fmt"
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
	key, value       any // key is nil if there is none besides the value
}

// edn reads maps such as {:process 0, :type :invoke, :f :write, :value 3}. The key is given by :key, or the value is a
// pair of key and value. The maps may be enclosed in a vector, and a map may span several lines.
func (r *reader) edn() error {
	e := edn{r.text}
	for {
		if e.skip(); e.rest == "" {
			return r.jepsen()
		}
		r.goTo(len(r.text) - len(e.rest))
		if strings.IndexByte("[]()", e.rest[0]) >= 0 {
			e.rest = e.rest[1:]
			continue
		}
		value, err := e.value(0)
		if err != nil {
			return err
		}
		t, ok := value.(table)
		if !ok {
			return errors.New("not an operation: expected a map")
		}
		r.notes = append(r.notes, note{r.number, ednText(t[":process"]), ednText(t[":type"]), ednText(t[":f"]), t[":key"], t[":value"]})
	}
}

// log reads lines that consist of a process, a type, a function and a value. In Jepsen's log these follow
// "jepsen.util". Other lines are ignored.
func (r *reader) log() error {
	for at := 0; at < len(r.text); {
		r.goTo(at)
		line, _, _ := strings.Cut(r.text[at:], "\n")
		at += len(line) + 1
		if _, rest, found := strings.Cut(line, "jepsen.util"); found {
			line = strings.TrimLeft(rest, " -:")
		}
		e, n := edn{line}, note{line: r.number}
		for _, word := range []*string{&n.process, &n.kind, &n.f} {
			e.skip()
			*word = e.word()
		}
		if !strings.HasPrefix(n.kind, ":") || !strings.HasPrefix(n.f, ":") {
			continue
		}
		var err error
		if n.value, err = e.value(0); err != nil && (n.kind == ":invoke" || n.kind == ":ok") {
			return err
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
			pair := n.value.(vector)
			n.key, n.value = pair[0], pair[1]
			if len(pair) > 2 {
				n.value = pair[1:]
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
	v, ok := n.value.(vector)
	if !ok || n.key != nil {
		return false
	}
	if n.f != ":cas" {
		return len(v) == 2
	}
	if len(v) == 2 {
		_, ok = v[1].(vector)
		return ok
	}
	return len(v) == 3
}

func (n *note) invoked() (*operation, error) {
	op := registerOps[strings.TrimPrefix(n.f, ":")]
	if op == 0 {
		return nil, fmt.Errorf("unknown function %s; there are :read, :write, :append, :delete and :cas", n.f)
	}
	o := &operation{call: linearizability.RegisterCall{Op: op}}
	if n.key != nil {
		o.key = ednText(n.key)
	}
	switch op {
	case linearizability.RegisterRead:
		if _, ok := n.value.(vector); ok {
			return nil, errors.New("this :read is a transaction; only operations on one key are supported")
		}
	case linearizability.RegisterWrite, linearizability.RegisterAppend:
		if n.value == nil {
			return nil, fmt.Errorf("a %s needs a value", n.f)
		}
		o.call.A = ednText(n.value)
	case linearizability.RegisterCompareAndSet:
		pair, ok := n.value.(vector)
		if !ok || len(pair) != 2 || pair[1] == nil {
			return nil, errors.New("a :cas needs two values")
		}
		o.call.A, o.call.B = ednText(pair[0]), ednText(pair[1])
		if pair[0] == nil {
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
		o.output = linearizability.Found(ednText(n.value), n.value != nil)
	case linearizability.RegisterWrite, linearizability.RegisterAppend:
		// Some Jepsen tests add the new version to the value, which reads then return too. That is not supported.
		if n.value != nil && ednText(n.value) != o.call.A {
			return fmt.Errorf("the %s of %s was answered with another value, %s", n.f, o.call.A, ednText(n.value))
		}
	}
	return nil
}
