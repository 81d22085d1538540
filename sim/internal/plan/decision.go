package plan

import "github.com/seaworthy-raft/seaworthy/internal/choice"

// A Decision is a scenario.Decision without its JSON names; the two types convert to each other.
type Decision struct {
	Stream       string
	For          [2]uint64
	Occurrence   uint64
	Value        int
	Alternatives int
}

// Tape returns the tape that replays the decisions at(0) to at(n-1), or an error if they are invalid.
func Tape(n int, at func(i int) Decision) (*choice.Tape, error) {
	all := make([]choice.Decision, n)
	for i := range all {
		d := at(i)
		all[i] = choice.Decision{
			Stream:     choice.Name{Name: d.Stream, A: d.For[0], B: d.For[1]},
			Occurrence: d.Occurrence, Alternatives: d.Alternatives, Value: d.Value,
		}
	}
	return choice.TapeOf(all)
}

// A Chooser is one decision stream of a run. It is the underlying type of workload.Choices, so that the simulator can
// create a Choices although its fields are hidden from users.
type Chooser struct {
	source *choice.Source
	stream choice.Stream
}

// NewChooser returns a Chooser that draws from stream.
func NewChooser(source *choice.Source, stream choice.Stream) Chooser { return Chooser{source, stream} }

// Stream returns the stream of c, and the source that it belongs to.
func (c *Chooser) Stream() (*choice.Source, choice.Stream) { return c.source, c.stream }
