package service

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// Service defines a replicated service whose state is an S. Only Name is required. Add commands and queries with
// [Command] and [Query] before you run it.
//
// By default, snapshots keep all of S exactly, except for fields tagged `json:"-"`. The service refuses to start if S has
// an interface, a function or a channel. *S may implement [Snapshotter], [Durable], [Timer] and [Upgrader], and have these methods:
//
//	Digest() uint64  // replaces the default hash of the state, which visits all of it
//	Err() error      // reports that the state is unusable, which halts the replica before it replies
//	Close() error    // is called when the replica has stopped
//
// A state with its own Digest may also have the method Scrub of [replica.Scrubber].
//
// The methods of a state, its commands and its queries are never called concurrently.
type Service[S any] struct {
	// Name is the name of the program and of its default cluster, and the prefix of its environment variables.
	Name string
	// New returns the initial state, which must be the same on every call. The default is the zero S.
	New func() *S
	// Open replaces New for a [Durable] state. dir is a directory for its files, which persists across restarts.
	Open func(dir string) (*S, error)
	// Rebuild computes the data that is derived from the rest of the state, such as an index in a field tagged
	// `json:"-"`. It is called after New or Open, and after each restore from a snapshot, before the state is used. It
	// must replace all of that data, and change nothing that is replicated.
	Rebuild func(*S)
	// Version is the highest version that this build supports; the default is 1. Raise it with every change to what
	// commands do. A new version takes effect once all members support it; see [Entry] and [Op.Since].
	Version uint32
	// Codec encodes arguments and results. The default is JSON.
	Codec Codec
	// Errors gives stable codes to errors of commands and queries, which clients then find with errors.As and errors.Is;
	// see [Rejection]. A zero struct, such as &FundsError{}, stands for all errors of its type, whose fields are sent as
	// JSON. Any other value, such as one from errors.New, stands for itself.
	Errors map[string]error
	// Setup adds middleware, routes, Redis commands and metrics to a replica, before it accepts clients.
	Setup func(*Replica) error
	// Flags become flags of the commands start, dev and inspect. They are set before New, Open and Setup are called.
	Flags *flag.FlagSet

	ops     map[string]*machine.Op[S]
	streams map[string]reflect.Type
}

// Entry is the log entry that holds a command. It is the same on every replica.
type Entry struct {
	// Index is unique and increases, also across a restore, so it can serve as an ID or a fencing token.
	Index uint64
	// Time is the log time: roughly how long the cluster has been running. It never decreases. Use it for timeouts.
	Time time.Duration
	// Version is the version in effect.
	Version uint32
	// Date is the date and time in UTC at the replica that has proposed the entry, or that of the previous entry if that
	// is later by up to an hour. It is zero until all members have been up together with a library that has dates.
	Date time.Time `json:",omitzero"`

	entryScope machine.ScopeRef `json:"-"`
}

// Rand returns the entry's random numbers, which are the same on every replica. Use it only until the command returns.
// Unless Date is zero, they are seeded for each entry from a secure source, and the log stores the seed.
func (e Entry) Rand() *rand.Rand { return e.entryScope.Scope().Rand(e.Index) }

// String returns the index, the log time and the version, as in "{7 1.5s 1}". A command may store the text, so it stays
// the same when Entry gains a field.
func (e Entry) String() string { return fmt.Sprintf("{%d %v %d}", e.Index, e.Time, e.Version) }

// GoString is like [Entry.String], for the verb %#v.
func (e Entry) GoString() string {
	return fmt.Sprintf("service.Entry{Index:%#x, Time:%d, Version:%#x}", e.Index, e.Time, e.Version)
}

func entryOf(e machine.Entry) Entry { return Entry{e.Index, e.Time, e.Version, e.Date, e.Scope.Ref()} }

// Codec encodes arguments and results. Both methods receive pointers, and must be deterministic.
type Codec interface {
	Marshal(v any) ([]byte, error)
	Unmarshal(data []byte, v any) error
}

// Snapshotter is a state that writes its own snapshots. [replica.StateMachine] describes the methods.
type Snapshotter interface {
	Snapshot() io.WriterTo
	Restore(io.Reader) error
	Digest() uint64
}

// Durable is a state on its own disk, such as a database, from which a replica resumes after a restart. Commands make
// their changes in a transaction that stays open until Commit, and queries and Digest must see those changes. Restore
// must empty the state if its reader is empty. After a crash, the state must be that of the last Commit, or empty if a
// Restore had begun since.
type Durable interface {
	Snapshotter
	// Commit makes all changes since the last Commit durable, atomically with record, which holds the position in the
	// log and the sessions. It is called after every few MiB of commands, after Restore, and before Snapshot.
	Commit(record []byte) error
	// Committed returns the record of the last Commit, or nil if the state is empty. It is called at startup.
	Committed() (record []byte, err error)
}

// Timer is a state that changes as log time passes, even if no client sends a command.
type Timer interface {
	// Due returns the [Entry].Time of the next change, if there is one. It is called before every command.
	Due() (at time.Duration, ok bool)
	// Fire makes all changes that are due at the entry's time. It runs before the entry's own command, if it has one.
	Fire(Entry)
}

