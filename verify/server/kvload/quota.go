package kvload

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/kv"
)

var _ serversim.Limited = (*workload)(nil)

// Grow implements serversim.Limited.
func (l *workload) Grow(ctx context.Context, p *serversim.Process, bytes int) (fits bool, err error) {
	u := l.newUser(l.historyOf(p.Cluster), "the operator")
	w := u.newPaddedWrite(bytes)
	w.keys = []string{u.key(ballast, w.number)}
	err = l.WithClient(p, func(c *client.Client) (err error) {
		w.version, err = c.Put(ctx, w.keys[0], []byte(w.value))
		return err
	})
	u.finishWith(w, fmt.Sprint("version ", w.version), err)
	if failure, _ := errors.AsType[*client.StatusError](err); failure != nil && failure.Status == kv.StatusFull {
		return false, nil
	}
	return err == nil, err
}

// Shrink implements serversim.Limited.
func (l *workload) Shrink(ctx context.Context, p *serversim.Process) error {
	return l.WithClient(p, func(c *client.Client) error {
		prefix := []byte(p.Cluster.Name + ballast)
		r, err := c.Do(ctx, &kv.Command{Op: kv.OpDeleteRange, Key: prefix, End: kv.PrefixEnd(prefix)})
		if err != nil {
			return err
		}
		return r.Err()
	})
}

// lockReserveBytes is how far native locks and their waiters may exceed the quota.
const lockReserveBytes = 1 << 20

func usesReserve(c change) bool {
	_, _, lock := kvapi.SplitLock([]byte(c.value))
	return lock || kvapi.IsTicket([]byte(c.key))
}

// checkQuota checks that no entry has grown the store beyond its quota, and that the store was nearly full whenever a
// write was refused for that reason.
func (j *judge) checkQuota() {
	quota, h := int(j.world.Plan.QuotaBytes), j.history
	inherited, sizes := h.inherited(), map[string]int{}
	var totals []int // before each of the history's own changes, and after the last
	total := 0
	for i, c := range append(inherited, h.changes...) {
		if i >= len(inherited) {
			totals = append(totals, total)
		}
		size := len(c.key) + c.bytes + kv.KeyOverheadBytes
		if c.gone != "" {
			size = 0
		}
		total, sizes[c.key] = total+size-sizes[c.key], size
	}
	totals = append(totals, total)
	for i := 0; quota > 0 && i < len(h.changes); {
		next := h.from(h.changes[i].index + 1)
		limit := quota + lockReserveBytes
		if slices.ContainsFunc(h.changes[i:next], func(c change) bool { return c.gone == "" && !usesReserve(c) }) {
			limit = quota
		}
		if totals[next] > max(totals[i], limit) {
			j.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("the changes %v have grown the store from %d to %d bytes, and its quota is %d",
				h.changes[i:next], totals[i], totals[next], quota))
		}
		i = next
	}
	for _, w := range j.writes {
		if w.history != h || w.late || w.outcome != refused || !w.overQuota {
			continue
		}
		largest := 0
		for i, total := range totals {
			if (i == 0 || h.times[i-1] <= w.done) && (i == len(h.times) || h.times[i] >= w.called) {
				largest = max(largest, total)
			}
		}
		const others = 1 << 10 // the rest of its transaction or pipeline
		if quota == 0 || largest+len(w.keys)*(len(w.value)+kv.KeyOverheadBytes)+others < quota {
			j.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\nthe store had at most %d bytes, and its quota is %d", w, largest, quota))
		}
	}
}
