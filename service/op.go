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
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// Op is a command or a query with an argument of type A and a result of type R. Use struct{} for none. An encoded
// argument or result may have up to 1 MiB.
type Op[A, R any] struct {
	name        string
	read        bool
	since       *uint32
	codec       func() Codec
	decodeError func(error) error
}

// Command adds a command, which every replica executes in log order. f must be deterministic: it may use only its
// arguments, so the date and random numbers come from the [Entry]. If it returns an error, it must have left the state
// unchanged, and the caller receives a [*Rejection]. If it panics, every replica halts.
//
// The log stores the name, so a command can never be renamed. Command panics if the name is invalid or taken.
func Command[S, A, R any](s *Service[S], name string, f func(*S, Entry, A) (R, error)) Op[A, R] {
	return add(s, name, false, f)
}

// Query adds a query, which one replica executes. f must not change the state. Query panics if the name is invalid or
// taken.
func Query[S, A, R any](s *Service[S], name string, f func(*S, A) (R, error)) Op[A, R] {
	return add(s, name, true, func(state *S, _ Entry, argument A) (R, error) { return f(state, argument) })
}

func add[S, A, R any](s *Service[S], name string, read bool, f func(*S, Entry, A) (R, error)) Op[A, R] {
	if !validName.MatchString(name) || s.ops[name] != nil {
		panic(fmt.Sprintf("service: the name %q must be unique, and %s", name, nameRule))
	}
	op := &machine.Op[S]{Read: read, Argument: reflect.TypeFor[A](), Result: reflect.TypeFor[R]()}
	op.Check = func(data []byte) error {
		if s.Codec != nil {
			return s.Codec.Unmarshal(data, new(A))
		}
		return checkJSON(data, new(A))
	}
	op.Decode = func(data []byte, strict bool) (any, error) {
		argument := new(A)
		return argument, decodeArgument(s.codec(), data, argument, strict)
	}
	op.CheckRead = machine.CheckRead[A]
	op.Exact = machine.DecodesExactly(op.Argument)
	op.Fields = schema.CountFields(op.Argument)
	op.Run = func(state *S, e machine.Entry, data []byte) (machine.Status, []byte) {
		var argument A
		if decodeArgument(s.codec(), data, &argument, e.Strict) != nil {
			return machine.BadArgument, nil
		}
		result, err := f(state, entryOf(e), argument)
		if err != nil {
			return s.encodeError(err)
		}
		if data, err = encode(s.codec(), &result, machine.MarshalResult); err != nil {
			return machine.BadResult, []byte("the result cannot be encoded: " + err.Error())
		}
		return machine.OK, data
	}
	if s.ops == nil {
		s.ops = map[string]*machine.Op[S]{}
	}
	s.ops[name] = op
	return Op[A, R]{name, read, &op.Since, s.codec, s.decodeError}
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
	data, err := encode(o.codec(), &argument, machine.MarshalArgument)
	if err != nil {
		return result, fmt.Errorf("service: the argument of %s cannot be encoded: %w", o.name, err)
	}
	if data, err = c.call(ctx, o.name, o.read, data); err != nil {
		return result, o.decodeError(err)
	}
	if err = decodeResult(o.codec(), data, &result); err == nil {
		return result, nil
	}
	if err = fmt.Errorf("service: the result of %s cannot be decoded: %w", o.name, err); !o.read {
		err = fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return result, err
}

func (s *Service[S]) codec() Codec {
	if s.Codec != nil {
		return s.Codec
	}
	return jsonCodec{}
}

// encode uses a custom codec, or else withJSON, which notices a value that JSON would change.
func encode[T any](c Codec, v *T, withJSON func(*T) ([]byte, error)) ([]byte, error) {
	if _, isJSON := c.(jsonCodec); isJSON {
		return withJSON(v)
	}
	return c.Marshal(v)
}

// decodeArgument decodes an argument that a replica has accepted. strict refuses unknown fields in JSON.
func decodeArgument[A any](c Codec, data []byte, argument *A, strict bool) error {
	if _, isJSON := c.(jsonCodec); !isJSON || !strict || len(data) == 0 {
		return c.Unmarshal(data, argument)
	}
	in := json.NewDecoder(bytes.NewReader(data))
	in.DisallowUnknownFields()
	return in.Decode(argument)
}

func decodeResult[R any](c Codec, data []byte, result *R) error {
	if _, isJSON := c.(jsonCodec); isJSON {
		return machine.UnmarshalResult(data, result)
	}
	return c.Unmarshal(data, result)
}

// jsonCodec takes an empty text for the zero value. It ignores unknown fields, which a newer build may have accepted.
type jsonCodec struct{}

func (jsonCodec) Marshal(v any) ([]byte, error) { return stablejson.Marshal(v, false) }

func (jsonCodec) Unmarshal(data []byte, v any) error {
	if len(data) == 0 {
		return nil
	}
	return json.Unmarshal(data, v)
}

// checkJSON also refuses unknown fields: ignoring one would do something else than the client has asked for. It
// keeps an argument out of the log if replicas built with different Go releases would decode it differently.
func checkJSON[A any](data []byte, argument *A) error {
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
	if err := machine.CheckArgument(data, argument); err != nil {
		return err
	}
	return stablejson.CheckText(data, reflect.TypeFor[A]())
}
