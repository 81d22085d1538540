package httpapi

import (
	"context"
	"fmt"
	"net/http"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/strictjson"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/web"
)

// respond writes the outcome of a call of the service.
func respond[T any](h *Handler, q *web.Request, answer T, err error) error {
	if err != nil {
		return h.redirect(q, err)
	}
	web.WriteJSON(q.W, http.StatusOK, answer)
	return nil
}

func callerOf(q *web.Request) service.Caller {
	return service.Caller{Address: web.Client(q.Request), LeaderOnly: leaderOnly(q)}
}

func detailOf(q *web.Request) service.StatusDetail {
	return service.StatusDetail(q.Params.Has("activity"))
}

func (h *Handler) status(q *web.Request) error {
	own, err := h.service.Status(q.Context(), detailOf(q))
	return respond(h, q, own, err)
}

func (h *Handler) cluster(q *web.Request) error {
	all, err := h.service.ClusterStatus(q.Context(), detailOf(q))
	return respond(h, q, map[string][]*service.Status{"replicas": all}, err)
}

func (h *Handler) members(q *web.Request) error {
	all, err := h.service.Members(q.Context())
	return respond(h, q, all, err)
}

func readMember(q *web.Request) (m service.Member, err error) {
	b, err := q.ReadBody(kv.CommandBytesMax)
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
	all, err := h.service.AddMember(q.Context(), callerOf(q), m)
	return respond(h, q, all, err)
}

// updateMember changes the addresses of a member.
func (h *Handler) updateMember(q *web.Request) error {
	m, err := readMember(q)
	if err != nil {
		return err
	}
	return h.change(q, func(ctx context.Context, by service.Caller, id core.ReplicaID) (service.Members, error) {
		if m.ID != 0 && m.ID != id {
			return service.Members{}, web.BadRequest("the id in the body differs from the one in the path")
		}
		m.ID = id
		return h.service.UpdateMember(ctx, by, m)
	})
}

// changeMember promotes or demotes a member: ?promote or ?demote.
func (h *Handler) changeMember(q *web.Request) error {
	switch promote := q.Params.Has("promote"); {
	case promote == q.Params.Has("demote"):
		return web.BadRequest("POST wants ?promote or ?demote")
	case promote:
		return h.change(q, h.service.Promote)
	}
	return h.change(q, h.service.Demote)
}

func (h *Handler) removeMember(q *web.Request) error { return h.change(q, h.service.Remove) }

func (h *Handler) change(q *web.Request, change func(context.Context, service.Caller, core.ReplicaID) (service.Members, error)) error {
	id, err := service.ParseMemberID(q.PathValue("id"))
	if err != nil {
		return err
	}
	all, err := change(q.Context(), callerOf(q), id)
	return respond(h, q, all, err)
}

func (h *Handler) leader(q *web.Request) error {
	m, err := h.service.Leader(q.Context())
	return respond(h, q, m, err)
}

// transfer transfers leadership to the replica ?to=ID, or to the most up-to-date voter.
func (h *Handler) transfer(q *web.Request) (err error) {
	var to core.ReplicaID
	if q.Params.Has("to") {
		if to, err = service.ParseTarget(q.Params.Get("to")); err != nil {
			return err
		}
	}
	m, err := h.service.Transfer(q.Context(), callerOf(q), to)
	return respond(h, q, m, err)
}

// live succeeds as long as the replica has not failed.
func (h *Handler) live(q *web.Request) error {
	if err := h.service.Server.Err(); err != nil {
		return service.NewError("stopped", err.Error())
	}
	fmt.Fprintln(q.W, "ok")
	return nil
}

// ready succeeds if the replica is in touch with a leader, and has applied everything that was acknowledged before.
func (h *Handler) ready(q *web.Request) error {
	ctx, cancel := context.WithTimeout(q.Context(), service.RetryTime)
	defer cancel()
	if err := h.service.Server.Barrier(ctx); err != nil {
		return service.NewError("no_leader", "not ready: "+err.Error())
	}
	h.nameCluster(q.W)
	fmt.Fprintln(q.W, "ok")
	return nil
}
