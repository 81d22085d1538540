package plan

import "github.com/seaworthy-raft/seaworthy/internal/engine"

// The engine's types for the outcome of a run.
type (
	Result   = engine.Result
	Requests = engine.Requests
	Property = engine.Property
)

// The properties; see Meaning.
const (
	Linearizability  Property = engine.Linearizability
	Agreement        Property = "Agreement"
	TruthfulAnswers  Property = "Truthful Answers"
	ExactlyOnce      Property = "Exactly Once"
	Watches          Property = "Complete Watches"
	TimeBounds       Property = "Time Bounds"
	MutualExclusion  Property = "Mutual Exclusion"
	Forks            Property = "Distinct Histories"
	Durability       Property = "Durable Before Sent"
	NoLoss           Property = "No Loss"
	CausedRepairs    Property = "Caused Repairs"
	Calm             Property = "Calm Ending"
	Bounds           Property = "Configured Bounds"
	Backoff          Property = "Backoff"
	OneAnswer        Property = "One Answer"
	AbleQuorum       Property = "Able Quorum"
	Accounting       Property = "Accounting"
	Deadlines        Property = engine.Deadlines
	Refusals         Property = "Refused Mistakes"
	Authentication   Property = "Authentication"
	NoHalt           Property = "No Halt"
	NoLeak           Property = engine.NoLeak
	NoCrash          Property = engine.NoCrash
	NoRealSocket     Property = engine.NoRealSocket
	Determinism      Property = engine.Determinism
	Availability     Property = engine.Availability
	StableLeadership Property = "Stable Leadership"
	Recovery         Property = engine.Recovery
)

var meanings = map[Property]string{
	Linearizability:  "each request appears to take effect at one instant between its call and its answer",
	Agreement:        "all replicas of a cluster make the same changes in the same order",
	TruthfulAnswers:  "an acknowledged request took effect as answered, and a refused one never does",
	ExactlyOnce:      "no request takes effect twice, and nothing takes effect that was not requested",
	Watches:          "a watch delivers every change once and in order",
	TimeBounds:       "keys live as long as promised and then expire, and a stale read is no older than it reports",
	MutualExclusion:  "no two clients hold a lock at once, and fencing tokens only grow",
	Forks:            "a restored or recovered cluster keeps what it should and reuses no index or version, and nothing removed returns",
	Durability:       "no term, vote, acknowledgement or reply leaves a replica before a power loss would keep it",
	NoLoss:           "acknowledged data survives a power loss everywhere, and the product never destroys its last copy",
	CausedRepairs:    "a replica repairs, reconnects or falls back only after a fault that explains it",
	Calm:             "once a cluster has recovered, requests and procedures succeed at the first attempt",
	Bounds:           "messages and queues stay within the configured limits",
	Backoff:          "a replica whose disk keeps failing does not retry in a tight loop",
	OneAnswer:        "every request that a replica has accepted gets exactly one answer",
	AbleQuorum:       "a learner is promoted only after it has restored its snapshot",
	Accounting:       "a replica's counters match its queues, its frames are whole, and no work waits while its goroutines sleep",
	Deadlines:        "a call returns by its deadline",
	Refusals:         "an operator's mistake is refused, and so are bad bytes at the peer port",
	Authentication:   "a client or a peer without valid credentials is refused",
	NoHalt:           "a replica stops by itself only after an I/O error, or if its data directory is unusable",
	NoLeak:           "idle replicas hold no budget, and closed ones leave no goroutine, connection or file",
	NoCrash:          "no goroutine panics or loops forever",
	NoRealSocket:     "simulated code uses only the simulated network",
	Determinism:      "the same plan yields the same run",
	Availability:     "a healthy majority serves requests",
	StableLeadership: "slowness that all members share costs no leadership, but a leader whose disk alone stalls is replaced",
	Recovery:         "after the faults end, all procedures complete, and all members serve and converge",
}

// Meaning implements engine.Plan.
func (p *Plan) Meaning(property Property) string { return meanings[property] }
