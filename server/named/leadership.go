package named

import (
	"sync"

	"github.com/seaworthy-raft/seaworthy/server"
)

// Leadership returns the leader that this node knows now, without blocking. To follow changes, call it again whenever Changed
// is closed, until [Node.Done] is. Unlike the method of server.Server, it can be called at any time, and follows the node
// from one replica to the next.
//
// While [Node.Replica] fails, Leader and Term are zero, and Leads is unset. Two nodes can briefly both report Leads; see
// server.Server.Leadership.
func (n *Node[M]) Leadership() server.Leadership {
	feed := &n.leadership
	feed.mu.Lock()
	defer feed.mu.Unlock()

	var now server.Leadership
	r, err := n.serving()
	if err == nil {
		now = r.Leadership()
	}

	now.Changed = nil // the replica's own channel would never be closed after that replica has stopped
	if now != feed.latest {
		close(feed.changed)
		feed.changed = make(chan struct{})
		feed.latest = now
	}
	now.Changed = feed.changed
	return now
}

// A leadershipFeed holds the latest result of Node.Leadership, so that the next different one can close its channel.
type leadershipFeed struct {
	woken chan struct{} // has an element if the node has begun or ceased to serve

	mu      sync.Mutex
	latest  server.Leadership // without Changed
	changed chan struct{}
}

func (f *leadershipFeed) init() {
	f.woken = make(chan struct{}, 1)
	f.changed = make(chan struct{})
}

func (f *leadershipFeed) wake() {
	select {
	case f.woken <- struct{}{}:
	default:
	}
}

// watchLeadership calls Leadership whenever its result may have changed, which closes the channel that callers wait on.
func (n *Node[M]) watchLeadership() {
	for n.ctx.Err() == nil {
		// The replica's channel is taken first, so that a change after the next call is not missed.
		var changed <-chan struct{}
		if r := n.running(); r != nil {
			changed = r.Leadership().Changed
		}
		n.Leadership()

		select {
		case <-changed:
		case <-n.leadership.woken:
		case <-n.ctx.Done():
		}
	}
	n.Leadership()
}
