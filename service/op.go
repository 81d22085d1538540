package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"time"

	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Op is a command or a query with an argument of type A and a result of type R. Use struct{} for none. An encoded
// argument or result may have up to 1 MiB.
type Op[A, R any] struct{ operation }

// operation is an Op without its type parameters. It takes arguments and results through pointers.
type operation struct {
	name     string
	read     bool
	since    *uint32
	encoding func() encoding // Codec and Errors may be set after the operation has been added
}

// pointer points to an argument or a result.
type pointer = values.Pointer

// Command adds a command, which every replica executes in log order. f must be deterministic: it may use only its
// arguments, so the date and random numbers come from the [Entry]. If it returns an error, it must have left the state
// unchanged, and the caller receives a [*Rejection]. If it panics, every replica halts.
//
// The log stores the name, so a command can never be renamed. Command panics if the name is invalid or taken.
func Command[S, A, R any](s *Service[S], name string, f func(*S, Entry, A) (R, error)) Op[A, R] {
	return add[S, A, R](s, name, false, func(state machine.State, e Entry, argument pointer) (pointer, error) {
		result, err := f(state.(*S), e, *argument.(*A))
		return &result, err
	})
}

// Query adds a query, which one replica executes. f must not change the state. Query panics if the name is invalid or
// taken.
func Query[S, A, R any](s *Service[S], name string, f func(*S, A) (R, error)) Op[A, R] {
	return add[S, A, R](s, name, true, func(state machine.State, _ Entry, argument pointer) (pointer, error) {
		result, err := f(state.(*S), *argument.(*A))
		return &result, err
	})
}

// body is the function of a command or a query.
type body func(state machine.State, e Entry, argument pointer) (result pointer, err error)

func add[S, A, R any](s *Service[S], name string, read bool, f body) Op[A, R] {
	op := &machine.Op{Read: read, Argument: reflect.TypeFor[A](), Result: reflect.TypeFor[R]()}
	o := operation{name, read, &op.Since, s.encoding}
	s.ops = o.addTo(s.ops, op, func() pointer { return new(A) }, f)
	return Op[A, R]{o}
}

// addTo completes op, and returns ops with it.
func (o operation) addTo(ops map[string]*machine.Op, op *machine.Op, zero func() pointer, f body) map[string]*machine.Op {
	if !validName.MatchString(o.name) || ops[o.name] != nil {
		panic(fmt.Sprintf("service: the name %q must be unique, and %s", o.name, nameRule))
	}

	op.Check = func(data []byte) error {
		if own := o.encoding().own; own != nil {
			return own.Unmarshal(data, zero())
		}
		return checkJSON(data, zero())
	}
	op.Decode = func(data []byte) (pointer, error) {
		argument := zero()
		return argument, o.encoding().decodeArgument(data, argument)
	}
	op.Run = func(state machine.State, e machine.Entry, data []byte) (machine.Status, []byte) {
		encoding := o.encoding()
		argument := zero()
		if encoding.decodeArgument(data, argument) != nil {
			return machine.BadArgument, nil
		}
		if e.Decoded != nil {
			e.Decoded(argument)
		}
		result, err := f(state, entryOf(e), argument)
		if err != nil {
			return encoding.errors.encode(err)
		}
		if e.Returned != nil {
			e.Returned(result)
		}
		if data, err = encoding.encode(result, values.MarshalResult); err != nil {
			return machine.BadResult, []byte("the result cannot be encoded: " + err.Error())
		}
		return machine.OK, data
	}

	if ops == nil {
		ops = map[string]*machine.Op{}
	}
	ops[o.name] = op
	return ops
}

// Since declares the version that has introduced the operation, and returns o. Until that version is in effect, replicas
// refuse the operation, as older builds do. Call it where the operation is added, and never for a
// command that an earlier version already has.
func (o Op[A, R]) Since(version uint32) Op[A, R] {
	*o.since = version
	return o
}

// Name returns the name of the operation.
func (o Op[A, R]) Name() string { return o.name }

// Call executes the operation. It retries at all replicas until it has an answer or ctx is done, so give ctx a deadline.
// A command takes effect at most once, however often it is retried.
//
// If the error matches [ErrUnknown], the command may or may not take effect. Any other error means that it had no effect
// and never will: it is a [*Rejection] if the operation has returned an error, and a *client.Error if a replica has
// refused the request.
func (o Op[A, R]) Call(ctx context.Context, c *Client, argument A) (result R, err error) {
	err = o.call(ctx, c, &argument, &result)
	return result, err
}

func (o operation) call(ctx context.Context, c *Client, argument, result pointer) error {
	encoding := o.encoding()
	data, err := encoding.encode(argument, values.MarshalArgument)
	if err != nil {
		return fmt.Errorf("service: the argument of %s cannot be encoded: %w", o.name, err)
	}
	if data, err = c.call(ctx, o.name, o.read, data); err != nil {
		return encoding.errors.decode(err)
	}

	err = encoding.decodeResult(data, result)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("service: the result of %s cannot be decoded: %w", o.name, err)
	if !o.read { // the command has taken effect
		err = fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return err
}

// encoding says how a service sends arguments, results and errors.
type encoding struct {
	own    Codec // or nil for JSON
	errors errorCodes
}

// marshal encodes a value without any check.
func (e encoding) marshal(v pointer) ([]byte, error) {
	return e.encode(v, func(v pointer) ([]byte, error) { return values.Marshal(v, false) })
}

// encode uses a custom codec, or else withJSON, which notices a value that JSON would change.
func (e encoding) encode(v pointer, withJSON func(pointer) ([]byte, error)) ([]byte, error) {
	if e.own == nil {
		return withJSON(v)
	}
	return e.own.Marshal(v)
}

// decodeArgument decodes an argument that a replica has accepted. Another build may have accepted empty fields that
// this one lacks.
func (e encoding) decodeArgument(data []byte, argument pointer) error {
	switch {
	case e.own != nil:
		return e.own.Unmarshal(data, argument)
	case len(data) == 0: // it stands for the zero value
		return nil
	}
	return json.Unmarshal(data, argument)
}

func (e encoding) decodeResult(data []byte, result pointer) error {
	if e.own == nil {
		return values.UnmarshalResult(data, result)
	}
	return e.own.Unmarshal(data, result)
}

// checkJSON refuses unknown fields: ignoring one would do something else than the client has asked for. It
// keeps an argument out of the log if replicas built with different Go releases would decode it differently.
func checkJSON(data []byte, argument pointer) error {
	if len(data) == 0 {
		return nil
	}
	in := json.NewDecoder(bytes.NewReader(data))
	in.DisallowUnknownFields()
	if err := in.Decode(argument); err != nil {
		if bad, ok := errors.AsType[*time.ParseError](err); ok && bad.Message == "" { // it would quote Go's layout
			return fmt.Errorf("%.64q is not a time; write it as in RFC 3339 and without escapes, such as 2030-01-31T12:00:00Z", bad.Value)
		}
		return err
	}
	if _, err := in.Token(); err != io.EOF {
		return errors.New("there is more than one JSON value")
	}
	if err := values.CheckArgument(data, argument); err != nil {
		return err
	}
	return values.CheckText(data, reflect.TypeOf(argument).Elem())
}
