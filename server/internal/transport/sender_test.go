package transport

import (
	"bytes"
	"net"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/coretest"
)

// soleLeader returns the only voter of a cluster, once it has elected itself.
func soleLeader(t *testing.T) *core.Raft {
	t.Helper()
	disk := coretest.NewDisk(core.Configuration{Voters: []core.ReplicaID{1}, Members: []core.Member{{ID: 1, Address: "127.0.0.1:7000"}}})
	boot, state := disk.Start()
	raft, err := core.New(core.Config{ID: 1, Cluster: 1, Boot: boot, ElectionTicks: 10, HeartbeatTicks: 2, Limits: core.DefaultLimits()}, state)
	if err != nil {
		t.Fatal(err)
	}

	var out core.Ready
	inputs := []core.Input{{Kind: core.InputTick, Ticks: 20}}
	for i := 0; i < len(inputs); i++ {
		if err := raft.Step(&inputs[i], &out); err != nil {
			t.Fatal(err)
		}
		inputs = append(inputs, disk.Write(&out)...)
	}
	if role := raft.SoftState().Role; role != core.RoleLeader {
		t.Fatalf("the only voter is a %v", role)
	}
	return raft
}

// The reading that went with a heartbeat may be dropped, or travel over the other connection. A follower that got a read index
// without it would serve the read with an old log time, and overstate times to live.
func TestEveryReadIndexCarriesTheClock(t *testing.T) {
	raft := soleLeader(t)
	term := raft.SoftState().Term
	clock := appendControlFrame(nil, FrameClock, uint64(term), raft.Status().Clock)
	own, _ := net.Pipe()
	defer own.Close()
	k := &Sender{Link: &Link{t: &Transport{handler: &peer{}}}}
	k.serving.Store(newConn(own, k.Link, &Hello{}, Build{}))

	for i, c := range []struct {
		kind      core.MessageKind
		wantClock bool
	}{
		{core.KindAppendEntries, true},
		{core.KindAppendEntries, false}, // a second heartbeat within the tick
		{core.KindReadIndexResponse, true},
		{core.KindReadIndexResponse, true},
	} {
		k.next = nil
		k.Send(&core.Message{Kind: c.kind, From: 1, To: 2, Term: term}, raft, 0)
		if got := bytes.HasPrefix(k.next, clock); got != c.wantClock {
			t.Errorf("message %d (%v) follows the clock: %t, want %t", i, c.kind, got, c.wantClock)
		}
	}

	// The link may connect before the frames are flushed.
	k.serving.Store(nil)
	k.next = nil
	k.Send(&core.Message{Kind: core.KindReadIndexResponse, From: 1, To: 2, Term: term}, raft, 0)
	if !bytes.HasPrefix(k.next, clock) {
		t.Error("without a connection, a read index does not follow the clock")
	}
}
