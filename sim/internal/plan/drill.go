package plan

// A drill asks something of a cluster that has recovered, and demands that it is done in time; docs/promises.md has what is owed.
// While there are faults everything may be refused or take long, so nothing else notices a replica that never does it.
type Drill uint8

const (
	DrillNone     Drill = iota
	DrillTransfer       // another voter is to lead
	DrillUpdate         // a member gets another address, and all are to be told
	DrillSnapshot       // a replica is to take a snapshot
	DrillBarrier        // a replica is to read
	DrillStop           // the leader ends, and another voter is to lead
	DrillIsolate        // the leader is cut off: another voter is to lead, and it has to notice
	DrillPriority       // a voter of higher priority is to lead
	DrillCalm           // nothing is asked, and then one write after another: spending.go
	DrillCatchUp        // a replica misses some writes, and gets them: spending.go
	DrillExpire         // a key is to expire: deadlines_kv.go
	DrillCount
)

// drillNames are the drills as Scenario.Drill has them.
var DrillNames = [DrillCount]string{"", "transfer", "update", "snapshot", "barrier", "stop", "isolate", "priority", "calm", "catch-up", "expire"}
