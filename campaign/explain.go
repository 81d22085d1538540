package campaign

import (
	"io"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/campaign/report"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Explain does the run once more, after Run has returned out, and writes the page that explains it.
func (s *Single) Explain(w io.Writer, out *SingleOutcome) error {
	o := Options{Focus: s.Focus, Scenario: s.Scenario, Workload: s.Workload, Disk: s.Disk, Host: s.Host}
	o.setDefaults()
	so := o.simOptions(s.Seed)
	if s.Repro != nil {
		var err error
		if so, err = s.Repro.Options(); err != nil {
			return err
		}
		so.Workload, so.Disk, so.Host = s.Workload, s.Disk, s.Host
	} else {
		so.Source = choice.New(s.Seed)
	}
	events := report.NewRecorder(out.Failure)
	so.Trace, so.KeepHistory = events.Add, true
	named := *out.Outcome
	if s.Repro != nil {
		named.Command = s.Repro.Repeat
	}
	return explain(w, &named, o.simulate(so), events, ThisCode(), out.Fate)
}

// tell takes the story that events tells in sentences.
func (o *Outcome) tell(events *report.Recorder) {
	if story := events.Story(); len(story) > 0 {
		o.Story = story
	}
}

// Tell does the run that out is of once more, as so describes it, with a fresh source, and tells its story.
func Tell(out *Outcome, so *sim.Options) {
	var o Options
	o.setDefaults()
	o.tell(out, so)
}

func (o *Options) tell(out *Outcome, so *sim.Options) {
	events := report.NewRecorder(out.Failure)
	so.Trace = events.Add
	o.simulate(so)
	out.tell(events)
}

// explain writes the page about a run with the outcome o and the result r, of which events has heard everything.
func explain(w io.Writer, o *Outcome, r *sim.Result, events *report.Recorder, code Code, fate *report.Fate) error {
	return report.Write(w, &report.Run{
		Result: r, Verdict: o.Verdict, Failure: o.Failure, Recorder: events, Commands: o.commands(), Fate: fate,
		Made: "Made by " + code.text() + ". Trace hash " + hashText(o.TraceHash) + ".",
	})
}

// commands returns what to do next with a run.
func (o *Outcome) commands() []report.Command {
	all := []report.Command{{What: "Repeat it", Text: o.Repeat()}}
	if watch := o.repeat("--trace"); watch != o.Repeat() {
		all = append(all, report.Command{What: "Watch every event", Text: watch + " | less -S"})
	}
	if o.Failed() && o.Folder != "" && o.Command == "" {
		simrun := SimrunCommand()
		all = append(all, report.Command{What: "Make it small", Text: simrun + "shrink " + ShellQuote(o.Folder)},
			report.Command{What: "Find when it became inevitable", Text: simrun + "fate " + ShellQuote(o.Folder)})
	}
	return all
}

// ReportName returns the file of the page for the run: in its own folder, or that of a seed in dir.
func (s *Single) ReportName(dir string) string {
	if s.Repro == nil {
		return filepath.Join(dir, SeedFolder(s.Seed)+".html")
	}
	return filepath.Join(s.Folder, reportName)
}
