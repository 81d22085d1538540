package named

import "github.com/seaworthy-raft/seaworthy/core"

// Leadership returns a channel that receives true when this node becomes the leader, and false when it ceases to be or stops.
// It is the counterpart of LeaderCh in hashicorp/raft. A node counts as the leader only while [Node.Replica] succeeds.
//
// Every call returns the same channel, which outlives the node's replicas and is never closed, so give it one receiver. It
// holds only the latest change: a slow receiver may get true twice in a row, and then has lost leadership in between.
//
// Two nodes can briefly both believe that they lead; see server.Server.Leadership.
func (n *Node[M]) Leadership() <-chan bool { return n.leadership.changes }

// A leadershipFeed is the sending side of Node.Leadership.
type leadershipFeed struct {
	changes chan bool
	woken   chan struct{} // has an element if the node has begun or ceased to serve
	led     core.Term     // the term of the latest true, or zero after a false; only watchLeadership uses it
}

func (f *leadershipFeed) init() {
	f.changes = make(chan bool, 1)
	f.woken = make(chan struct{}, 1)
}

func (f *leadershipFeed) wake() {
	select {
	case f.woken <- struct{}{}:
	default:
	}
}

// report notes the term in which the node leads, or zero, and sends any change.
func (f *leadershipFeed) report(leads core.Term) {
	if leads == f.led {
		return
	}
	f.led = leads

	// There is no other sender, so the channel has space once its old value is gone.
	select {
	case <-f.changes:
	default:
	}
	f.changes <- leads != 0
}

// watchLeadership follows the leadership of one replica after another.
func (n *Node[M]) watchLeadership() {
	for n.ctx.Err() == nil {
		var leads core.Term
		var changed <-chan struct{}
		if r, err := n.serving(); err == nil {
			leadership := r.Leadership()
			changed = leadership.Changed
			if leadership.Leads {
				leads = leadership.Term
			}
		}
		n.leadership.report(leads)

		select {
		case <-changed:
		case <-n.leadership.woken:
		case <-n.ctx.Done():
		}
	}
	n.leadership.report(0)
}
