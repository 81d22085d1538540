package redisapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
)

// Optimistic transactions on one key would keep aborting each other. Two things prevent that for scripts:
//
//   - Within a replica, scripts that declare the same key wait in one lane. The lane reads the keys once, runs all
//     waiting scripts in order on one buffer, and commits their writes as one log entry. All of them are in progress
//     from that read to the commit, so the order is a valid linearization.
//   - Between lanes, also those of different replicas, the loser of a conflict goes first; see kv.Command.Claim.
//
// A script that conflicts on a key that it has not declared moves to that key's lane.
// A script that needs more than briefLimits, or whose writes do not fit in with the others, leaves its lane and runs
// alone.

const (
	pipelinedScriptsMax = 64
	// roundScriptsMax and roundReplyBytes end a round.
	roundScriptsMax = 256
	roundReplyBytes = 1 << 20
	// claimPoll is the pause between two reads of keys that another lane has claimed.
	claimPoll = 500 * time.Microsecond
	// claimPatience is how long a lane waits for another one's claim.
	claimPatience = commandTimeout / 6
)

var (
	errScriptAlone   = errors.New("kvserver: the script must run alone")
	errScriptMoves   = errors.New("kvserver: the script must move to another lane")
	errScriptStarved = errors.New("kvserver: the script keeps conflicting")
	errScriptPanic   = errors.New("kvserver: a script has panicked")
)

// job is consecutive scripts of one client. The client waits until done is closed.
type job struct {
	scripts  []evaluation
	deadline time.Time
	done     chan struct{}
	share    *service.Share // the client's, for out

	// contested, unless nil, is the undeclared key that decides the job's lane. conflict is the one to move to.
	contested, conflict []byte
	// seen are the keys that an attempt which exceeded its limits has read. The next one reads them at once.
	seen [][]byte

	out    resp.Reply
	starts []int // of each script's reply in out
	err    error // instead of the replies
}

// lanes maps the keys of waiting scripts to their lanes. Scripts without keys share the lane of the empty key.
type lanes struct {
	mu    sync.Mutex
	byKey map[string]*lane
}

type lane struct {
	waiting []*job         // guarded by lanes.mu, like keys
	keys    map[string]int // that lead to this lane, each with the number of its uses by unfinished jobs
}

// keys yields the keys by which a job is assigned to a lane.
func (j *job) keys(yield func([]byte) bool) {
	if j.contested != nil {
		yield(j.contested)
		return
	}
	for i := range j.scripts {
		keys := j.scripts[i].keys
		if len(keys) == 0 {
			keys = [][]byte{nil}
		}
		for _, key := range keys[:min(len(keys), kv.TxnReadsMax)] {
			if !yield(key) {
				return
			}
		}
	}
}

// join adds a job to a lane that has one of its keys, or to a new lane.
func (ls *lanes) join(j *job) (l *lane, isNew bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for key := range j.keys {
		if l = ls.byKey[string(key)]; l != nil {
			break
		}
	}
	if isNew = l == nil; isNew {
		l = &lane{keys: map[string]int{}}
	}
	if ls.byKey == nil {
		ls.byKey = map[string]*lane{}
	}
	for key := range j.keys {
		if l.keys[string(key)]++; ls.byKey[string(key)] == nil {
			ls.byKey[string(key)] = l
		}
	}
	l.waiting = append(l.waiting, j)
	return l, isNew
}

// advance removes the finished jobs from a lane, and wakes their clients. It returns the jobs of the next round. If
// there are none, no key leads to the lane any more.
func (ls *lanes) advance(l *lane, finished []*job) []*job {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, j := range finished {
		for key := range j.keys {
			if l.keys[string(key)]--; l.keys[string(key)] > 0 {
				continue
			}
			if delete(l.keys, string(key)); ls.byKey[string(key)] == l {
				delete(ls.byKey, string(key))
			}
		}
		close(j.done)
	}
	l.waiting = slices.DeleteFunc(l.waiting, (*job).finished)
	n := 0
	for scripts := 0; n < len(l.waiting) && scripts < roundScriptsMax; n++ {
		scripts += len(l.waiting[n].scripts)
	}
	return slices.Clone(l.waiting[:n])
}

func (j *job) finished() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// runScripts runs scripts in order and replies to each. It returns where each reply starts in c.out.
func (c *clientConn) runScripts(all []evaluation) (starts []int) {
	j := c.runInLane(all)
	if !errors.Is(j.err, errScriptAlone) {
		return c.deliver(j)
	}
	if len(all) == 1 {
		return c.deliver(c.runAlone(j))
	}
	for i := range all { // most of them are probably brief
		starts = append(starts, c.runScripts(all[i:i+1])...)
	}
	return starts
}

// runInLane returns the finished job of some scripts.
func (c *clientConn) runInLane(scripts []evaluation) *job {
	r, j := c.server, c.newJob(scripts)
	for {
		if l, isNew := r.scripts.lanes.join(j); isNew {
			r.running.Go(func() { r.serveLane(l) })
		}
		if <-j.done; !errors.Is(j.err, errScriptMoves) {
			return j
		}
		j.contested, j.err, j.done = j.conflict, nil, make(chan struct{})
	}
}

