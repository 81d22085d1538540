package hunt

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// ViewOptions says how to show a run.
type ViewOptions struct {
	JSON   bool // JSON lines instead of text
	Events bool // Event will be called
	Style  Style
}

// Viewer prints a run as it executes: first the scenario, then each event. As text, an event is one line, with one
// column per replica.
type Viewer struct {
	options  ViewOptions
	w        *bufio.Writer
	replicas []seen
	err      error
}

// seen is a replica's state according to the events so far.
type seen struct {
	role          byte // a role glyph
	down, paused  bool
	term          uint64
	last, applied uint64
}

// Glyphs of roles, and of events.
const (
	glyphFollower     = 'f'
	glyphPreCandidate = 'p'
	glyphCandidate    = 'c'
	glyphLeader       = 'L'
	glyphDown         = 'x'
	glyphPaused       = 'z'
)

var roleGlyphs = [...]byte{
	core.RoleFollower: glyphFollower, core.RolePreCandidate: glyphPreCandidate,
	core.RoleCandidate: glyphCandidate, core.RoleLeader: glyphLeader,
}

var eventGlyphs = map[sim.TraceKind]byte{
	sim.TraceDeliver: '<', sim.TraceDamaged: '%', sim.TraceUnheard: '-',
	sim.TraceSubmit: 'w', sim.TraceDurable: 's', sim.TraceTask: 'a',
	sim.TraceRole: '!', sim.TraceStart: '^', sim.TraceDown: 'v', sim.TracePause: 'z',
	sim.TraceFault: '#', sim.TraceFaultEnd: '~',
	sim.TraceRequest: '?', sim.TraceAnswer: '=', sim.TraceAttempt: '+',
	sim.TraceSend: '>', sim.TraceHeld: '|', sim.TraceRelease: '}', sim.TraceLost: '/',
	sim.TraceMembers: 'm', sim.TraceAsk: 'o', sim.TraceAnswered: 'o', sim.TraceTold: 'i', sim.TraceSettings: 'o',
	sim.TraceFailure: '*',
}

const legend = `  one column per replica: what happens to it, then its role
    roles   f follower  p pre-candidate  c candidate  L leader  x down  z paused
    events  > message leaves  / lost  | held by a clog  } released by the clog
            < message arrives  % damaged, dropped  - dropped, replica is down
            + client sends a request  ? it arrives  = answer leaves
            w write submitted  s writes synced  a state machine task
            ! role, term or leader changed  ^ start  v crash or power loss  z pause
            m members changed  o operator's request or answer  i operator notice
            # fault begins  ~ fault ends  * violation
    then the term, the last index and the applied index of that replica.
  6@1 is the log entry with index 6 and term 1.
  Ticks are left out; --json has them.
`

// NewViewer returns a viewer that writes to w. Output is buffered; End flushes it.
func NewViewer(w io.Writer, o ViewOptions) *Viewer {
	return &Viewer{options: o, w: bufio.NewWriter(w)}
}

// ScenarioLine is the first line of one run with --json.
type ScenarioLine struct {
	Type     string        `json:"type"`     // "scenario"
	Scenario *sim.Scenario `json:"scenario"` // the run's scenario
}

// Begin shows the scenario.
func (v *Viewer) Begin(s *sim.Scenario) {
	v.replicas = make([]seen, s.Replicas+s.Spares)
	for i := range v.replicas {
		v.replicas[i] = seen{role: glyphFollower, down: true}
	}
	if v.options.JSON {
		v.keep(WriteLine(v.w, ScenarioLine{"scenario", s}))
		return
	}
	fmt.Fprintln(v.w, strings.TrimRight(s.String(), "\n"))
	if v.options.Events {
		fmt.Fprintf(v.w, "\n%s\n%8s %12s ", legend, "step", "seconds")
		for i := range v.replicas {
			fmt.Fprintf(v.w, " r%-2d", i+1)
		}
		fmt.Fprintf(v.w, " %5s %7s %7s  %s\n", "term", "last", "applied", "event")
	}
}

// Event shows one event.
func (v *Viewer) Event(e *sim.TraceEvent) {
	if v.options.JSON {
		v.keep(WriteLine(v.w, e))
		return
	}
	v.see(e)
	if e.Kind == sim.TraceTick {
		return
	}
	fmt.Fprintf(v.w, "%8d %5d.%06d ", e.Step, e.At/1e9, e.At%1e9/1e3)
	for i := range v.replicas {
		r := &v.replicas[i]
		if i == e.Replica {
			fmt.Fprintf(v.w, " %c%s ", v.eventGlyph(e), v.paintRole(r))
		} else {
			fmt.Fprintf(v.w, "  %s ", v.options.Style.faint(string(r.glyph())))
		}
	}
	if e.Replica >= 0 && e.Replica < len(v.replicas) {
		r := &v.replicas[e.Replica]
		fmt.Fprintf(v.w, " %5d %7d %7d  ", r.term, r.last, r.applied)
	} else {
		fmt.Fprintf(v.w, " %5s %7s %7s  ", "", "", "")
	}
	fmt.Fprintln(v.w, v.paintText(e))
}

// see updates what is known about a replica.
func (v *Viewer) see(e *sim.TraceEvent) {
	if e.Replica < 0 || e.Replica >= len(v.replicas) {
		return
	}
	r := &v.replicas[e.Replica]
	switch e.Kind {
	case sim.TraceStart:
		*r = seen{role: glyphFollower, last: e.Field("last"), term: e.Field("term"), applied: e.Field("snapshot")}
	case sim.TraceDown:
		r.down = true
	case sim.TracePause:
		r.paused = e.Field("paused") != 0
	case sim.TraceRole:
		r.role, r.term = roleGlyphs[core.Role(e.Field("role"))], e.Field("term")
	case sim.TraceSubmit:
		if e.Field("entries") > 0 {
			r.last = e.Field("last")
		}
	case sim.TraceTask:
		switch replica.TaskKind(e.Field("task")) {
		case replica.TaskApply, replica.TaskRestore:
			r.applied = e.Field("index")
			r.last = max(r.last, r.applied)
		}
	}
}

func (r *seen) glyph() byte {
	switch {
	case r.down:
		return glyphDown
	case r.paused:
		return glyphPaused
	}
	return r.role
}

func (v *Viewer) paintRole(r *seen) string {
	text := string(r.glyph())
	switch r.glyph() {
	case glyphLeader:
		return v.options.Style.good(text)
	case glyphDown:
		return v.options.Style.bad(text)
	case glyphFollower:
		return text
	}
	return v.options.Style.warn(text)
}

func (v *Viewer) eventGlyph(e *sim.TraceEvent) byte {
	if g, ok := eventGlyphs[e.Kind]; ok {
		return g
	}
	return '.'
}

func (v *Viewer) paintText(e *sim.TraceEvent) string {
	text := e.Text()
	switch e.Kind {
	case sim.TraceFailure, sim.TraceDown, sim.TraceLost:
		return v.options.Style.bad(text)
	case sim.TraceRole:
		return v.options.Style.good(text)
	case sim.TraceFault, sim.TraceFaultEnd, sim.TracePause, sim.TracePhase, sim.TraceStart:
		return v.options.Style.warn(text)
	}
	return text
}

func (v *Viewer) keep(err error) {
	if v.err == nil {
		v.err = err
	}
}

// End flushes the output and returns the first error of the viewer.
func (v *Viewer) End() error {
	v.keep(v.w.Flush())
	return v.err
}
