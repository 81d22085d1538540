// Package hunt runs many simulator seeds on many cores and reports the results. A hunt is what simrun calls a
// hunt. This package holds the simulator's goroutines, clocks and files; each run is single-threaded and independent of
// the others.
//
// Most seeds of a hunt get short, rough scenarios. In a hunt without a focus, each seed also gets some tiny runs, and fails if
// one of those does.
//
// The result of a hunt does not depend on the number of workers. Outcomes are put back into seed order before they
// are counted, printed or folded into the hunt's trace hash. A hunt that stops early (its time is up, ten seeds
// have failed, or the user pressed Ctrl-C) counts only consecutive seeds from the first.
//
// The main entry points are:
//
//   - [Run] runs a hunt and returns its [Summary]. Each failing seed gets a directory with a [Repro], a text
//     summary, the client history, an HTML report and the trace.
//   - [Options.Execute] lets a hunt run the seeds of another simulator, and [Outcome.WriteFolder] writes their
//     directories.
//   - [Single] runs one seed or replays a Repro. [Viewer] prints its events, and [Diff] compares two runs.
//   - [Shard], [Checkpoint] and [Merge] split a hunt across processes, resume it, and combine the results.
//
// To test your own state machine from go test, use package simtest, which is built on this one.
package hunt
