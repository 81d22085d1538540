package servertest_test

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

// This test starts three replicas of the key-value store. Any other replica.StateMachine works in the same way.
func ExampleStart() {
	_ = func(t *testing.T) { // func TestCluster(t *testing.T)
		limits := kv.DefaultLimits()
		cluster := servertest.Start(t, kv.New(limits), kv.New(limits), kv.New(limits))
		command := kv.AppendCommand(nil, &kv.Command{Op: kv.OpIncrement, Key: []byte("voyages"), Delta: 1})
		encoded, err := cluster.Do(t.Context(), command, false)
		if err != nil {
			t.Fatal(err)
		}
		var reply kv.Reply
		if err := kv.DecodeReply(encoded, &reply); err != nil || reply.Number != 1 {
			t.Errorf("the increment returned %d, %v; want 1", reply.Number, err)
		}
	}
}
