package progsim

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
)

// A Checker watches the program during one seed, and reports violations to [World.Failf]. A hosttest.Cluster is one.
type Checker interface {
	// Checked says what the checker has verified. It returns an error if that is nothing.
	Checked() (string, error)
	// Unseen lists the situations that the checker needs and the run has not reached, each in the same words in every run.
	Unseen() []string
}

// Attach makes the evidence of c a part of the verdict. A seed in which c has checked nothing is vacuous. The timeline
// says what it has checked, and a test or a hunt that passes lists what no seed has exercised.
func (w *World) Attach(c Checker) {
	kernel.Outside(func() { w.checkers = append(w.checkers, c) })
}

// askCheckers collects the evidence of the attached checkers. It returns the reason why the run is vacuous, or "".
func (w *World) askCheckers() (vacuous string) {
	if !w.running() {
		return ""
	}
	for _, c := range w.checkers {
		checked, err := c.Checked()
		if err != nil {
			vacuous = err.Error()
			checked = vacuous
		}
		w.engine.Logf("%s", checked)

		for _, line := range c.Unseen() {
			w.engine.Logf("not exercised: %s", line)
			if !slices.Contains(w.unseen, line) {
				w.unseen = append(w.unseen, line)
			}
		}
	}
	w.asked = len(w.checkers) > 0
	return vacuous
}
