package serversim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/probe"
)

// Decoder is implemented by a Workload whose commands and queries have one of plan.RequestTypes.
type Decoder interface {
	// Decode passes a command or query that a replica has accepted to [probe.UseFields]. It must not block or keep data.
	Decode(data []byte)
}

// Requested implements audit.Observer.
func (o *observer) Requested(data []byte, change *core.Change) {
	if change != nil {
		probe.UseFields(change)
	} else if decoder, ok := o.world.workload.(Decoder); ok {
		decoder.Decode(data)
	}
}
