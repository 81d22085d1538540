package machine

import (
	"encoding/json"
	"reflect"
	"time"

	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// A client may send members that an UnmarshalJSON skips, so skipped data in the log proves nothing by itself. The
// replica that proposes a call therefore says whether its own build has read everything; see Call.ReadBy. A build that
// then skips something would lose part of the command, and halts. The exception is a proposer with a later build, whose
// new fields no command may use yet.

// Build orders the builds of a service, as far as one command is concerned. A later one has a higher version, or else more
// fields in the argument.
type Build struct{ Version, Fields uint32 }

// CheckRead returns an error if decoding a JSON argument into a t skips, rounds or cuts some of its data.
func CheckRead(argument []byte, t reflect.Type) error {
	return stablejson.CheckKept(argument, readerOf(t), stablejson.InValue, stablejson.Filler{})
}

// readerOf returns the stablejson.Reader of a type.
func readerOf(t reflect.Type) stablejson.Reader {
	return func(text []byte) (outcome stablejson.Outcome, err error) {
		defer survive(&err)
		value := reflect.New(t).Interface()
		if err := json.Unmarshal(text, value); err != nil {
			return outcome, err
		}
		return stablejson.Outcome{Value: value, Text: marshalOrNil(value)}, nil
	}
}

// marshalOrNil returns the JSON of v, if it has any.
func marshalOrNil(v any) []byte {
	defer survive(new(error))
	text, _ := stablejson.Marshal(v, false)
	return text
}

// DecodesExactly reports whether a strict decoder keeps all data of any JSON that it accepts for type t, unless that
// repeats a member.
func DecodesExactly(t reflect.Type) bool { return decodesExactly(t, map[reflect.Type]bool{}) }

func decodesExactly(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || t == reflect.TypeFor[time.Time]() || t == reflect.TypeFor[json.RawMessage]() {
		return true
	}
	if stablejson.DecodesItself(t) {
		return false
	}
	seen[t] = true

	switch t.Kind() {
	case reflect.Float32, reflect.Float64, reflect.Array, reflect.Interface:
		return false
	case reflect.Pointer, reflect.Slice:
		return decodesExactly(t.Elem(), seen)
	case reflect.Map:
		return decodesExactly(t.Key(), seen) && decodesExactly(t.Elem(), seen)
	case reflect.Struct:
		for _, m := range stablejson.Members(t) {
			if !decodesExactly(m.Type, seen) {
				return false
			}
		}
	}
	return true
}

// ReadBy returns Call.ReadBy for a command whose argument Check has accepted. It checks even a type that decodes exactly,
// because a later build may have one that does not, and would halt at a member that the client has repeated.
func (d *Definition) ReadBy(c *Call) Build {
	op := d.Ops[c.Name]
	if !d.JSON || op.CheckRead(c.Argument) != nil {
		return Build{}
	}
	return Build{d.Version, op.Fields}
}

// mustReadAll reports whether this build may skip nothing of what the proposer of c has read. strict is for a build that
// has not run beside the proposer. It may have lost the fields in which that seems later, or be a rollback.
func (d *Definition) mustReadAll(op *Op, c *Call, strict bool) bool {
	switch {
	case !d.JSON || c.ReadBy == Build{}:
		return false
	case c.ReadBy.Version == d.Version:
		return strict || c.ReadBy.Fields <= op.Fields
	}
	return c.ReadBy.Version < d.Version
}

// execute runs an operation, or returns BadArgument if this build would lose part of a command.
func (m *Machine) execute(op *Op, c *Call, e Entry) (Status, []byte) {
	catchingUp := m.CatchingUp.Load()
	unvouched := catchingUp && m.Definition.JSON && c.ReadBy == Build{}
	if op.Read || !unvouched && !m.Definition.mustReadAll(op, c, catchingUp) {
		return op.Run(m.State, e, c.Argument)
	}

	// Without the proposer's word, only a field that its strict decoder has accepted is known to have been read.
	if op.Exact || unvouched {
		strict := e
		strict.Strict = true
		if status, result := op.Run(m.State, strict, c.Argument); status != BadArgument {
			return status, result
		}
	}

	if err := op.CheckRead(c.Argument); err != nil {
		if m.unexecuted == nil {
			m.unexecuted = cannotRead(c, e.Index, err)
		}
		return BadArgument, nil
	}
	return op.Run(m.State, e, c.Argument)
}

func cannotRead(c *Call, index uint64, err error) error {
	return cannotExecute(c, index, "in its argument, "+err.Error()+"; keep every field with its stored name and its type")
}
