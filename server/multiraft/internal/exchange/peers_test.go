package exchange

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
)

func TestRequestDuringCloseTakesNoSlot(t *testing.T) {
	ps := NewPeers(Config{ServingMax: 1, Tasks: tasks.NewRunner(IsPermanent)})
	ps.Tasks.Cancel()
	if refusal := ps.Accept(nil); refusal != 0 || ps.IsServing() {
		t.Errorf("Accept() = %v, and a slot is taken: %t", refusal, ps.IsServing())
	}
}
