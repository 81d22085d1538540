package kvload

import (
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// kvWorkload is the store that comes with the project.
type Workload struct {
	s       *scenario.TrafficScenario
	limits  kv.Limits
	keys    [][]byte // the ordinary ones, then kvOddKeys
	odds    *choice.Weights
	run     Run
	callers []*caller // by client

	// The last command that was applied for the first time, and whether it had no effect.
	// The store does not decide that about itself.
	SessionModel linearizability.Sessions
	applied      uint64
	repeated     bool
	sessionError string      // about the sessions of a store; see checkSessions
	restored     bool        // a snapshot was, to try it out
	forced       *kv.Command // what clients do in a drill; nil: what they like

	watch          watcher
	bucketTurns    int    // how many of the next operations, of all clients together, are about the bucket
	bucketsDeleted uint64 // as far as clients have heard
}

// A Run is what the workload needs of a simulation.
type Run struct {
	Source  *choice.Source
	History *linearizability.History // the watch client records its reads here
	Marks   *check.Marks
	Engine  func() kv.Engine // returns the storage engine of a new store; nil keeps the keys in memory
}

// New returns the workload of one run.
func New(s *scenario.TrafficScenario, run Run) *Workload {
	w := &Workload{s: s, run: run, limits: kv.DefaultLimits()}
	w.limits.SessionsMax = max(s.SessionsMax, 1)
	w.limits.SessionTicks = s.SessionTicks
	if w.limits.SessionsMax%2 == 1 {
		w.limits.SessionBytesMax = 4 * uint64(s.ValueBytes) // now and then, one reply is longer than that
	}
	w.SessionModel = linearizability.Sessions{Max: w.limits.SessionsMax, BytesMax: w.limits.SessionBytesMax, Ticks: w.limits.SessionTicks}
	for i := range max(s.Keys, 1) {
		w.keys = append(w.keys, []byte(keyName(i)))
	}
	for _, key := range edgeKeys {
		w.keys = append(w.keys, []byte(key))
	}
	weights := make([]uint32, plan.KVOperationCount)
	copy(weights, s.Operations)
	weights[plan.KVPut] = max(weights[plan.KVPut], 1)
	// Sessions are closed rarely, because a client then has to register again before it
	// does anything else.
	for i := range weights {
		if plan.KVOperation(i) != plan.KVCloseSession {
			weights[i] *= 16
		}
	}
	w.odds = choice.NewWeights(weights...)
	return w
}

// sessionsEnd reports whether clients have to expect that the store no longer knows their session.
func (w *Workload) sessionsExpire() bool {
	return w.limits.SessionsMax < 1024 || w.limits.SessionTicks < 1<<30
}

// keyName spreads keys over four prefixes, so that they do not sort by their numbers.
func keyName(i int) string { return string(rune('a'+i%4)) + strconv.Itoa(i/4) }

// Machine implements Workload.
func (w *Workload) Machine() replica.StateMachine {
	m := machine{Machine: kv.New(w.limits), w: w}
	if w.run.Engine != nil {
		m.Machine = kv.NewOn(w.limits, w.run.Engine())
	}
	m.observe()
	return m
}

// Model implements Workload.
func (w *Workload) Model() linearizability.Model { return linearizability.KV{} }

// Repeated implements Sessions.
func (w *Workload) Repeated(replica.StateMachine) bool { return w.repeated }

// Revision implements Revisions.
func (w *Workload) Revision(m replica.StateMachine) uint64 { return m.(machine).Revision() }

// kvMachine is a kv.Machine as a replica.StateMachine.
type machine struct {
	*kv.Machine
	w       *Workload
	changes *kv.Changes // nil: nobody watches
}

// Apply implements replica.StateMachine.
func (m machine) Apply(index, time uint64, command, reply []byte) []byte {
	before := len(reply)
	reply = m.Machine.Apply(index, time, command, reply)
	if w := m.w; index > w.applied {
		w.applied = index
		w.repeated = w.SessionModel.Repeats(index, time, command, len(reply)-before)
		w.checkSessions(m.Machine)
	}
	return reply
}
