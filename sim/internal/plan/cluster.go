package plan

import "github.com/seaworthy-raft/seaworthy/core"

// ClusterID is the ID of every simulated cluster.
const ClusterID core.ClusterID = 1

// ClockExact is the rate of a clock that keeps true time, in parts per million.
const ClockExact = 1_000_000

// TrueDriftPPM returns how much faster than another a clock can be, in parts per million, if each is off by up to ppm.
func TrueDriftPPM(ppm uint32) uint32 {
	p := uint64(ppm)
	return uint32((2*p*ClockExact + ClockExact - p - 1) / (ClockExact - p))
}
