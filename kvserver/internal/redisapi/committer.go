package redisapi

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// committer runs scripts, and commits their writes.
type committer struct {
	store     clientConn // has no connection, and only executes commands of the store
	pool      *interpreters
	claim     uint64
	lost      []byte // the key on which its latest commit has conflicted
	contended bool   // its latest commit has conflicted, so it has a place in the queue of claims
	answered  bool   // the cluster has answered its latest request
}

func newCommitter(r *Server, pool *interpreters) *committer {
	return &committer{store: clientConn{server: r, share: r.service.NewShare()}, pool: pool, claim: rand.Uint64() | 1}
}

// guardedRound is round for a goroutine of its own, in which a bug must not crash the replica.
func (m *committer) guardedRound(jobs []*job) (finished []*job) {
	defer func() {
		if p := recover(); p != nil {
			finished = fail(jobs, fmt.Errorf("%w: %v\n%s", errScriptPanic, p, debug.Stack()))
		}
	}()
	return m.round(jobs)
}

func fail(jobs []*job, err error) []*job {
	for _, j := range jobs {
		j.err = err
	}
	return jobs
}

// round tries to run jobs, the oldest first, as one transaction. It returns those that have finished. The others have
// had no effect, and must be tried again.
func (m *committer) round(jobs []*job) (finished []*job) {
	r := m.store.server
	late := 0
	for m.contended && late < len(jobs) && time.Until(jobs[late].deadline) < r.timeout/4 {
		late++
	}
	if late > 0 {
		return fail(jobs[:late], errScriptStarved)
	}
	ctx, cancel := context.WithDeadline(r.context, jobs[0].deadline)
	defer cancel()
	defer m.store.share.Release()
	fetches, writes := 0, slices.ContainsFunc(jobs, (*job).mayWrite)
	var reads []kv.Condition // the buffer forgets those of an aborted script
	began := time.Now()
	patience := began.Add(claimPatience)
	tx := store.NewWideTxnBuffer(&r.budget, func(keys [][]byte) (items []kv.Item, revision uint64, err error) {
		ctx, cancel := ctx, func() {}
		if m.answered { // scripts have used up the time, which must not look like an outage
			ctx, cancel = m.store.context()
		}
		defer cancel()
		if writes {
			items, revision, err = m.fetchInTurn(ctx, keys, &fetches, patience)
		} else {
			items, revision, err = m.store.fetch(ctx, keys, &fetches)
		}
		m.answered = err == nil
		for i := range items[:min(len(items), kv.WideTxnPartsMax-len(reads))] {
			reads = append(reads, store.Unchanged(keys[i], items[i].Version, revision))
		}
		return items, revision, err
	})
	defer tx.Discard()

	ran, finished := m.run(ctx, tx, jobs)
	if len(finished) > 0 {
		seen := make([][]byte, len(reads))
		for i := range reads {
			seen[i] = bytes.Clone(reads[i].Key) // it may lie in the read buffer of another client, which moves on
		}
		for _, j := range finished {
			j.seen = seen
		}
	}
	if len(ran) == 0 {
		timeForRetry := time.Until(jobs[0].deadline) > time.Since(began)+r.timeout/4
		if outOfLimits(jobs[0].err) && timeForRetry && fetches > 1 && m.sawChange(reads) {
			jobs[0].err, m.contended = nil, true // it may have looped on a state that never existed
			return nil
		}
		return finished
	}
	if time.Until(jobs[0].deadline) < r.timeout/2 { // a commit in a hurry would probably end with an unknown outcome
		ctx, cancel = context.WithTimeout(r.context, r.timeout/2)
		defer cancel()
	}
	committed, err := m.commit(ctx, tx, fetches)
	m.answered = m.answered && err == nil
	switch {
	case err != nil && m.isShared() && isAboutSize(err):
		return append(finished, fail(ran, errScriptAlone)...)
	case err != nil || committed:
		return append(finished, fail(ran, err)...)
	}
	for _, j := range ran {
		if m.isShared() && j.contested == nil && len(m.lost) > 0 && !slices.ContainsFunc(jobs, m.declaresLost) {
			j.conflict, j.err, finished = m.lost, errScriptMoves, append(finished, j)
		}
	}
	return finished
}

func (m *committer) declaresLost(j *job) bool {
	for key := range j.keys {
		if key == nil || bytes.Equal(key, m.lost) { // scripts without keys already share a lane
			return true
		}
	}
	return false
}

// sawChange reports whether a key has changed since it was read.
func (m *committer) sawChange(reads []kv.Condition) bool {
	ctx, cancel := m.store.context()
	defer cancel()
	p := &kv.Command{Op: kv.OpTxn, Conditions: reads, Wide: true}
	if p.Check() != nil {
		return false
	}
	r, err := m.store.execute(ctx, p)
	return err == nil && r.Status == kv.StatusConflict
}

func (m *committer) isShared() bool { return m.pool == &m.store.server.scripts.brief }

// isAboutSize reports whether err is a refusal for which one script among several may be to blame.
func isAboutSize(err error) bool {
	code := node.ErrorOf(err).Code
	return code == "too_large" || code == "quota_exceeded"
}

