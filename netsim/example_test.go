package netsim_test

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/netsim"
)

// Three ends in a network with a latency of 1 to 3 ms, until end 2 is partitioned from the others. The caller keeps the
// clock, and delivers each packet at its time.
func Example() {
	n := netsim.New(netsim.Seeded(7), netsim.Link{Base: 1e6, Jitter: 2e6}, 3)
	send := func(now uint64, from, to netsim.End) {
		var out [2]netsim.Delivery
		if n.Send(now, netsim.Packet{From: from, To: to, Size: 100}, &out) == 0 {
			fmt.Printf("%d to %d: lost by %v\n", from, to, n.Lost())
			return
		}
		fmt.Printf("%d to %d: arrives within 3 ms: %t\n", from, to, out[0].At-now < 3e6)
	}
	send(0, 0, 1)
	n.Partition(netsim.Isolate(3, 2))
	send(5e6, 0, 1)
	send(5e6, 0, 2)
	// Output:
	// 0 to 1: arrives within 3 ms: true
	// 0 to 1: arrives within 3 ms: true
	// 0 to 2: lost by partition
}
