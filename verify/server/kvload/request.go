package kvload

import (
	"fmt"
	"math"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

const (
	unknown      = caller.Unknown
	acknowledged = caller.Acknowledged
	refused      = caller.Refused
)

// A stage is a place in a history at which a request can take effect. Stage 2i is state i, and stage 2i-1 is the entry that
// leads to it.
type stage int

// never is the last stage of a request that need not take effect.
const never stage = math.MaxInt

func stageOf(state int) stage { return stage(2 * state) }

func (s stage) isEntry() bool { return s%2 == 1 }

// before and after return the positions of the states at the stage's beginning and end.
func (s stage) before() int { return int(s / 2) }
func (s stage) after() int  { return int((s + 1) / 2) }

// A request is one atomic operation of a client. It is acknowledged if the store has answered it, even with a failed
// condition, and refused if the answer only claims that it has had no effect.
type request struct {
	load    *workload
	history *history
	number  int
	client  string
	what    string
	// model executes the request on a trial's store, and compares the results with those that the client has got.
	model  func(*trial)
	writes bool

	began, ended time.Duration
	date         time.Time // when it began
	// first and last are the stages between which it must take effect.
	first, last stage
	outcome     caller.Outcome
	answer      string
	// late is set if the cluster had ended by the time of the answer, which may then come from its successor.
	late bool
	// stale is set if it is a read that may miss recent writes, and unclocked if it passes no replica's wall clock to the store.
	stale, unclocked bool
	// reusesSerial is set if the client has given it the serial of another request.
	reusesSerial bool
	// quotaBytes is about how much it would have added to the store, if an answer has blamed the quota.
	quotaBytes int

	// after is an earlier request of its pipeline that has been acknowledged, or nil.
	after *request
	// connection is nil unless it is a Redis command, and script is set if it runs one.
	connection *connection
	script     bool
	mark       string // see redisCommand

	mismatch string // why its latest trial has failed, for reports
}

func (r *request) String() string {
	return fmt.Sprintf("%.300s by %s, from %.4f to %.4f s, answer: %.200s", r.what, r.client, r.began.Seconds(), r.ended.Seconds(), r.answer)
}

// begin records that a request is about to be sent. Whatever any replica has applied is committed, so the request cannot take
// effect before that.
func (u *user) begin(what string, writes bool, model func(*trial)) *request {
	r := &request{load: u.workload, history: u.history, client: u.Name, what: what, model: model, writes: writes,
		began: u.world.Now(), date: time.Now(), last: never}
	u.mu.Lock()
	defer u.mu.Unlock()
	r.first = stageOf(len(u.history.states) - 1)
	r.number = u.unique()
	u.history.requests = append(u.history.requests, r)
	return r
}

// finish records the outcome of an attempt. A request in a session has several, of which the first acknowledged one counts.
func (r *request) finish(outcome caller.Outcome, answer string) {
	if r.outcome == acknowledged || (outcome == refused && r.outcome == unknown && r.answer != "") {
		return
	}
	r.ended = r.load.world.Now()
	r.outcome = outcome
	r.answer = answer
	if outcome != acknowledged {
		return
	}
	if r.history.cluster.Ended() {
		r.late = true
		r.outcome = unknown
		return
	}

	r.load.mu.Lock()
	defer r.load.mu.Unlock()
	r.last = stageOf(len(r.history.states) - 1)
}

// forbid records that a request must have no effect, and reports a violation if its answer has claimed one.
func (r *request) forbid(why string) {
	if r.outcome == acknowledged {
		r.fail(plan.TruthfulAnswers, "it should have been refused, because "+why)
	}
	r.outcome = refused
}

// checkSerialReused checks an answer that blames the request's serial. A retry must get the original reply instead.
func (r *request) checkSerialReused() {
	if !r.reusesSerial {
		r.fail(plan.ExactlyOnce, "an attempt was refused as another command with the same serial")
	}
}

func (r *request) fail(p plan.Property, problem string) {
	r.load.world.Fail(p, fmt.Sprintf("%v\n%s", r, problem))
}

// allowAge lets an acknowledged read miss the writes of the time that its answer has reported. Call it before pin.
func (r *request) allowAge(age time.Duration) {
	r.load.mu.Lock()
	defer r.load.mu.Unlock()
	r.stale = true
	r.first = stageOf(r.history.stateBefore(r.began - min(age, r.began)))
}

// pin records the index in the answer to a request. If it is not exact, the request may have taken effect earlier.
func (r *request) pin(index uint64, exact bool) {
	if r.outcome != acknowledged || r.history.cluster.Origin == serversim.Unrelated {
		return
	}
	r.load.mu.Lock()
	defer r.load.mu.Unlock()
	h := r.history
	at := h.stateAt(index)
	r.answer = fmt.Sprint("index ", index, ", ", r.answer)
	if at < 0 && r.stale { // a survivor of a recovery may still have its old history
		r.outcome = refused
		return
	}

	r.last = min(r.last, stageOf(at))
	switch {
	case index > h.last:
		r.fail(plan.TruthfulAnswers, fmt.Sprint("the log ends at index ", h.last))
	case !exact:
	case at > 0 && h.states[at].index == index:
		r.first = max(r.first, stageOf(at)-1)
	default:
		r.first = max(r.first, stageOf(at))
	}
}
