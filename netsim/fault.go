package netsim

// Fault is a kind of fault. It is counted each time it affects a packet, not when it is set up.
type Fault uint8

const (
	FaultLoss      Fault = iota // lost by a rule
	FaultDuplicate              // delivered twice
	FaultReorder                // delayed, so that others may overtake
	FaultStraggle               // delayed by up to Rule.Straggle
	FaultCorrupt                // corrupted
	FaultPartition              // lost, because the partition has no such link
	FaultClog                   // held back
	FaultBandwidth              // had to wait for previous packets
	FaultOverflow               // dropped, because the queue or the clog was full
	FaultConnDelay              // data on a connection, delayed
	FaultConnCut                // a connection, cut
	faults
)

var faultNames = [faults]string{
	"loss", "duplicate", "reorder", "straggle", "corrupt", "partition",
	"clog", "bandwidth", "overflow", "client-delay", "client-cut",
}

func (f Fault) String() string { return faultNames[f] }

// Counts says how often each kind of fault has occurred. Index it by Fault.
type Counts [faults]uint64

// faultOf maps a fate to the fault that it is counted as.
var faultOf = [...]Fault{
	fateLost:       FaultLoss,
	fateDuplicated: FaultDuplicate,
	fateReordered:  FaultReorder,
	fateStraggling: FaultStraggle,
	fateCorrupted:  FaultCorrupt,
}
