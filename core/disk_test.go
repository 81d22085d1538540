package core

import "testing"

// The two timelines at the top of disk.go.
func TestDiskTimelines(t *testing.T) {
	type moment struct {
		tick         int
		wait, shared uint32
		noops        Index
		stalled      bool
		alone        bool
	}
	for _, tt := range []struct {
		name          string
		followersHang bool
		moments       []moment
	}{
		{"only the leader's disk hangs", false, []moment{
			{tick: 4, wait: 4, shared: 4},
			{tick: 23, wait: 23, shared: 4},
			{tick: 24, wait: 24, shared: 4, noops: 1},
			{tick: 28, wait: 28, shared: 8, noops: 1},
			{tick: 47, wait: 47, shared: 8, noops: 1},
			{tick: 48, wait: 48, shared: 8, noops: 1, stalled: true, alone: true},
		}},
		{"all disks hang", true, []moment{
			{tick: 24, wait: 24, shared: 4, noops: 1},
			{tick: 48, wait: 48, shared: 28, noops: 1},
			{tick: 299, wait: 299, shared: 279, noops: 1},
			{tick: 300, wait: 300, shared: 280, noops: 1, stalled: true},
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			const latency, never = 4, 1 << 20
			hangs := map[ReplicaID]bool{}
			d := newSlowDisks(t, 3, func(id ReplicaID) int {
				if hangs[id] {
					return never
				}
				return latency
			})
			for _, id := range d.ids {
				r := d.replicas[id]
				r.cfg.ElectionTicks = 30
				r.requested.electionTicks = 30
				r.agreed.electionTicks = 30
				r.leaseTicks = 30
			}
			d.begin()
			l := d.leader()
			leader := d.replicas[l].Raft
			for tag := range uint64(2 * stallWrites) {
				d.propose(l, tag)
				d.settle()
				d.pass(2 * latency)
			}

			hangs[l] = true
			d.propose(l, 100)
			d.settle()
			start, proposed := d.now, leader.log.lastIndex()
			for _, want := range tt.moments {
				for d.now-start < want.tick {
					d.pass(1)
					if tt.followersHang && d.now-start == latency {
						hangs = map[ReplicaID]bool{1: true, 2: true, 3: true}
					}
				}

				got := moment{
					tick:    want.tick,
					wait:    leader.disk.waitTicks,
					shared:  leader.disk.sharedTicks,
					noops:   leader.log.lastIndex() - proposed,
					stalled: leader.diskStalled(),
					alone:   leader.diskStalledAlone(),
				}
				if got != want || leader.transfer.active() != want.alone {
					t.Fatalf("got %+v and the transfer %+v, want %+v", got, leader.transfer, want)
				}
			}
		})
	}
}
