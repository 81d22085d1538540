package recorded

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// line is one operation in JSON, usually on its own line. Times may be in any unit, as long as all use the same.
type line struct {
	Client int     `json:"client"`
	Call   *uint64 `json:"call"`
	Return *uint64 `json:"return"` // nil if the outcome is unknown
	Op     string  `json:"op"`
	Key    text    `json:"key"`
	// Value is the value written, appended or read. It is nil if a read found nothing.
	Value *text `json:"value"`
	// From and To are the arguments of a cas. A null From requires that the key has no value.
	From json.RawMessage `json:"from"`
	To   *text           `json:"to"`
	// OK is false if a cas found another value.
	OK      *bool `json:"ok"`
	Refused bool  `json:"refused"` // it never took effect
	// Write is the log index of the operation's entry. Read is the index of the last entry applied to the state that a
	// read saw.
	Write *uint64 `json:"write"`
	Read  *uint64 `json:"read"`
}

// text is a string, or any other JSON as it is written.
type text string

// UnmarshalJSON implements json.Unmarshaler.
func (t *text) UnmarshalJSON(b []byte) error {
	if b[0] != '"' {
		*t = text(b)
		return nil
	}
	content, err := unquote(b)
	*t = text(content)
	return err
}

var registerOps = map[string]linearizability.RegisterOp{
	"read": linearizability.RegisterRead, "get": linearizability.RegisterRead,
	"write": linearizability.RegisterWrite, "put": linearizability.RegisterWrite, "set": linearizability.RegisterWrite,
	"append": linearizability.RegisterAppend, "delete": linearizability.RegisterDelete, "cas": linearizability.RegisterCompareAndSet,
}

// readOperations reads objects that are operations.
func readOperations(s *jsonStream) (*operations, error) {
	s.decoder.DisallowUnknownFields()
	ops := &operations{}
	for {
		var l line
		number, err := s.next(&l)
		if errors.Is(err, io.EOF) {
			return ops, nil
		}
		if err != nil {
			return nil, atLine(number, explainType(err))
		}
		o, err := l.operation(number)
		if err != nil {
			return nil, atLine(number, err)
		}
		ops.add(string(l.Key), o)
	}
}

// explainType rewords an error about the type of a JSON value without Go's terms.
func explainType(err error) error {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	kind := "a whole number (times cannot be negative)"
	switch wrong.Type.Kind() {
	case reflect.Struct:
		return fmt.Errorf("not an operation: expected an object, but found a JSON %s", wrong.Value)
	case reflect.Bool:
		kind = "true or false"
	case reflect.String:
		kind = "text"
	}
	return fmt.Errorf("%s must be %s, but is a %s", wrong.Field, kind, wrong.Value)
}

// operation converts the object that begins on the line with this number.
func (l *line) operation(number int) (*operation, error) {
	o := &operation{client: l.Client, lines: [2]int{number}, output: linearizability.Done(true)}
	call := linearizability.RegisterCall{Op: registerOps[l.Op]}
	switch call.Op {
	case 0:
		return nil, fmt.Errorf("unknown op %q; there are read, write, append, delete and cas", l.Op)
	case linearizability.RegisterRead:
		o.output = linearizability.Found("", false)
		if l.Value != nil {
			o.output = linearizability.Found(string(*l.Value), true)
		}
	case linearizability.RegisterCompareAndSet:
		if l.From == nil || l.To == nil {
			return nil, errors.New("a cas needs from and to")
		}
		if string(l.From) == "null" {
			call = linearizability.RegisterCall{Op: linearizability.RegisterCreate, A: string(*l.To)}
		} else {
			var from text
			if err := from.UnmarshalJSON(l.From); err != nil {
				return nil, err
			}
			call.A = string(from)
			call.B = string(*l.To)
		}
		o.output = linearizability.Done(l.OK == nil || *l.OK)
	case linearizability.RegisterWrite, linearizability.RegisterAppend:
		if l.Value == nil {
			return nil, fmt.Errorf("a %s needs a value", l.Op)
		}
		call.A = string(*l.Value)
	}

	switch {
	case l.OK != nil && !*l.OK && l.Op != "cas":
		return nil, fmt.Errorf(`only a cas can have "ok":false; a %s that surely took no effect has "refused":true, and one that perhaps did has no return`, l.Op)
	case l.Write != nil && l.Read != nil:
		return nil, errors.New("an operation cannot have both write and read")
	case l.Write != nil:
		o.point = linearizability.PointWrite
		o.index = *l.Write
	case l.Read != nil:
		o.point = linearizability.PointRead
		o.index = *l.Read
	}

	switch {
	case l.Call == nil:
		return nil, errors.New("it has no call, the time at which the client asked")
	case l.Return == nil && l.Refused:
		return nil, errors.New("a refused operation needs the time at which it was refused, as return")
	case l.Return != nil && *l.Return < *l.Call:
		return nil, errors.New("it returns before it is called")
	}

	o.call = *l.Call
	o.setCall(&call)
	if l.Return != nil {
		o.end = *l.Return
		o.lines[1] = number
		o.outcome = linearizability.OutcomeKnown
	}
	if l.Refused {
		o.outcome = linearizability.OutcomeRefused
	}
	return o, nil
}
