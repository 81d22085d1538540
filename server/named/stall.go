package named

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
)

const stallAdvice = "If half of the voters or more have lost their directories, choose the survivor with the most data. Stop all " +
	"nodes, make sure that it is among the Founders of each, call named.Rescue with its rescue ID, and start it. Then empty the " +
	"other directories, and start those nodes. If the cluster has never served, empty them all instead"

// A stall is a time in which a replica has no leader.
type stall struct {
	since    time.Time
	rescueID string
	logged   string // the latest rescueID in the log
}

func lacksLeader(status *server.Status) bool {
	return status.Leader == 0 || (status.Leader != status.ID && status.Silence > askTimeout)
}

// watchStall logs the rescue ID of a replica that has lacked a leader for longer than an election takes. The lost voters may
// never answer again, so it does not wait for proof that they are wiped.
func (n *Node[M]) watchStall(r *running[M], status *server.Status) {
	s := &n.stall
	if !lacksLeader(status) {
		*s = stall{}
		return
	}
	if s.since.IsZero() {
		s.since = time.Now()
	}

	id, err := r.record.rescueID(n.config.Server.Dir, status.Last)
	if err != nil {
		id = "unknown: " + err.Error()
	}
	s.rescueID = id
	if id != s.logged && time.Since(s.since) >= adviceWait {
		s.logged = id
		n.config.Server.Logger.Warn("this node has no leader. "+stallAdvice, "name", n.config.Name, "rescue_id", id)
	}
}
