package runner

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

// Repeat runs a plan again, and turns the first run into a violation of engine.Determinism if the two differ. It
// leaves the first run as it is if ctx is done before the second has ended.
func (r *Runner) Repeat(ctx context.Context, first *Run) {
	second, err := r.RunContext(ctx, first.Plan)
	if err != nil {
		return
	}
	first.CPU, first.Twice = first.CPU+second.CPU, true
	if first.Hash == second.Hash && first.Property == second.Property {
		return
	}
	// A run that was killed, or could not start, has no verdict to compare.
	if first.Property == engine.ValidTest {
		return
	}
	if second.Property == engine.ValidTest {
		if first.Property == "" {
			first.Result = second.Result
		}
		return
	}

	// The cause is usually closer to the first write that differs than to the first log line.
	a := r.run(context.Background(), first.Plan, engine.TraceVariable+"=1")
	b := r.run(context.Background(), first.Plan, engine.TraceVariable+"=1")
	first.CPU += a.CPU + b.CPU
	first.Detail = fmt.Sprintf("two runs have the hashes %016x and %016x, and violate %q and %q\n%s",
		first.Hash, second.Hash, first.Property, second.Property,
		cmp.Or(difference(a.Timeline, b.Timeline), difference(first.Timeline, second.Timeline),
			"only their network traffic differs, and it was equal in two further runs"))
	first.Property = engine.Determinism
}

// difference shows the first lines in which two timelines differ, or returns "".
func difference(a, b []byte) string {
	at := 0
	for at < len(a) && at < len(b) && a[at] == b[at] {
		at++
	}
	if at == len(a) && at == len(b) {
		return ""
	}
	start := bytes.LastIndexByte(a[:at], '\n') + 1
	show := func(timeline []byte) string {
		const around = 80
		line, _, _ := bytes.Cut(timeline[start:], []byte("\n"))
		column := at - start
		line = line[:min(len(line), column+around)]
		if column > 2*around {
			return fmt.Sprintf("%s ... %s", line[:around], line[column-around/2:])
		}
		return cmp.Or(string(line), "(the end)")
	}
	return fmt.Sprintf("the first difference in logs or traffic is:\n%s\n%s", show(a), show(b))
}
