package kvload

import (
	"strconv"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Workload implements workload.Workload, Sessions and Revisions for the store of package kv.
type Workload struct {
	s       *scenario.TrafficScenario
	limits  kv.Limits
	keys    [][]byte // the ordinary keys, followed by edgeKeys
	odds    *choice.Weights
	run     Run
	callers []*caller // by client

	// SessionModel decides, independently of the store, whether a command is a duplicate. applied is the last index
	// that any replica has applied, and repeated the model's answer for it.
	SessionModel linearizability.Sessions
	applied      uint64
	repeated     bool
	sessionError string      // set by checkSessions
	restored     bool        // checkSessions has tried a snapshot
	forced       *kv.Command // the command that all clients send in a drill, or nil

	watch          watcher
	bucketTurns    int    // how many of the clients' next operations use the bucket
	bucketsDeleted uint64 // counts the deletions that clients have seen acknowledged
}

// A Run is what the workload needs of a simulation.
type Run struct {
	Source  *choice.Source
	History *linearizability.History // the watch client records its reads here
	Marks   *check.Marks
	Engine  func() kv.Engine // returns the storage engine of a new store; nil keeps the keys in memory
	// Persistent makes each store a replica.Persistent, whose disk the simulator models.
	Persistent bool
}

// New returns the workload of one run.
func New(s *scenario.TrafficScenario, run Run) *Workload {
	w := &Workload{s: s, run: run, limits: kv.DefaultLimits()}
	w.limits.SessionsMax = max(s.SessionsMax, 1)
	w.limits.SessionTicks = s.SessionTicks
	if w.limits.SessionsMax%2 == 1 {
		w.limits.SessionBytesMax = 4 * uint64(s.ValueBytes) // an occasional reply exceeds this
	}
	w.SessionModel = linearizability.Sessions{Max: w.limits.SessionsMax, BytesMax: w.limits.SessionBytesMax,
		Ticks: w.limits.SessionTicks}
	for i := range max(s.Keys, 1) {
		w.keys = append(w.keys, []byte(keyName(i)))
	}
	for _, key := range edgeKeys {
		w.keys = append(w.keys, []byte(key))
	}
	weights := make([]uint32, plan.KVOperationCount)
	copy(weights, s.Operations)
	weights[plan.KVPut] = max(weights[plan.KVPut], 1)
	// Sessions are closed rarely, because the client must then register again before it does anything else.
	for i := range weights {
		if plan.KVOperation(i) != plan.KVCloseSession {
			weights[i] *= 16
		}
	}
	w.odds = choice.NewWeights(weights...)
	return w
}

// sessionsExpire reports whether clients must expect the store to forget their sessions.
func (w *Workload) sessionsExpire() bool {
	return w.limits.SessionsMax < 1024 || w.limits.SessionTicks < 1<<30
}

// keyName spreads keys over four prefixes, so that they do not sort by their numbers.
func keyName(i int) string { return string(rune('a'+i%4)) + strconv.Itoa(i/4) }

// Machine implements workload.Workload.
func (w *Workload) Machine() replica.StateMachine {
	m := machine{Machine: kv.New(w.limits), w: w}
	if w.run.Engine != nil {
		m.Machine = kv.NewOn(w.limits, w.run.Engine())
	}
	if w.run.Persistent {
		m.committed = new(core.EntryID)
	}
	m.observe()
	return m
}

// Model implements workload.Workload.
func (w *Workload) Model() linearizability.Model { return linearizability.KV{} }

// Repeated implements workload.Sessions.
func (w *Workload) Repeated(replica.StateMachine) bool { return w.repeated }

// Revision implements workload.Revisions.
func (w *Workload) Revision(m replica.StateMachine) uint64 { return m.(machine).Revision() }

// machine adapts a kv.Machine to replica.StateMachine.
type machine struct {
	*kv.Machine
	w         *Workload
	changes   *kv.Changes   // nil if the scenario has no watcher
	committed *core.EntryID // of the last Commit; nil unless Run.Persistent is set
}

// Applied implements replica.Persistent.
func (m machine) Applied() (index, term uint64, ok bool) {
	if m.committed == nil {
		return m.Machine.Applied()
	}
	return uint64(m.committed.Index), uint64(m.committed.Term), true
}

// Commit implements replica.Persistent.
func (m machine) Commit(index, term uint64) error {
	if m.committed != nil {
		*m.committed = core.EntryID{Index: core.Index(index), Term: core.Term(term)}
	}
	return m.Machine.Commit(index, term)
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
