// Package programs holds the programs and clients that package mixed simulates. It is compiled once against each build
// of the library. It may therefore use only released API, and its signatures only types of the standard library.
package programs

import (
	"encoding/json"
	"errors"
)

// The operations on a register. Each returns a value, which only Read sets, and a boolean. That is false if Read has
// found no value, or if Create has found one.
const (
	Read   = "read"
	Write  = "write"
	Append = "append"
	Delete = "delete"
	Create = "create"
)

type request struct{ Op, Key, Value string }

type response struct {
	Value string
	OK    bool
}

// registers is the state of the service and of each group.
type registers map[string]string

func (r registers) execute(q request) response {
	value, exists := r[q.Key]
	switch q.Op {
	case Read:
		return response{Value: value, OK: exists}
	case Write:
		r[q.Key] = q.Value
	case Append:
		r[q.Key] = value + q.Value
	case Delete:
		delete(r, q.Key)
	case Create:
		if exists {
			return response{}
		}
		r[q.Key] = q.Value
	}
	return response{OK: true}
}

// encode returns the JSON of a value that always has one.
func encode[T any](value T) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return text
}

// A refusal is the error of an operation that had no effect. Callers recognize it by its method, because each build has
// its own types and error values.
type refusal struct{ error }

// Refused marks the error.
func (refusal) Refused() {}

// classify marks err as a refusal, unless it is nil or matches the build's error for an unknown outcome.
func classify(err, unknown error) error {
	if err == nil || errors.Is(err, unknown) {
		return err
	}
	return refusal{err}
}
