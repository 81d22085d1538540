package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
)

func TestBlockedReplicaMustSaySo(t *testing.T) {
	w, _ := quietWorld(t, 1, nil)
	mon := w.hosts[(w.leader()+1)%3].checks()
	mon.diskFull = true
	mon.blocked.beforeAppend()

	response := core.Message{Kind: core.KindAppendEntriesResponse}
	response.AppendEntriesResponse = core.AppendEntriesResponse{Sent: 1, Blocked: true}
	mon.blocked.checkResponseSent(&response)
	if w.failure != nil {
		t.Fatalf("with the flag: %+v", *w.failure)
	}

	response.AppendEntriesResponse.Blocked = false
	mon.blocked.checkResponseSent(&response)
	if w.failure == nil || w.failure.Property != check.PropertyTrueMessages.Name {
		t.Errorf("without the flag: %+v", w.failure)
	}
}
