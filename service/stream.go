package service

import (
	"context"
	"fmt"
	"iter"
	"reflect"

	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Update is a value as of a log index: the answer of a query, or the events of one entry.
type Update[T any] struct {
	// Index is that of the state that has answered, or of the entry. Watch from Index+1 for the events that follow.
	Index uint64
	Value T

	tag string // identifies the answer of a query
}

// Wait blocks until the answer of a query differs from last, which an earlier Wait with the same argument has returned.
// If last is the zero Update, Wait returns the current answer at once. It fails over like [Op.Call], and adds nothing to
// the log. It may skip an answer that is soon replaced by another.
//
// A [*Rejection] is an answer too: pass the Update that comes with it to wait for a different one. With any other
// error, such as that of ctx, Wait returns last. The encoded argument may have up to 16 KiB.
func (o Op[A, R]) Wait(ctx context.Context, c *Client, argument A, last Update[R]) (Update[R], error) {
	var next Update[R]
	a, err := o.wait(ctx, c, &argument, &next.Value, last.tag)
	if a == nil {
		return last, err
	}
	next.Index = uint64(a.Index)
	next.tag = a.tag
	return next, err
}

// wait returns the first answer with another tag, or nil after an error that is no answer.
func (o operation) wait(ctx context.Context, c *Client, argument, result pointer, tag string) (*answer, error) {
	if !o.read {
		return nil, fmt.Errorf("service: %s is a command, and only a query can wait", o.name)
	}
	encoding := o.encoding()
	data, err := encoding.encode(argument, values.MarshalArgument)
	if err != nil {
		return nil, fmt.Errorf("service: the argument of %s cannot be encoded: %w", o.name, err)
	}

	a := answer{tag: tag}
	for err == nil && a.tag == tag {
		a, err = c.wait(ctx, &machine.Call{Name: o.name, Argument: data}, c.level, tag)
	}
	if err != nil {
		return nil, err
	}

	if a.rejection != nil {
		return &a, encoding.errors.decode(rejectionIn(a.rejection))
	}
	if err := encoding.decodeResult(a.Reply, result); err != nil {
		return nil, fmt.Errorf("service: the result of %s cannot be decoded: %w", o.name, err)
	}
	return &a, nil
}

// Stream is a sequence of events of type E, which commands emit and clients watch. Events are encoded as JSON.
type Stream[E any] struct{ name string }

// Events adds a stream: Events[Payment](s, "payments"). It panics if the name is invalid or taken.
func Events[E, S any](s *Service[S], name string) Stream[E] {
	if !validName.MatchString(name) || s.streams[name] != nil {
		panic(fmt.Sprintf("service: the name of the stream %q must be unique, and %s", name, nameRule))
	}
	if s.streams == nil {
		s.streams = map[string]reflect.Type{}
	}
	s.streams[name] = reflect.TypeFor[E]()
	return Stream[E]{name}
}

// Emit adds a copy of an event to the entry that a command, Fire or Upgrade has received. Watchers get it once the
// entry has been applied, unless the command returns an error.
func (s Stream[E]) Emit(e Entry, event E) {
	data, err := values.MarshalEvent(&event)
	e.entryScope.Scope().Emit(e.Index, machine.Event{Stream: s.name, Data: data, Err: err})
}

// Watch yields the events of each entry that has some, in log order, from the index from on; zero means now. If its
// replica fails, it resumes at another one, without missing or repeating an event. It adds nothing to the log.
//
// The sequence ends when the caller stops iterating, or after it yields an error: that of ctx, a *client.Error that a
// retry cannot fix, or client.ErrCompacted if no reachable replica has the events any more. In that case, read the state
// with [Op.Wait], and watch from its Index plus one. After a restore the error also matches client.ErrOtherCluster, and
// that takes a new client.
func (s Stream[E]) Watch(ctx context.Context, c *Client, from uint64) iter.Seq2[Update[[]E], error] {
	return func(yield func(Update[[]E], error) bool) {
		err := c.follow(ctx, s.name, from, func(index uint64, data []byte) bool {
			u := Update[[]E]{Index: index}
			if err := values.UnmarshalEvents(data, &u.Value); err != nil {
				yield(Update[[]E]{}, fmt.Errorf("service: the events of %s at index %d cannot be decoded: %w", s.name, index, err))
				return false
			}
			return yield(u, nil)
		})
		if err != nil {
			yield(Update[[]E]{}, err)
		}
	}
}
