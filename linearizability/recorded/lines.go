package recorded

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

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
	return json.Unmarshal(b, (*string)(t))
}

var registerOps = map[string]linearizability.RegisterOp{
	"read": linearizability.RegisterRead, "get": linearizability.RegisterRead,
	"write": linearizability.RegisterWrite, "put": linearizability.RegisterWrite, "set": linearizability.RegisterWrite,
	"append": linearizability.RegisterAppend, "delete": linearizability.RegisterDelete, "cas": linearizability.RegisterCompareAndSet,
}

// json reads operations one after another, or an array of them.
func (r *reader) json() error {
	in := json.NewDecoder(strings.NewReader(r.text))
	in.DisallowUnknownFields()
	if strings.HasPrefix(strings.TrimSpace(r.text), "[") {
		if _, err := in.Token(); err != nil {
			return err
		}
	}
	for {
		for in.More() {
			at := int(in.InputOffset())
			r.goTo(len(r.text) - len(strings.TrimLeft(r.text[at:], ", \t\r\n")))
			var l line
			err := in.Decode(&l)
			if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
				kind := "a whole number (times cannot be negative)"
				switch wrong.Type.Kind() {
				case reflect.Bool:
					kind = "true or false"
				case reflect.String:
					kind = "text"
				}
				err = fmt.Errorf("%s must be %s, but is a %s", wrong.Field, kind, wrong.Value)
			}
			if err == nil {
				err = r.add(&l)
			}
			if err != nil {
				return err
			}
		}
		if _, err := in.Token(); errors.Is(err, io.EOF) { // otherwise the array ends
			return nil
		} else if err != nil {
			r.goTo(len(r.text))
			return err
		}
	}
}

// add records the call of an operation and its completion.
func (r *reader) add(l *line) error {
	o := &operation{key: string(l.Key), client: l.Client, call: linearizability.RegisterCall{Op: registerOps[l.Op]}, output: linearizability.Done(true)}
	switch o.call.Op {
	case 0:
		return fmt.Errorf("unknown op %q; there are read, write, append, delete and cas", l.Op)
	case linearizability.RegisterRead:
		o.output = linearizability.Found("", false)
		if l.Value != nil {
			o.output = linearizability.Found(string(*l.Value), true)
		}
	case linearizability.RegisterCompareAndSet:
		if l.From == nil || l.To == nil {
			return errors.New("a cas needs from and to")
		}
		if string(l.From) == "null" {
			o.call = linearizability.RegisterCall{Op: linearizability.RegisterCreate, A: string(*l.To)}
		} else {
			var from text
			if err := json.Unmarshal(l.From, &from); err != nil {
				return err
			}
			o.call.A, o.call.B = string(from), string(*l.To)
		}
		o.output = linearizability.Done(l.OK == nil || *l.OK)
	case linearizability.RegisterWrite, linearizability.RegisterAppend:
		if l.Value == nil {
			return fmt.Errorf("a %s needs a value", l.Op)
		}
		o.call.A = string(*l.Value)
	}
	switch {
	case l.OK != nil && !*l.OK && l.Op != "cas":
		return fmt.Errorf(`only a cas can have "ok":false; a %s that surely took no effect has "refused":true, and one that perhaps did has no return`, l.Op)
	case l.Write != nil && l.Read != nil:
		return errors.New("an operation cannot have both write and read")
	case l.Write != nil:
		o.point = linearizability.Point{Kind: linearizability.PointWrite, Index: *l.Write}
	case l.Read != nil:
		o.point = linearizability.Point{Kind: linearizability.PointRead, Index: *l.Read}
	}
	switch {
	case l.Call == nil:
		return errors.New("it has no call, the time at which the client asked")
	case l.Return == nil && l.Refused:
		return errors.New("a refused operation needs the time at which it was refused, as return")
	case l.Return != nil && *l.Return < *l.Call:
		return errors.New("it returns before it is called")
	}
	r.events = append(r.events, event{*l.Call, r.number, eventCall, o})
	switch {
	case l.Return == nil:
	case l.Refused:
		r.events = append(r.events, event{*l.Return, r.number, eventRefused, o})
	default:
		r.events = append(r.events, event{*l.Return, r.number, eventReturn, o})
	}
	return nil
}
