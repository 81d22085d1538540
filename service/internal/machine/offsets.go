package machine

import (
	"github.com/seaworthy-raft/seaworthy/service/internal/offsets"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// A cluster that v0.9.0 has founded may have fixed offsets; see package offsets. A flag in its initial state says so, and
// each snapshot repeats that flag. The cluster keeps it permanently, because its log would otherwise replay to another
// state, and an argument would no longer find a stored map key. No other release sets the flag.

// afterDecoding returns the Entry.Decoded of this cluster.
func (m *Machine) afterDecoding() func(argument values.Pointer) {
	if m.fixedZones {
		return offsets.Fix
	}
	return nil
}

func flagByte(set bool) byte {
	if set {
		return 1
	}
	return 0
}
