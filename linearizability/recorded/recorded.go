// Package recorded reads histories that other tools have recorded from any key-value store, and checks them for
// linearizability. It detects four formats from the start of the file: operations in JSON, Jepsen's EDN, Jepsen's log,
// and the output of linearizability.History.Write. In the first three, operations on different keys are independent, so
// each key gets its own history.
package recorded

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// Part is the history of one key. A file in the format of linearizability.History has a single Part for all keys.
type Part struct {
	Key     string
	Model   linearizability.Model
	History *linearizability.History
	// Lines holds, by OpID, the line numbers of each operation's call and return. The second is 0 if it did not return.
	Lines [][2]int
	// Placed reports whether every operation that took effect has a point. If not, an operation without a point may
	// have taken effect too.
	Placed bool
}

// Read parses a whole file. Syntax errors include the line number.
func Read(in io.Reader) ([]Part, error) {
	var all strings.Builder
	if _, err := io.Copy(&all, in); err != nil {
		return nil, err
	}
	text := strings.TrimPrefix(all.String(), "\ufeff") // Some editors write a byte order mark.
	if strings.HasPrefix(text, ownHistory) {
		return readOwn(text)
	}
	r := reader{text: text, number: 1}
	if err := formatOf(text)(&r); err != nil {
		return nil, fmt.Errorf("line %d: %w", r.number, err)
	}
	if len(r.events) == 0 {
		return nil, errors.New("it has no operations in any supported format")
	}
	return r.parts()
}

// ownHistory is the start of a file written by linearizability.History. After its first line, such a file has one line
// per operation.
const ownHistory = `{"version":`

func readOwn(text string) ([]Part, error) {
	h, err := linearizability.ReadHistory(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	p := Part{Model: linearizability.KV{}, History: h, Placed: true}
	for i := range h.Len() {
		p.Lines = append(p.Lines, [2]int{i + 2, i + 2})
	}
	return []Part{p}, nil
}

// formatOf decides by the first character inside any enclosing brackets, since a log may begin with one too.
func formatOf(text string) func(*reader) error {
	first := strings.TrimLeft(text, "[("+ednSpace)
	switch {
	case strings.HasPrefix(strings.TrimLeft(first, "{"+ednSpace), `"`):
		return (*reader).json
	case strings.IndexAny(first, "{#;^") == 0:
		return (*reader).edn
	}
	return (*reader).log
}

// event is the call or the completion of an operation.
type event struct {
	nanos  uint64
	line   int
	kind   eventKind
	opened *operation
}

type eventKind uint8

const (
	eventCall eventKind = iota
	eventReturn
	eventGivenUp
	eventRefused
)

// operation is an operation under construction.
type operation struct {
	key    string
	client int
	call   linearizability.RegisterCall
	output []byte
	point  linearizability.Point
	part   *Part // once it has been called
	id     linearizability.OpID
}

// reader gathers the events of a file.
type reader struct {
	text   string
	at     int // offset up to which lines have been counted
	number int // line number at that offset
	events []event
	notes  []note // Jepsen's events
}

// goTo advances the line count to the offset at.
func (r *reader) goTo(at int) {
	r.number += strings.Count(r.text[r.at:at], "\n")
	r.at = at
}

// parts builds a history for each key, in order of first use. Events with the same time are concurrent, so the calls
// among them come first.
func (r *reader) parts() ([]Part, error) {
	slices.SortStableFunc(r.events, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.nanos, b.nanos), cmp.Compare(min(a.kind, eventReturn), min(b.kind, eventReturn)))
	})
	var all []*Part
	byKey := map[string]*Part{}
	for i := range r.events {
		e := &r.events[i]
		o := e.opened
		if e.kind == eventCall {
			if o.part = byKey[o.key]; o.part == nil {
				o.part = &Part{Key: o.key, Model: linearizability.Register{}, History: new(linearizability.History), Placed: true}
				byKey[o.key] = o.part
				all = append(all, o.part)
			}
			o.id = o.part.History.Call(o.client, e.nanos, o.call.Input())
			o.part.Lines = append(o.part.Lines, [2]int{e.line})
			continue
		}
		h := o.part.History
		o.part.Lines[o.id][1] = e.line
		switch e.kind {
		case eventReturn:
			h.Return(o.id, e.nanos, o.output)
		case eventGivenUp:
			h.GiveUp(o.id, e.nanos)
		case eventRefused:
			h.Refuse(o.id, e.nanos)
		}
	}
	for i := range r.events {
		if o := r.events[i].opened; r.events[i].kind == eventCall {
			h := o.part.History
			switch o.point.Kind {
			case linearizability.PointWrite:
				h.Wrote(o.id, o.point.Index)
			case linearizability.PointRead:
				h.Read(o.id, o.point.Index)
			case linearizability.PointNone:
				o.part.Placed = o.part.Placed && h.Op(o.id).Outcome == linearizability.OutcomeRefused
			}
		}
	}
	parts := make([]Part, len(all))
	for i, p := range all {
		parts[i] = *p
	}
	return parts, nil
}
