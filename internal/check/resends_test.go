package check

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// streaming has replica 0 send replica 1 the chunk at offset of a snapshot up to 3, after so many ticks.
func (w *fakeWorld) streaming(ticks, offset uint64) {
	w.cores[0].peers = []core.Progress{{ID: 2, State: core.ProgressSnapshot, BootSince: w.born}}
	w.atOnce, w.cores[0].st.Clock = true, w.cores[0].st.Clock+ticks
	w.chunk(0, 1, 3, offset)
	w.look(0)
}

// holds has replica 1 say how much of that snapshot it holds.
func (w *fakeWorld) holds(bytes uint64) {
	m, s := w.message(core.KindInstallSnapshotResponse, 1, 0), w.snapshotAt(0, 3)
	m.InstallSnapshotResponse = core.InstallSnapshotResponse{Snapshot: s.EntryID, Checksum: s.Checksum, Received: bytes}
	w.receive(m)
}

// sendKnown has leader 0 send an entry that replica 1 has just said to hold.
func (w *fakeWorld) sendKnown() {
	w.send(w.heartbeat(0, 1, 3))
	m := w.message(core.KindAppendEntriesResponse, 1, 0)
	m.AppendEntriesResponse.Prev = 3
	w.receive(m)
	w.send(w.one(0, 1, 3))
}

var brokenRepeats = []breakage{
	{
		name: "a storm of appends", property: PropertyRetransmission, replica: 0, values: []string{"wasted"},
		breaks: func(w *fakeWorld) {
			w.cores[0].limits.InflightMessages = 4
			for range 2*4 + wasteFree + 2 {
				w.send(w.one(0, 1, 3))
			}
		},
	},
	{
		name: "more chunks than the window holds", property: PropertySnapshotWindow, replica: 0, values: []string{"120 bytes", "is 100"},
		breaks: func(w *fakeWorld) {
			w.cores[0].limits.SnapshotWindowBytes = 100
			for _, offset := range []uint64{0, 40, 80} {
				w.streaming(0, offset)
			}
		},
	},
	{
		name: "a chunk that is sent again at once", property: PropertySentOnce, replica: 0, values: []string{"5 ticks", "2 times", "6 ticks"},
		breaks: func(w *fakeWorld) { w.streaming(0, 0); w.streaming(5, 0) },
	},
	{
		name: "a chunk that is sent again and again", property: PropertySentOnce, replica: 0, values: []string{"6 ticks", "3 times", "12 ticks"},
		breaks: func(w *fakeWorld) { w.streaming(0, 0); w.streaming(6, 0); w.streaming(6, 0) },
	},
	{
		name: "a snapshot that begins anew", property: PropertySentOnce, replica: 0, values: []string{"40 bytes", "from 0 on"},
		breaks: func(w *fakeWorld) { w.holds(40); w.streaming(0, 0) },
	},
	{
		name: "a late answer that is believed", property: PropertySentOnce, replica: 0, values: []string{"80 bytes", "from 40 on again"},
		breaks: func(w *fakeWorld) {
			for _, offset := range []uint64{0, 40, 80} {
				w.holds(offset)
				w.streaming(1, offset)
			}
			w.holds(40)
			w.streaming(1, 40)
		},
	},
	{
		name: "entries that the peer has", property: PropertySentOnce, replica: 0, values: []string{"3 entries", "68 of them"},
		breaks: func(w *fakeWorld) {
			for i := core.Index(1); i <= 3; i++ {
				w.send(w.one(0, 1, i))
			}
			for range resentEntriesFree + 3 + 1 {
				w.sendKnown()
			}
		},
	},
}

// What a leader may send again: a few entries, a chunk whose answer is overdue, what a peer says that it does not hold,
// and everything to a peer that has started again or was silent for long.
func TestWhatMayBeSentAgain(t *testing.T) {
	w := settled(t, 3)
	for range resentEntriesFree {
		w.sendKnown()
	}
	w.silent()

	w.streaming(0, 0)
	w.streaming(6, 0)
	w.streaming(12, 0)
	w.holds(40)
	w.streaming(1, 40)
	w.streaming(6, 40)
	w.holds(0)
	w.streaming(1, 0)
	w.silent()

	w.cores[0].peers[0].State = core.ProgressProbe
	w.look(0)
	w.streaming(1, 0)
	w.silent()

	w.born = w.cores[0].st.Clock + 1
	w.streaming(1, 0)
	w.silent()
}

// A late response acknowledges a part of the chunk in flight. The rest is repeated when it is overdue, and the peer
// answers that it has started over. The leader must believe that.
func TestRewindAfterAPartlyAcknowledgedChunk(t *testing.T) {
	w := settled(t, 3)
	w.streaming(0, 0)
	w.holds(40)
	w.streaming(1, 40)
	w.holds(50)
	w.streaming(6, 50)
	w.holds(10)
	w.streaming(1, 10)
	w.silent()
}

// A removed peer restarts. The leader begins the transfer again, and forgets the peer in the same step.
func TestTransferToARestartedPeerThatLeaves(t *testing.T) {
	w := settled(t, 3)
	w.streaming(0, 0)
	for boot := range core.Boot(2) {
		m := w.message(core.KindAppendEntriesResponse, 1, 0)
		m.Boot = boot + 1
		w.receive(m)
	}
	w.cores[0].peers = nil
	w.chunk(0, 1, 3, 0)
	w.silent()
}

// A response from before a corruption of its sender's disk claims nothing. The corruption of another peer's disk is no excuse.
func TestClaimIsVoidOnlyAfterCorruptionOfItsSender(t *testing.T) {
	resendClaimedBytes := func(corrupted core.ReplicaID) *fakeWorld {
		w := settled(t, 3)
		w.cores[0].peers = []core.Progress{{ID: corrupted, MissingBoot: 2}}
		w.holds(40)
		w.streaming(0, 0)
		return w
	}

	const sender, otherPeer = 2, 3
	resendClaimedBytes(sender).silent()
	resendClaimedBytes(otherPeer).fired(PropertySentOnce, 0, "40 bytes", "from 0 on")
}
