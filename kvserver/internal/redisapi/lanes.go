package redisapi

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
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
	share    *node.Share // the client's, for out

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
		l.keys[string(key)]++
		if ls.byKey[string(key)] == nil {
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
	l.waiting = slices.DeleteFunc(l.waiting, func(j *job) bool { return slices.Contains(finished, j) })
	for _, j := range finished {
		for key := range j.keys {
			l.keys[string(key)]--
			if l.keys[string(key)] > 0 {
				continue
			}
			delete(l.keys, string(key))
			if ls.byKey[string(key)] == l {
				delete(ls.byKey, string(key))
			}
		}
		close(j.done) // the client owns j again, and may move it to another lane
	}
	n := 0
	for scripts := 0; n < len(l.waiting) && scripts < roundScriptsMax; n++ {
		scripts += len(l.waiting[n].scripts)
	}
	return slices.Clone(l.waiting[:n])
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
		begin := len(c.out.Bytes)
		starts = append(starts, begin)
		refusal := c.guard.Refusal()
		if refusal != "" {
			c.out.Error(refusal)
			continue
		}
		c.runScripts(all[i : i+1])
		c.guard.Note(begin)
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
		<-j.done
		if !errors.Is(j.err, errScriptMoves) {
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
	case node.ErrorOf(j.err).Applied == "unknown":
		text = "UNKNOWN it is not known whether the script will take effect; read its keys to find out"
	case node.ErrorOf(j.err).Applied == "no" && !strings.Contains(text, nothingDone):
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
