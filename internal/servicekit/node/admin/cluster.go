package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/input/strictjson"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/statuspage"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/server"
)

// respond writes the outcome of a call of the service.
func respond[T any](q *web.Request, answer T, err error) error {
	if err != nil {
		return q.Redirect(err)
	}
	web.WriteJSON(q.W, http.StatusOK, answer)
	return nil
}

func callerOf(q *web.Request) node.Caller {
	return node.Caller{Address: q.RemoteAddr, LeaderOnly: q.LeaderOnly()}
}

func detailOf(q *web.Request) node.StatusDetail {
	return node.StatusDetail(q.Params.Has("activity"))
}

func (h *Handler) status(q *web.Request) error {
	own, err := h.node.Status(q.Context(), detailOf(q))
	return respond(q, own, err)
}

func (h *Handler) cluster(q *web.Request) error {
	c, err := h.survey(q.Context())
	if err != nil {
		return q.Redirect(err)
	}

	report := statuspage.Report{Replicas: c.Replicas, Problems: c.Problems()}
	if detailOf(q) == node.Brief { // the problems have needed the activity, but the client does not
		for _, s := range report.Replicas {
			s.Activity = nil
		}
	}
	return respond(q, report, nil)
}

func (h *Handler) members(q *web.Request) error {
	all, err := h.node.Members(q.Context())
	return respond(q, all, err)
}

func readMember(q *web.Request) (m node.Member, err error) {
	b, err := q.ReadBody(node.MessageBytesMax)
	if err != nil {
		return m, err
	}
	if err := strictjson.Unmarshal(b, &m); err != nil {
		return m, web.BadRequest(err.Error())
	}
	return m, nil
}

func (h *Handler) addMember(q *web.Request) error {
	m, err := readMember(q)
	if err != nil {
		return err
	}
	all, err := h.node.AddMember(q.Context(), callerOf(q), m)
	return respond(q, all, err)
}

// updateMember changes the addresses of a member.
func (h *Handler) updateMember(q *web.Request) error {
	m, err := readMember(q)
	if err != nil {
		return err
	}
	return h.change(q, func(ctx context.Context, by node.Caller, id core.ReplicaID) (node.Members, error) {
		if m.ID != 0 && m.ID != id {
			return node.Members{}, web.BadRequest("the id in the body differs from the one in the path")
		}
		m.ID = id
		return h.node.UpdateMember(ctx, by, m)
	})
}

// changeMember promotes or demotes a member: ?promote or ?demote.
func (h *Handler) changeMember(q *web.Request) error {
	switch promote := q.Params.Has("promote"); {
	case promote == q.Params.Has("demote"):
		return web.BadRequest("POST requires ?promote or ?demote")
	case promote:
		return h.change(q, h.node.Promote)
	}
	return h.change(q, h.node.Demote)
}

func (h *Handler) removeMember(q *web.Request) error { return h.change(q, h.node.Remove) }

func (h *Handler) change(q *web.Request, change func(context.Context, node.Caller, core.ReplicaID) (node.Members, error)) error {
	id, err := node.ParseMemberID(q.PathValue("id"))
	if err != nil {
		return err
	}
	all, err := change(q.Context(), callerOf(q), id)
	return respond(q, all, err)
}

// repair replaces this replica's state with the leader's. It takes as long as the state is large, so it has no timeout,
// and is abandoned if the client disconnects.
func (h *Handler) repair(q *web.Request) error {
	id, err := node.ParseMemberID(q.PathValue("id"))
	if err != nil {
		return err
	}
	conn := http.NewResponseController(q.W)
	_, _ = conn.SetReadDeadline(time.Time{}), conn.SetWriteDeadline(time.Time{}) // not supported by test recorders
	repaired, err := h.node.Repair(q.Context(), callerOf(q), id)
	return respond(q, repaired, err)
}

func (h *Handler) leader(q *web.Request) error {
	m, err := h.node.Leader(q.Context())
	return respond(q, m, err)
}

// transfer transfers leadership to the replica ?to=ID, or to the most up-to-date voter.
func (h *Handler) transfer(q *web.Request) (err error) {
	var to core.ReplicaID
	if q.Params.Has("to") {
		if to, err = node.ParseTarget(q.Params.Get("to")); err != nil {
			return err
		}
	}
	m, err := h.node.Transfer(q.Context(), callerOf(q), to)
	return respond(q, m, err)
}

// live succeeds unless the replica has failed or is stuck.
func (h *Handler) live(q *web.Request) error {
	if err := h.node.Server.Live(); err != nil {
		return node.NewError("stopped", err.Error())
	}
	fmt.Fprintln(q.W, "ok")
	return nil
}

// ready succeeds if the replica is in touch with a leader, and has applied everything that was acknowledged before.
func (h *Handler) ready(q *web.Request) error {
	// A diverged replica has an error code of its own, which the barrier yields.
	unfit := h.node.Server.Unfit()
	if unfit != "" && !h.node.Server.Divergence().Stopped && q.URL.Query().Get("exclude") != "fitness" {
		return node.NewError("no_leader", "not ready: this replica cannot do its work, because "+unfit)
	}

	ctx, cancel := context.WithTimeout(q.Context(), node.RetryTime)
	defer cancel()
	if err := h.node.Server.Barrier(ctx); errors.Is(err, server.ErrDiverged) {
		return err
	} else if err != nil {
		return node.NewError("no_leader", "not ready: "+err.Error())
	}
	h.NameCluster(q.W)
	fmt.Fprintln(q.W, "ok")
	if h.node.Server.Divergence().Alarm { // to fail here could take every replica out of service
		fmt.Fprintln(q.W, "alarm: the states of some replicas differ; see kvctl status")
	}
	return nil
}
