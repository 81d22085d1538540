package calls

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

const (
	// dueTicksMax is how far checkDue advances log time. A more distant time may stand for "never".
	dueTicksMax = 1 << 24
	// dueBatches is how many commands one due time may take, in addition to one for each entry in the log.
	dueBatches = 1000
)

// checkDue acts as the leader of an idle cluster: at the time that Due returns, it applies Due's command until that time
// advances. A state machine may work in batches, so the run fails only if the repeats have no effect at all.
//
// c must have applied an entry. The commands do not stay in the log, so c is unusable afterwards.
func (r *Run) checkDue(c *replica) {
	log, at := r.log, c.at
	e := log[at-1]
	due, command := r.Due(c.id)
	if command == nil || max(due, e.Time)-e.Time > dueTicksMax {
		return
	}
	e.Kind = core.EntryCommand
	e.Time = max(due, e.Time)

	r.log = slices.Clip(log[:at])
	defer func() {
		r.log = log
		if f := r.failure; f != nil {
			f.at = at
			f.text += fmt.Sprintf(" (the leader has proposed %s for Due, at log time %d)", r.subject.Text(e.Data), e.Time)
		}
	}()

	var first state // after the first command, which may record the time
	for n := range dueBatches + at {
		e.Index++
		e.Data = bytes.Clone(command)
		r.log = append(r.log, e)
		r.apply(c, len(r.log))

		var next uint64
		next, command = r.Due(c.id)
		if command == nil || next > due {
			return
		}
		if n == 0 {
			first = r.observe(c)
		}
	}

	if last := r.observe(c); last.sum != first.sum || last.digest != first.digest || !bytes.Equal(command, e.Data) {
		r.subject.longDue.Store(true)
		return
	}
	r.fail(c, &Failure{symptom: stillDue, method: methodDue, text: fmt.Sprintf("time %d is still due", due)})
}
