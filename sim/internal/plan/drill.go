package plan

// A Drill is a post-recovery check: the recovered cluster is asked for one thing, and must do it in time.
type Drill uint8

const (
	DrillNone       Drill = iota
	DrillTransfer         // leadership is transferred to another voter
	DrillUpdate           // see InCalm
	DrillSnapshot         // a replica must take a snapshot
	DrillBarrier          // see InCalm
	DrillStop             // the leader crashes, and another voter must take over
	DrillIsolate          // the leader is cut off; it must step down, and another voter must take over
	DrillPriority         // a voter of higher priority must take over
	DrillCalm             // messages are counted in an idle cluster, and then during single writes
	DrillCatchUp          // messages are counted while a replica catches up
	DrillExpire           // a key must expire in an idle cluster
	DrillResign           // the leader resigns, and must hand over
	DrillRemove           // a voter is removed, and must learn of it; a leader must hand over
	DrillStall            // the leader's disk stalls, and it must hand over
	DrillFound            // see InCalm
	DrillStream           // a replica must catch up from a snapshot in time, under load
	DrillLastResort       // half of the voters crash, and the leader must promote a learner that has not caught up
	DrillCount
)

// DrillNames holds the values of scenario.Scenario.Drill.
var DrillNames = [DrillCount]string{"", "transfer", "update", "snapshot", "barrier", "stop", "isolate", "priority",
	"calm", "catch-up", "expire", "resign", "remove", "stall", "found", "stream", "last-resort"}

// InCalm reports whether the calm checks what k stands for: that an address can be changed, that reads are answered, and that
// repaired replicas say so. These drills are not drawn. A saved scenario that names one ends in calm instead.
func (k Drill) InCalm() bool { return k == DrillUpdate || k == DrillBarrier || k == DrillFound }

// DrillBytes is more than all clients together write in a drill.
const DrillBytes = 1 << 20

// LastResortBytes is more than the entries that a learner must store, but cannot apply, in DrillLastResort.
const LastResortBytes = 2 << 10

// MayHavePriorities reports whether a member can ever have a priority, given those of the founders and the weights of the
// operator's requests.
func MayHavePriorities(founding []uint8, requests []uint32) bool {
	return len(founding) > 0 || (len(requests) > int(OpUpdate) && requests[OpUpdate] > 0)
}

// The values of scenario.Scenario.Calm, besides the empty one.
const (
	CalmSnapshot = "snapshot" // every member takes a snapshot
	CalmTransfer = "transfer" // leadership is transferred
	CalmChange   = "change"   // a voter is demoted, and promoted again
	CalmResync   = "resync"   // a follower's state is replaced by a snapshot
)

// CalmNames holds those values.
var CalmNames = [...]string{CalmSnapshot, CalmTransfer, CalmChange, CalmResync}