// Upgrader is a state that migrates itself when the version rises.
type Upgrader interface {
	// Upgrade is called once for each version from 2 on, in order, with that version in the entry. A new cluster also
	// starts at version 1.
	Upgrade(Entry)
}

func hooksOf[S any](state *S) (h machine.Hooks) {
	if s, ok := any(state).(Snapshotter); ok {
		h.Snapshot, h.Restore = s.Snapshot, s.Restore
	}
	if s, ok := any(state).(interface{ Digest() uint64 }); ok {
		h.Digest = s.Digest
	}
	if s, ok := any(state).(interface{ Scrub([]byte) ([]byte, error) }); ok {
		h.Scrub = s.Scrub
	}
	if s, ok := any(state).(Durable); ok {
		h.Commit, h.Committed = s.Commit, s.Committed
	}
	if s, ok := any(state).(Timer); ok {
		h.Due, h.Fire = s.Due, func(e machine.Entry) { s.Fire(entryOf(e)) }
	}
	if s, ok := any(state).(Upgrader); ok {
		h.Upgrade = func(e machine.Entry) { s.Upgrade(entryOf(e)) }
	}
	if s, ok := any(state).(interface{ Err() error }); ok {
		h.Err = s.Err
	}
	if s, ok := any(state).(io.Closer); ok {
		h.Close = s.Close
	}
	return h
}

// defaultTick is that of package server, and of the flag --tick.
const defaultTick = 10 * time.Millisecond

// Machine returns a new state machine of the service, for a host with ticks of 10 ms, such as package simtest. dir is
// passed to Open. The machine is an io.Closer. Programs call [Service.Main] instead.
func (s *Service[S]) Machine(dir string) (replica.StateMachine, error) {
	return s.machine(dir, defaultTick, nil)
}

func (s *Service[S]) machine(dir string, tick time.Duration, logger *slog.Logger) (replica.StateMachine, error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	fresh := s.New
	if fresh == nil {
		fresh = func() *S { return new(S) }
	}
	var state *S
	var err error
	if s.Open == nil {
		state = fresh()
	} else if state, err = s.Open(dir); err != nil {
		return nil, err
	}
	if state == nil {
		return nil, errors.New("service: New or Open has returned a nil state")
	}
	d := s.definition()
	m, err := machine.New(d, state, fresh, tick)
	if err != nil {
		return nil, err
	}
	if err := d.CheckEmbedding(); err != nil && logger != nil {
		logger.Warn("an argument or a result has fields that JSON loses", "error", err)
	}
	if logger != nil {
		m.Logger = logger
		for _, warning := range d.Warnings() {
			logger.Warn("the state has a field that snapshots may not keep", "field", warning)
		}
	}
	return m, nil
}

func (s *Service[S]) definition() *machine.Definition[S] {
	return &machine.Definition[S]{Ops: s.ops, Streams: s.streams, Errors: s.errorTypes(),
		Version: cmp.Or(s.Version, 1), Marshal: s.codec().Marshal, Hooks: hooksOf[S], Rebuild: s.Rebuild,
		JSON: s.Codec == nil, Serve: s.serve, Call: callOnce}
}

var validName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,63}$`)

const nameRule = "must be a letter and up to 63 letters, digits, '-' and '_'"

// check returns all mistakes in the definition.
func (s *Service[S]) check() error {
	var errs []error
	add := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf("service: "+format, args...))
		}
	}
	var state *S
	_, snapshots := any(state).(Snapshotter)
	_, durable := any(state).(Durable)
	_, timer := any(state).(Timer)
	_, hasSnapshot := any(state).(interface{ Snapshot() io.WriterTo })
	_, hasRestore := any(state).(interface{ Restore(io.Reader) error })
	_, hasDue := any(state).(interface{ Due() (time.Duration, bool) })
	_, hasFire := any(state).(interface{ Fire(Entry) })
	add(!validName.MatchString(s.Name), "the Name %q %s", s.Name, nameRule)
	add(s.New != nil && s.Open != nil, "set New or Open, but not both")
	add(s.Open != nil && !durable, "Open needs a Durable state, and %T is not one", state)
	add(s.Open == nil && durable, "%T is Durable, so set Open", state)
	add((hasSnapshot || hasRestore) && !snapshots, "%T needs all of Snapshot, Restore and Digest; see Snapshotter", state)
	add((hasDue || hasFire) && !timer, "%T needs both Due and Fire; see Timer", state)
	if !hasSnapshot && !hasRestore && s.Open == nil {
		err := machine.CheckState[S]()
		add(err != nil, "%w (or implement Snapshotter)", err)
	}
	for _, name := range slices.Sorted(maps.Keys(s.ops)) {
		op := s.ops[name]
		add(op.Since > cmp.Or(s.Version, 1), "%s exists since version %d, so raise Version", name, op.Since)
		if s.Codec == nil {
			err := errors.Join(machine.CheckJSON(op.Argument, false), machine.CheckJSON(op.Result, false))
			add(err != nil, "%s: %w", name, err)
			add(op.Argument.Kind() == reflect.Pointer, "%s: take the argument by value, or a client can make it nil", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.streams)) {
		err := cmp.Or(machine.CheckJSON(s.streams[name], false), machine.CheckEmbedding(s.streams[name]))
		add(err != nil, "the stream %s: %w", name, err)
	}
	return errors.Join(append(errs, s.checkErrors()...)...)
}
