package plan

// A Drill is a post-recovery check: the recovered cluster is asked for one thing, and must do it in time.
type Drill uint8

const (
	DrillNone     Drill = iota
	DrillTransfer       // leadership is transferred to another voter
	DrillUpdate         // a member gets a new address, which all members must report
	DrillSnapshot       // a replica must take a snapshot
	DrillBarrier        // a replica must answer a read
	DrillStop           // the leader crashes, and another voter must take over
	DrillIsolate        // the leader is cut off; it must step down, and another voter must take over
	DrillPriority       // a voter of higher priority must take over
	DrillCalm           // messages are counted in an idle cluster, and then during single writes
	DrillCatchUp        // messages are counted while a replica catches up
	DrillExpire         // a key must expire in an idle cluster
	DrillResign         // the leader resigns, and must hand over
	DrillRemove         // a voter is removed, and must learn of it; a leader must hand over
	DrillStall          // the leader's disk stalls, and it must hand over
	DrillFound          // replicas that have recovered their missing entries must say so
	DrillStream         // a replica must catch up from a snapshot in time, under load
	DrillCount
)

// DrillNames holds the values of scenario.Scenario.Drill.
var DrillNames = [DrillCount]string{"", "transfer", "update", "snapshot", "barrier", "stop", "isolate", "priority",
	"calm", "catch-up", "expire", "resign", "remove", "stall", "found", "stream"}

// The values of scenario.Scenario.Calm, besides the empty one.
const (
	CalmSnapshot = "snapshot" // every member takes a snapshot
	CalmTransfer = "transfer" // leadership is transferred
	CalmChange   = "change"   // a voter is demoted, and promoted again
	CalmResync   = "resync"   // a follower's state is replaced by a snapshot
)

// CalmNames holds those values.
var CalmNames = [...]string{CalmSnapshot, CalmTransfer, CalmChange, CalmResync}
