// Package damage is the record of what has happened to the disks, the network and the processes of one run. Those write
// it when a fault takes effect. No step can withdraw or consume a fact. Checks read it to
// decide whether a failure has a cause.
//
// Everything in this package is safe for concurrent use.
package damage

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// Record holds the facts of a run. A fact is never removed. The zero value is empty.
type Record struct {
	mu       sync.Mutex
	facts    []*fact
	subjects int
	calms    int // the calls of Calm
}

// A fact says that something has happened to a subject during an interval.
type fact struct {
	subject Subject
	kind    Kinds
	from    time.Time
	lasts   bool
	calms   int // Record.calms when it ended
}

// A Subject is the network, a disk, or a process together with its disk. The zero value records nothing.
type Subject struct {
	record        *Record
	disk, process int
}

// Network returns the subject of the facts that concern no single disk.
func (r *Record) Network() Subject { return Subject{record: r} }

// NewDisk returns the subject for a new disk.
func (r *Record) NewDisk() Subject { return Subject{record: r, disk: r.newID()} }

// NewProcess returns the subject for a new process on the disk s.
func (s Subject) NewProcess() Subject {
	if s.record != nil {
		s.process = s.record.newID()
	}
	return s
}

func (r *Record) newID() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.subjects++
	return r.subjects
}

// Calm records that the system has recovered from every fact that has ended. Those no longer count as [Lately].
func (r *Record) Calm() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calms++
}

// Note records a fact without a duration. Repetitions before the next calm add nothing.
func (s Subject) Note(kind Kinds) {
	r := s.record
	if r == nil {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	repeats := func(f *fact) bool { return f.subject == s && f.kind == kind && !f.lasts && f.calms == r.calms }
	if !slices.ContainsFunc(r.facts, repeats) {
		r.facts = append(r.facts, &fact{subject: s, kind: kind, from: time.Now(), calms: r.calms})
	}
}

// Begin records a fact that lasts until end or [Subject.End] is called.
func (s Subject) Begin(kind Kinds) (end func()) {
	r := s.record
	if r == nil {
		return func() {}
	}

	f := &fact{subject: s, kind: kind, from: time.Now(), lasts: true}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.facts = append(r.facts, f)
	return func() { r.end(func(other *fact) bool { return other == f }) }
}

// End ends the facts of some kinds about the disk of s.
func (s Subject) End(kinds Kinds) {
	if s.record != nil {
		s.record.end(func(f *fact) bool { return f.subject.disk == s.disk && f.kind&kinds != 0 })
	}
}

func (r *Record) end(selects func(*fact) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.facts {
		if f.lasts && selects(f) {
			f.lasts = false
			f.calms = r.calms
		}
	}
}

// Where selects facts by their subject, as seen from a process.
type Where string

// The places.
const (
	InProcess Where = "in its process"
	OnDisk    Where = "on its disk"
	Anywhere  Where = "anywhere"
)

// When selects facts by their interval.
type When string

// The periods.
const (
	Now    When = "now"
	Lately When = "since the last calm"
	Ever   When = "ever"
)

// A Query selects facts.
type Query struct {
	Kinds Kinds
	Where Where
	When  When
}

func (q Query) String() string { return fmt.Sprintf("%v (%s, %s)", q.Kinds, q.Where, q.When) }

// Has reports whether one of the queries selects a fact.
func (s Subject) Has(queries ...Query) bool {
	_, found := s.Latest(queries...)
	return found
}

// Latest returns when the latest fact began that one of the queries selects.
func (s Subject) Latest(queries ...Query) (from time.Time, found bool) {
	r := s.record
	if r == nil {
		return from, false
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range slices.Backward(r.facts) {
		for _, q := range queries {
			if f.kind&q.Kinds != 0 && s.sees(f, q.Where) && r.within(f, q.When) {
				return f.from, true
			}
		}
	}
	return from, false
}

func (s Subject) sees(f *fact, where Where) bool {
	switch where {
	case InProcess:
		return f.subject == s
	case OnDisk:
		return f.subject.disk == s.disk
	}
	return true
}

func (r *Record) within(f *fact, when When) bool {
	return f.lasts || when == Ever || (when == Lately && f.calms == r.calms)
}