func (j *job) mayWrite() bool {
	return slices.ContainsFunc(j.scripts, func(e evaluation) bool { return !e.readOnly })
}

// run runs jobs on tx. It returns those whose replies depend on the commit, and those that have failed without effect.
// If one fails for a reason that is not its own, the round is over.
func (m *committer) run(ctx context.Context, tx *store.TxnBuffer, jobs []*job) (ran, failed []*job) {
	var keys [][]byte
	for _, j := range jobs {
		for i := range j.scripts {
			keys = append(keys, j.scripts[i].keys...)
		}
		keys = append(keys, j.seen...)
		if j.contested != nil {
			keys = append(keys, j.contested)
		}
	}
	if err := readAhead(tx, keys); err != nil {
		return nil, fail(jobs[:1], err)
	}
	replies, overruns := 0, overruns{}
	for _, j := range jobs {
		if overruns.expected(j) {
			j.out.Bytes, j.err, failed = nil, errScriptAlone, append(failed, j)
			continue
		}
		j.out.Bytes, j.starts = j.out.Bytes[:0], j.starts[:0]
		err := tx.Atomically(func() error { return m.runJob(ctx, tx, j) })
		switch {
		case err == nil:
			ran = append(ran, j)
		case m.isShared() && isAboutSize(err):
			if outOfLimits(err) {
				overruns[j.scripts[len(j.starts)-1].program.SHA]++
			}
			j.out.Bytes, j.err, failed = nil, errScriptAlone, append(failed, j)
		default:
			j.err = err
			return nil, append(failed, j)
		}
		replies += len(j.out.Bytes)
		if replies > roundReplyBytes {
			break
		}
	}
	return ran, failed
}

// overruns counts how often each script has exceeded briefLimits in one round, by its SHA-1.
type overruns map[string]int

// expected reports whether trying j would probably only delay the round. A single overrun may be due to a pause of the
// process. After overruns of two different scripts, only those that have been brief before are tried.
func (o overruns) expected(j *job) bool {
	return slices.ContainsFunc(j.scripts, func(e evaluation) bool {
		return e.program != nil && (o[e.program.SHA] >= 2 || (len(o) >= 2 && !e.program.Brief.Load()))
	})
}

func (m *committer) runJob(ctx context.Context, tx *store.TxnBuffer, j *job) error {
	for i := range j.scripts {
		j.starts = append(j.starts, len(j.out.Bytes))
		if err := m.store.server.evaluate(ctx, m.pool, tx, &j.scripts[i], &j.out); err != nil {
			return err
		}
		if len(j.out.Bytes) > replyBytesMax {
			return errScriptReply
		}
	}
	if !j.share.Fits(len(j.out.Bytes)) {
		return node.ErrReplyBudget
	}
	return nil
}

// fetchInTurn is clientConn.fetch, but first lets the lanes go ahead that have lost a conflict on one of the keys. It
// waits only until a deadline, because their replica may have crashed.
func (m *committer) fetchInTurn(ctx context.Context, keys [][]byte, fetches *int,
	until time.Time) ([]kv.Item, uint64, error) {
	p := &kv.Command{Op: kv.OpTxn, Reads: keys, Revision: true, Wide: true, Claim: m.claim}
	for ; p.Check() == nil && time.Now().Before(until); time.Sleep(claimPoll) {
		r, err := m.store.execute(ctx, p)
		if err != nil {
			return nil, 0, err
		}
		if r.Status == kv.StatusOK {
			*fetches++
			return r.Items, r.Version, nil
		}
		if r.Status != kv.StatusClaimed {
			break
		}
	}
	return m.store.fetch(ctx, keys, fetches)
}

// commit commits tx. It returns false if a key that tx has read has changed.
func (m *committer) commit(ctx context.Context, tx *store.TxnBuffer, fetches int) (bool, error) {
	tx.KeepDeadlines()
	p, err := tx.Commit()
	if err != nil {
		return false, err
	}
	if len(p.Writes) == 0 && fetches <= 1 { // a single read is already atomic
		m.releaseClaim()
		return true, nil
	}
	if m.store.server.service.AllowsClaims() && len(p.Writes) > 0 {
		p.Claim = m.claim
	}
	r, err := m.store.execute(ctx, p)
	if err != nil {
		return false, err
	}
	if r.Status != kv.StatusConflict && len(p.Writes) == 0 {
		m.releaseClaim()
	}
	m.contended = r.Status == kv.StatusConflict
	if !m.contended && r.Status != kv.StatusOK {
		return false, store.ReplyError(r)
	}
	if m.contended {
		m.lost = p.Conditions[r.Failed].Key
	}
	return !m.contended, nil
}

// releaseClaim gives up the place in the queue of claims, if the committer has one. The claim also expires by itself.
func (m *committer) releaseClaim() {
	if m.contended && m.store.server.service.AllowsClaims() {
		ctx, cancel := context.WithTimeout(m.store.server.context, claimPatience)
		defer cancel()
		_, _ = m.store.execute(ctx, &kv.Command{Op: kv.OpPassTime, Claim: m.claim})
	}
	m.contended = false
}