// runAlone runs a job that has left its lane, within fullLimits.
func (c *clientConn) runAlone(left *job) *job {
	j, alone := c.newJob(left.scripts), newCommitter(c.server, &c.server.scripts.long)
	j.seen = left.seen
	for finished := false; !finished; {
		finished = len(alone.round([]*job{j})) > 0
	}
	alone.releaseClaim()
	return j
}

func (c *clientConn) newJob(scripts []evaluation) *job {
	return &job{scripts: scripts, deadline: time.Now().Add(c.server.timeout), done: make(chan struct{}),
		share: &c.share, out: resp.Reply{V3: c.out.V3}}
}

// deliver appends the replies of a finished job to c.out, and returns where each starts.
func (c *clientConn) deliver(j *job) (starts []int) {
	if errors.Is(j.err, errScriptPanic) {
		panic(j.err) // closes the connection: the outcome is unknown
	}
	if j.err == nil {
		for i := range j.starts {
			j.starts[i] += len(c.out.Bytes)
		}
		c.out.Bytes = append(c.out.Bytes, j.out.Bytes...)
		return j.starts
	}
	text := errorReply(j.err)
	switch {
	case errors.Is(j.err, errScriptStarved):
		text = "BUSY other clients keep changing the same keys" + nothingDone
	case service.ErrorOf(j.err).Applied == "unknown":
		text = "UNKNOWN it is not known whether the script will take effect; read its keys to find out"
	case service.ErrorOf(j.err).Applied == "no" && !strings.Contains(text, nothingDone):
		text += nothingDone
	}
	for i := range j.scripts {
		starts = append(starts, len(c.out.Bytes))
		c.out.Error(orElse(j.scripts[i].refused, text))
	}
	return starts
}

// serveLane runs rounds until the lane is empty.
func (r *Server) serveLane(l *lane) {
	m := newCommitter(r, &r.scripts.brief)
	for jobs := r.scripts.lanes.advance(l, nil); len(jobs) > 0; {
		jobs = r.scripts.lanes.advance(l, m.guardedRound(jobs))
	}
	m.releaseClaim()
}

// committer runs scripts, and commits their writes.
type committer struct {
	store     clientConn // has no connection, and only executes commands of the store
	pool      *interpreters
	claim     uint64
	lost      []byte // the key on which its latest commit has conflicted
	contended bool   // its latest commit has conflicted, so it has a place in the queue of claims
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
	patience := time.Now().Add(claimPatience)
	tx := service.NewWideTxnBuffer(&r.budget, func(keys [][]byte) (items []kv.Item, revision uint64, err error) {
		if writes {
			items, revision, err = m.fetchInTurn(ctx, keys, &fetches, patience)
		} else {
			items, revision, err = m.store.fetch(ctx, keys, &fetches)
		}
		for i := range items[:min(len(items), kv.WideTxnPartsMax-len(reads))] {
			reads = append(reads, service.Unchanged(keys[i], items[i].Version, revision))
		}
		return items, revision, err
	})
	defer tx.Discard()

	ran, finished := m.run(ctx, tx, jobs)
	for _, j := range finished {
		j.seen = nil
		for i := range reads {
			j.seen = append(j.seen, reads[i].Key)
		}
	}
	if len(ran) == 0 {
		if outOfLimits(jobs[0].err) && fetches > 1 && m.sawChange(reads) {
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
	code := service.ErrorOf(err).Code
	return code == "too_large" || code == "quota_exceeded"
}

func (j *job) mayWrite() bool {
	return slices.ContainsFunc(j.scripts, func(e evaluation) bool { return !e.readOnly })
}

// run runs jobs on tx. It returns those whose replies depend on the commit, and those that have failed without effect.
// If one fails for a reason that is not its own, the round is over.
func (m *committer) run(ctx context.Context, tx *service.TxnBuffer, jobs []*job) (ran, failed []*job) {
	var keys [][]byte
	for _, j := range jobs {
		for i := range j.scripts {
			keys = append(keys, j.scripts[i].keys...)
		}
		if keys = append(keys, j.seen...); j.contested != nil {
			keys = append(keys, j.contested)
		}
	}
	if err := readAhead(tx, keys); err != nil {
		return nil, fail(jobs[:1], err)
	}
	replies := 0
	for _, j := range jobs {
		j.out.Bytes, j.starts = j.out.Bytes[:0], j.starts[:0]
		err := tx.Atomically(func() error { return m.runJob(ctx, tx, j) })
		switch {
		case err == nil:
			ran = append(ran, j)
		case m.isShared() && isAboutSize(err):
			j.out.Bytes, j.err, failed = nil, errScriptAlone, append(failed, j)
		default:
			j.err = err
			return nil, append(failed, j)
		}
		if replies += len(j.out.Bytes); replies > roundReplyBytes {
			break
		}
	}
	return ran, failed
}

func (m *committer) runJob(ctx context.Context, tx *service.TxnBuffer, j *job) error {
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
		return service.ErrReplyBudget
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
func (m *committer) commit(ctx context.Context, tx *service.TxnBuffer, fetches int) (bool, error) {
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
	if m.contended = r.Status == kv.StatusConflict; !m.contended && r.Status != kv.StatusOK {
		return false, service.ReplyError(r)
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
