package main

import "github.com/seaworthy-raft/seaworthy/campaign"

// keptSmall returns the run in a folder if it was made of the failed one and still fails, and with how many attempts; otherwise nil.
func keptSmall(dir string, failed *campaign.Outcome) (kept *campaign.SingleOutcome, attempts int) {
	from, ok := campaign.ReadOrigin(dir)
	if !ok || from.TraceHash != failed.Line().TraceHash {
		return nil, 0
	}
	return failsAgain(dir), from.Attempts
}

// failsAgain returns the run in a folder if it fails exactly as it was recorded, and otherwise nil.
func failsAgain(folder string) *campaign.SingleOutcome {
	target, err := campaign.ParseTarget(folder)
	if err != nil {
		return nil
	}
	out, err := failing(target, folder)
	if err != nil || !out.Repeated() {
		return nil
	}
	return out
}
