package server

import "testing"

// A lane that is empty after each of its large commands must not take every turn from one in which small commands wait.
func TestEmptyLaneDoesNotTakeEveryTurn(t *testing.T) {
	const turns = 1000
	for _, machineBound := range []bool{false, true} {
		for _, bytes := range []int{16 << 10, 512 << 10} {
			q := proposalQueue{machineBound: machineBound, lanes: []lane{{}, {from: 2, waiting: []*request{{}}}}}
			local, remote := &q.lanes[0], &q.lanes[1]
			large, admitted := &request{data: make([]byte, bytes)}, 0
			q.add(large)
			for range turns {
				if q.nextLane() == remote {
					q.turn = remote.turn
					remote.turn += commandCostBytes
					continue
				}
				admitted++
				q.charge(large)
				local.waiting = nil
				q.add(large)
			}

			// Lanes share a state machine by commands, and links by bytes.
			want := turns / 2
			if !machineBound {
				want = turns * commandCostBytes / (bytes + 2*commandCostBytes)
			}
			if admitted < want || admitted > want+1 {
				t.Errorf("bound by the state machine: %t; %d commands of %d bytes were admitted, want %d", machineBound, admitted, bytes, want)
			}
		}
	}
}
