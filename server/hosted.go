package server

import (
	"context"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// hosted shows a replica to the multiraft.Host that runs it. It implements serverenv.Replica, partly through the transport.
type hosted struct {
	*transport.Transport
	id      core.ReplicaID
	dir     *datadir.Dir
	storage datadir.Storage

	published *published
	forwarder *forwarder
}

func (h *hosted) View() serverenv.View {
	lead, m := h.published.leadership(), h.published.membership()
	v := serverenv.View{Term: lead.term, Latest: &m.latest, Committed: &m.committed}
	v.Commit = h.published.commit()
	v.Lost = h.published.isLost()
	v.Joining = h.published.isJoining()
	if lead.leader == h.id || (lead.leader != 0 && h.Link(lead.leader).Conn() != nil) {
		v.Leader = lead.leader
	}
	return v
}

func (h *hosted) SetForwarding(on bool) { h.forwarder.stopping.Store(!on) }

func (h *hosted) FinishForwarding(ctx context.Context) { h.forwarder.finish(ctx) }

func (h *hosted) HasMet(id core.ReplicaID) bool { return h.dir.Identity().Met[id] != "" }

func (h *hosted) RecoveryIndex() core.Index { return h.dir.Identity().Recovery.Index }

func (h *hosted) LogID() logtail.Life {
	life, _ := h.storage.Identity()
	return life
}
