package servicetest

import (
	"reflect"
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Samples only suggest that a marshaller loses a field, because they may be no valid values: a union drops all fields if its
// kind is unknown. The arguments of a user's generator are valid, and so are the results of operations. This file follows
// the suspected fields in those.

// A suspect is a field that a marshaller seems to lose.
type suspect struct {
	owner reflect.Type
	path  string
	index []int
	// mask is what has arrived in place of the samples. It may be invalid.
	mask reflect.Value
	// embedded is set if the field is beside an embedded type with a marshaller.
	embedded bool

	sent, arrived atomic.Bool
}

// isLost reports whether calls have had data in the field, and none of it has arrived.
func (s *suspect) isLost() bool { return s.sent.Load() && !s.arrived.Load() }

// followArgument notes what arrives of an argument from a user's generator.
func (c *calls[S]) followArgument(argument values.Pointer) {
	for _, s := range c.suspects {
		s.follow(argument, values.MarshalArgument)
	}
}

// followResult notes what an embedded marshaller leaves of a result. A type's own marshaller may omit what it likes there.
func (c *calls[S]) followResult(result values.Pointer) {
	for _, s := range c.suspects {
		if s.embedded {
			s.follow(result, values.MarshalResult)
		}
	}
}

// follow sends a value as the Go client or a replica does, if it has data in the field.
func (s *suspect) follow(sent values.Pointer, marshal func(values.Pointer) ([]byte, error)) {
	if s.arrived.Load() || !s.hasData(sent) {
		return
	}
	data, _ := marshal(sent) // it also returns the JSON of an argument that it refuses for a loss
	if data == nil {
		return
	}

	s.sent.Store(true)
	text, _ := values.CutResult(data)
	received := reflect.New(reflect.TypeOf(sent).Elem())
	if decodeInto(received.Elem(), string(text)) && s.hasData(received.Interface()) {
		s.arrived.Store(true)
	}
}

// hasData reports whether the field has data anywhere in *root.
func (s *suspect) hasData(root values.Pointer) bool {
	const valuesMax = 10_000 // a marshaller can hide a cycle
	pending := []reflect.Value{reflect.ValueOf(root)}
	for i := 0; i < len(pending) && i < valuesMax; i++ {
		switch v, k := pending[i], pending[i].Kind(); {
		case k == reflect.Invalid:
		case k == reflect.Pointer || k == reflect.Interface:
			pending = append(pending, v.Elem())
		case v.Type() == s.owner && s.isData(fieldOf(v, s.index)):
			return true
		case s.embedded && values.HasOwnMarshaller(v.Type()): // it may write its parts without their marshallers
		case k == reflect.Slice || k == reflect.Array || k == reflect.Map:
			for _, element := range v.Seq2() {
				pending = append(pending, element)
			}
		default:
			for _, m := range values.Members(v.Type()) {
				pending = append(pending, fieldOf(v, m.Index))
			}
		}
	}
	return false
}

// isData reports whether a value of the field is neither empty nor the mask.
func (s *suspect) isData(v reflect.Value) bool {
	if !v.IsValid() || v.IsZero() || ((v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0) {
		return false
	}
	return !s.mask.IsValid() || !reflect.DeepEqual(v.Interface(), s.mask.Interface())
}

// fieldOf returns a field of a struct. The result is invalid behind an embedded nil pointer.
func fieldOf(v reflect.Value, index []int) reflect.Value {
	part, err := values.Open(v).FieldByIndexErr(index)
	if err != nil {
		return reflect.Value{}
	}
	return values.Open(part)
}
