package hunt

import (
	"io"

	"github.com/seaworthy-raft/seaworthy/internal/hunt/report"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Explain repeats the run for which Run returned out, and writes its HTML report to w.
func (s *Single) Explain(w io.Writer, out *SingleOutcome) error {
	o := Options{Focus: s.Focus, Scenario: s.Scenario, Workload: s.Workload, Disk: s.Disk, Host: s.Host}
	o.setDefaults()
	var so *sim.Options
	if s.Repro != nil {
		var err error
		if so, err = s.Repro.Options(); err != nil {
			return err
		}
		so.Workload, so.Disk, so.Host = s.Workload, s.Disk, s.Host
	} else {
		so = o.again(out.Outcome)
	}
	events := report.NewRecorder(out.Failure)
	so.Trace, so.KeepHistory = events.Add, true
	named := *out.Outcome
	if s.Repro != nil {
		named.Command = s.Repro.Repeat
	}
	return explain(w, &named, o.simulate(so), events, ThisCode(), out.Fate)
}

// setTimeline replaces Story with the timeline that events has recorded, unless that is empty.
func (o *Outcome) setTimeline(events *report.Recorder) {
	if story := events.Story(); len(story) > 0 {
		o.Story = story
	}
}

// Tell repeats the run that produced out and stores its timeline in out.Story. so must describe that run and have an
// unused Source.
func Tell(out *Outcome, so *sim.Options) {
	var o Options
	o.setDefaults()
	o.addTimeline(out, so)
}

func (o *Options) addTimeline(out *Outcome, so *sim.Options) {
	events := report.NewRecorder(out.Failure)
	so.Trace = events.Add
	if !o.simulate(so).Abandoned {
		out.setTimeline(events)
	}
}

// explain writes the report for a run with outcome o and result r. events must have recorded the whole run.
func explain(w io.Writer, o *Outcome, r *sim.Result, events *report.Recorder, code Code, fate *report.Fate) error {
	return report.Write(w, &report.Run{
		Result: r, Verdict: o.Verdict, Failure: o.Failure, Recorder: events, Commands: o.commands(), Fate: fate,
		Made: "Made by " + code.text() + ". Trace hash " + hashText(o.TraceHash) + ".",
	})
}

// commands returns the commands that the report suggests as next steps.
func (o *Outcome) commands() []report.Command {
	all := []report.Command{{What: "Repeat it", Text: o.Repeat()}}
	if watch := o.repeat("--trace"); watch != o.Repeat() {
		all = append(all, report.Command{What: "Watch every event", Text: watch + " | less -S"})
	}
	if o.Failed() && o.Folder != "" && o.Command == "" {
		simrun := SimrunCommand()
		all = append(all, report.Command{What: "Shrink it", Text: simrun + "shrink " + ShellQuote(o.Folder)},
			report.Command{What: "Find the critical decision", Text: simrun + "fate " + ShellQuote(o.Folder)})
	}
	return all
}
