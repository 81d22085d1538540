package main

import "github.com/seaworthy-raft/seaworthy/internal/hunt"

// keptSmall returns the shrunk run in dir and the number of attempts that produced it. It returns nil unless that run
// was derived from failed and still fails.
func keptSmall(dir string, failed *campaign.Outcome, stop func() bool) (kept *campaign.SingleOutcome, attempts int) {
	from, ok := campaign.ReadOrigin(dir)
	if !ok || from.TraceHash != failed.Line().TraceHash {
		return nil, 0
	}
	return failsAgain(dir, stop), from.Attempts
}

// failsAgain replays the run in dir. It returns nil unless the run fails exactly as recorded, before stop ends it.
func failsAgain(dir string, stop func() bool) *campaign.SingleOutcome {
	target, err := campaign.ParseTarget(dir)
	if err != nil {
		return nil
	}
	target.Stop = stop
	out, err := failing(target, dir)
	if err != nil || !out.Repeated() {
		return nil
	}
	return out
}
