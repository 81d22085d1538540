package plan

import "time"

// Result is the outcome of a run.
type Result struct {
	// Property is the one that the run violated first, or "" if it passed. Detail is the evidence.
	Property Property `json:"property,omitempty"`
	Detail   string   `json:"detail,omitempty"`
	// Simulated is the length of the run.
	Simulated time.Duration `json:"simulated"`
	// Hash covers every byte written to the network, with its time, and every line of the timeline.
	Hash uint64 `json:"hash"`
	// Exact reports whether the same plan yields the same hash.
	Exact  bool   `json:"exact"`
	Writes uint64 `json:"network_writes"`
	Requests
}

// Requests counts the clients' requests.
type Requests struct {
	Operations   int `json:"operations"`
	Acknowledged int `json:"acknowledged"`
	Unknown      int `json:"unknown"`
	// Unchecked is set if the search for a linearization gave up, so that the replies prove nothing.
	Unchecked bool `json:"unchecked,omitempty"`
}

// Property is something that every run must satisfy.
type Property string

// The properties; see Meaning.
const (
	Linearizability  Property = "Linearizability"
	Agreement        Property = "Agreement"
	TruthfulAnswers  Property = "Truthful Answers"
	ExactlyOnce      Property = "Exactly Once"
	Watches          Property = "Complete Watches"
	TimeBounds       Property = "Time Bounds"
	MutualExclusion  Property = "Mutual Exclusion"
	Forks            Property = "Distinct Histories"
	Durability       Property = "Durable Before Sent"
	OneAnswer        Property = "One Answer"
	Accounting       Property = "Accounting"
	Deadlines        Property = "Deadlines"
	Refusals         Property = "Refused Mistakes"
	Authentication   Property = "Authentication"
	NoHalt           Property = "No Halt"
	NoLeak           Property = "No Leak"
	NoCrash          Property = "No Crash"
	Determinism      Property = "Determinism"
	Availability     Property = "Availability"
	StableLeadership Property = "Stable Leadership"
	Recovery         Property = "Recovery"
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
	OneAnswer:        "every request that a replica has accepted gets exactly one answer",
	Accounting:       "a replica's counters match its queues, its frames are whole, and no work waits while its goroutines sleep",
	Deadlines:        "a call returns by its deadline",
	Refusals:         "an operator's mistake is refused, and so are bad bytes at the peer port",
	Authentication:   "a client or a peer without valid credentials is refused",
	NoHalt:           "a replica stops by itself only after an I/O error, or if its data directory is unusable",
	NoLeak:           "idle replicas hold no budget, and closed ones leave no goroutine, connection or file",
	NoCrash:          "no goroutine panics or loops forever",
	Determinism:      "the same plan yields the same run",
	Availability:     "a healthy majority serves requests",
	StableLeadership: "slowness that all members share costs no leadership, but a leader whose disk alone stalls is replaced",
	Recovery:         "after the faults end, all procedures complete, and all members serve and converge",
}

// Meaning says what the property requires.
func (p Property) Meaning() string { return meanings[p] }

// Liveness reports whether the property is about progress rather than safety.
func (p Property) Liveness() bool { return p == Availability || p == Recovery || p == Deadlines }
