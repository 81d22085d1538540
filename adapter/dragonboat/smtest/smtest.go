// Package smtest tests an unchanged statemachine.IStateMachine of github.com/lni/dragonboat/v4 in simulated clusters.
//
//	func TestStateMachine(t *testing.T) {
//		smtest.Run(t, smtest.Spec[*counter]{New: newCounter, Command: command})
//	}
package smtest

import (
	"testing"

	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat"
	"github.com/seaworthy-raft/seaworthy/adapter/internal/reply"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// A Spec describes a state machine of type S. See simtest.Spec for its fields.
//
// Lookup gets each query as a []byte. If it expects another type, set Read to a function that calls it. Model sees
// replies as [dragonboat.Machine] encodes them, except that simtest.Format takes the place of JSON.
type Spec[S statemachine.IStateMachine] = simtest.Spec[S]

// Run tests a state machine as simtest.Machine does, calling it as [dragonboat.Machine] describes.
func Run[S statemachine.IStateMachine](t *testing.T, spec Spec[S]) {
	t.Helper()
	simtest.Adapted(t, spec, adapter[S]())
}

// Fuzz lets go test -fuzz choose the commands of a state machine, as simtest.FuzzMachine does.
func Fuzz[S statemachine.IStateMachine](f *testing.F, spec Spec[S]) {
	f.Helper()
	simtest.FuzzAdapted(f, spec, adapter[S]())
}

func adapter[S statemachine.IStateMachine]() simtest.Adapter[S] {
	encode := func(result any) []byte { return reply.Encode(result, simtest.Format) }
	return simtest.Adapter[S]{
		Wrap:  func(sm S) simtest.StateMachine { return &dragonboat.Machine{SM: sm, Encode: encode} },
		Apply: "Update", Query: "Lookup", Snapshot: "SaveSnapshot", WriteTo: "SaveSnapshot", Restore: "RecoverFromSnapshot",
		SnapshotHeader: 16, // the magic and the number of files
	}
}
