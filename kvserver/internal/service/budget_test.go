package service

import (
	"context"
	"errors"
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// A large answer waits until others have been taken, and gives back what it does not need. Small ones never wait.
func TestRoomForAnswers(t *testing.T) {
	room := semaphore.NewWeighted(kv.ReplyBytesMax)
	first, second := Share{room: room}, Share{room: room}
	if !first.Fits(answerSmall+1) || second.Fits(kv.ReplyBytesMax) || !second.Fits(answerSmall) {
		t.Fatal("there is room for one large answer, and for any number of small ones")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := second.Wait(ctx, kv.ReplyBytesMax); !errors.Is(err, ErrReplies) {
		t.Fatalf("error %v, want %v", err, ErrReplies)
	}
	waited := make(chan error)
	go func() { waited <- second.Wait(t.Context(), kv.ReplyBytesMax) }()
	first.Release()
	if err := <-waited; err != nil {
		t.Fatal(err)
	}
	if second.keep(answerSmall + 1); !first.Fits(kv.ReplyBytesMax - answerSmall - 1) {
		t.Error("it keeps more than it needs")
	}
	first.Release()
	second.Release()
	if !room.TryAcquire(kv.ReplyBytesMax) {
		t.Error("something is missing at the end")
	}
}
