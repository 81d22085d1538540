package service

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// untyped is a Service without its type parameter. All logic belongs here and not on Service, whose methods the
// compiler generates again for each type of state.
type untyped struct {
	Name    string
	New     func() machine.State
	Open    func(dir string) (machine.State, error)
	Rebuild func(machine.State)
	Version uint32
	Codec   Codec
	Errors  errorCodes
	Setup   func(*Replica) error
	Flags   *flag.FlagSet

	state   reflect.Type
	ops     map[string]*machine.Op
	streams map[string]reflect.Type
}

// zero returns a state with the zero value.
func (s *untyped) zero() machine.State { return reflect.New(s.state).Interface() }

func hooksOf(state machine.State) (h machine.Hooks) {
	if s, ok := state.(Snapshotter); ok {
		h.Snapshot, h.Restore = s.Snapshot, s.Restore
	}
	if s, ok := state.(interface{ Digest() uint64 }); ok {
		h.Digest = s.Digest
	}
	if s, ok := state.(interface{ Scrub([]byte) ([]byte, error) }); ok {
		h.Scrub = s.Scrub
	}
	if s, ok := state.(Durable); ok {
		h.Commit, h.Committed = s.Commit, s.Committed
	}
	if s, ok := state.(Timer); ok {
		h.Due, h.Fire = s.Due, func(e machine.Entry) { s.Fire(entryOf(e)) }
	}
	if s, ok := state.(Upgrader); ok {
		h.Upgrade = func(e machine.Entry) { s.Upgrade(entryOf(e)) }
	}
	if s, ok := state.(interface{ Err() error }); ok {
		h.Err = s.Err
	}
	if s, ok := state.(io.Closer); ok {
		h.Close = s.Close
	}
	return h
}

func (s *untyped) machine(dir string, tick time.Duration, logger *slog.Logger) (replica.StateMachine, error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	fresh := s.New
	if fresh == nil {
		fresh = s.zero
	}
	var state machine.State
	var err error
	if s.Open == nil {
		state = fresh()
	} else if state, err = s.Open(dir); err != nil {
		return nil, err
	}
	if reflect.ValueOf(state).IsNil() {
		return nil, errors.New("service: New or Open has returned a nil state")
	}
	d := s.definition()
	m, err := machine.New(d, state, fresh, tick)
	if err != nil {
		return nil, err
	}
	if logger != nil {
		m.Logger = logger
		for _, warning := range d.Warnings() {
			logger.Warn("the service has a field that JSON or snapshots may not keep", "field", warning)
		}
	}
	return m, nil
}

func (s *untyped) definition() *machine.Definition {
	return &machine.Definition{State: s.state, Ops: s.ops, Streams: s.streams,
		Version: cmp.Or(s.Version, 1), Marshal: encoding{own: s.Codec}.marshal, Hooks: hooksOf, Rebuild: s.Rebuild,
		JSON: s.Codec == nil, Serve: s.serve, Call: callOnce}
}

var validName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,63}$`)

const nameRule = "must be a letter and up to 63 letters, digits, '-' and '_'"

// check returns all mistakes in the definition.
func (s *untyped) check() error {
	var errs []error
	add := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf("service: "+format, args...))
		}
	}
	state := s.zero()
	_, snapshots := state.(Snapshotter)
	_, durable := state.(Durable)
	_, timer := state.(Timer)
	_, hasSnapshot := state.(interface{ Snapshot() io.WriterTo })
	_, hasRestore := state.(interface{ Restore(io.Reader) error })
	_, hasDue := state.(interface{ Due() (time.Duration, bool) })
	_, hasFire := state.(interface{ Fire(Entry) })
	add(!validName.MatchString(s.Name), "the Name %q %s", s.Name, nameRule)
	add(s.New != nil && s.Open != nil, "set New or Open, but not both")
	add(s.Open != nil && !durable, "Open needs a Durable state, and %T is not one", state)
	add(s.Open == nil && durable, "%T is Durable, so set Open", state)
	add((hasSnapshot || hasRestore) && !snapshots, "%T needs all of Snapshot, Restore and Digest; see Snapshotter", state)
	add((hasDue || hasFire) && !timer, "%T needs both Due and Fire; see Timer", state)
	if !hasSnapshot && !hasRestore && s.Open == nil {
		err := machine.CheckState(s.state)
		add(err != nil, "%w (or implement Snapshotter)", err)
	}
	for _, name := range slices.Sorted(maps.Keys(s.ops)) {
		op := s.ops[name]
		add(op.Since > cmp.Or(s.Version, 1), "%s exists since version %d, so raise Version", name, op.Since)
		if s.Codec == nil {
			err := errors.Join(values.CheckJSON(op.Argument, false), values.CheckJSON(op.Result, false))
			add(err != nil, "%s: %w", name, err)
			add(op.Argument.Kind() == reflect.Pointer, "%s: take the argument by value, or a client can make it nil", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.streams)) {
		err := cmp.Or(values.CheckJSON(s.streams[name], false), values.CheckEmbedding(s.streams[name], false))
		add(err != nil, "the stream %s: %w", name, err)
	}
	return errors.Join(append(errs, s.Errors.check()...)...)
}
