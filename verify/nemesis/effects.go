package nemesis

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/kvserver"
)

// A run proves nothing about a fault that has done nothing, so each fault gives evidence of its effect; see
// activeFault.effective. A single injection may rightly have none: it can be too short, be refused, or hit a replica that
// is down. A kind that has had no effect by the end is therefore repeated under the best conditions, before it fails
// the run.

const (
	// repeatsMax is how often such a kind is repeated. A busy machine can abort several transfers in a row.
	repeatsMax = 10
	// repeatWait is how much longer a repeated fault may last, until it has an effect. A leader on a busy machine takes
	// up to three seconds to notice that its disk has stalled.
	repeatWait = 5 * time.Second
)

// proven returns an activeFault.effective whose answer is known already.
func proven(effective bool) func() bool { return func() bool { return effective } }

// tallyEffect counts a fault that has had an effect. It must be called before the fault is healed.
func (r *run) tallyEffect(b *activeFault) {
	deadline := time.Now()
	if r.repeating && b.end != nil {
		deadline = deadline.Add(repeatWait)
	}

	for b.effective == nil || !b.effective() {
		if !time.Now().Before(deadline) {
			r.log(r.work.Now(), b.name+" has shown no effect")
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	r.report.Faults[b.name].Effective++
}

// repeatIneffective repeats each kind of fault that has been injected without any effect, alone and with the leader as
// its victim. It stops early if ctx is done.
func (r *run) repeatIneffective(ctx context.Context, choice []fault) error {
	r.repeating = true
	for i := range choice {
		tally := r.report.Faults[choice[i].name]
		if tally == nil { // the run was too short to reach it
			continue
		}
		for k := 0; k < repeatsMax && tally.Effective == 0 && ctx.Err() == nil; k++ {
			if err := r.injectAlone(&choice[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkEffects returns an error if a kind of fault was injected, and never had an effect.
func (r *Report) checkEffects() error {
	var idle []string
	for _, name := range slices.Sorted(maps.Keys(r.Faults)) {
		if t := r.Faults[name]; t.Effective == 0 {
			idle = append(idle, fmt.Sprintf("%s (injected %d times)", name, t.Times))
		}
	}
	if len(idle) == 0 {
		return nil
	}
	return fmt.Errorf("the history is correct, but these faults never had an effect, so the run has not tested them: %s",
		strings.Join(idle, ", "))
}

// evidenceTimeout bounds a request for evidence.
const evidenceTimeout = time.Second

// status returns the status of the replica at place i, and whether it has answered.
func (r *run) status(i int) (s kvserver.Status, ok bool) {
	ctx, cancel := context.WithTimeout(r.ctx, evidenceTimeout)
	defer cancel()
	err := r.callReplica(ctx, i, http.MethodGet, "/v1/status", &s)
	return s, err == nil
}
