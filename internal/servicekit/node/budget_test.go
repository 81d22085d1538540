package node

import (
	"context"
	"errors"
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// A large reply waits until others are released, and releases what it does not need. Small ones never wait.
func TestRoomForAnswers(t *testing.T) {
	budget := semaphore.NewWeighted(kv.ReplyBytesMax)
	first, second := Share{budget: budget, demand: new(demand)}, Share{budget: budget, demand: new(demand)}
	if !first.Fits(smallReplyBytes+1) || second.Fits(kv.ReplyBytesMax) || !second.Fits(smallReplyBytes) {
		t.Fatal("the budget should fit one large reply, and any number of small ones")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := second.Wait(ctx, kv.ReplyBytesMax); !errors.Is(err, ErrReplyBudget) {
		t.Fatalf("error %v, want %v", err, ErrReplyBudget)
	}
	waited := make(chan error)
	go func() { waited <- second.Wait(t.Context(), kv.ReplyBytesMax) }()
	first.Release()
	if err := <-waited; err != nil {
		t.Fatal(err)
	}
	second.keep(smallReplyBytes + 1)
	if !first.Fits(kv.ReplyBytesMax - smallReplyBytes - 1) {
		t.Error("it keeps more than it needs")
	}
	first.Release()
	second.Release()
	if !budget.TryAcquire(kv.ReplyBytesMax) {
		t.Error("something is missing at the end")
	}
}
