package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/statuspage"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
)

// page serves the status page.
func (h *Handler) page(q *web.Request) error {
	c, err := h.survey(q.Context())
	if err != nil {
		return err
	}
	q.W.Header().Set("Content-Type", "text/html; charset=utf-8")
	return statuspage.Write(q.W, c)
}

// survey asks all members for their status, with their activity.
func (h *Handler) survey(ctx context.Context) (*statuspage.Cluster, error) {
	c := &statuspage.Cluster{Now: time.Now(), NoKeys: h.node.Store == nil}
	own, err := h.node.Server.Status(ctx)
	if err != nil {
		return nil, err
	}
	c.Members = node.MembersOf(&own.Configuration)
	c.Own, err = h.node.Status(ctx, node.Brief)
	if err != nil {
		return nil, err
	}
	c.Replicas, err = h.node.ClusterStatus(ctx, node.WithActivity)
	return c, err
}

// view is the data of an event of /v1/events.
type view struct {
	Leader   core.ReplicaID `json:"leader"`
	Replicas []viewRow      `json:"replicas"`
}

type viewRow struct {
	Replica core.ReplicaID `json:"replica"`
	Role    string         `json:"role"`
	Class   string         `json:"class"`
	Term    core.Term      `json:"term"`
	Commit  core.Index     `json:"commit"`
	Applied core.Index     `json:"applied"`
	// Lag is the number of committed entries that the replica has not applied yet.
	Lag   core.Index `json:"lag"`
	Links string     `json:"links"`
}

func viewOf(all []*node.Status) view {
	v := view{Leader: statuspage.Leader(all), Replicas: []viewRow{}}
	for _, s := range all {
		r := viewRow{Replica: s.Replica, Role: s.Role, Term: s.Term, Commit: s.Commit, Applied: s.Applied,
			Lag: statuspage.Lag(s, all), Links: statuspage.Links(s)}
		switch {
		case s.Error != "":
			r.Role, r.Class, r.Links, r.Lag = "no answer", "silent", "", 0
		case s.Replica == v.Leader:
			r.Class = "leader"
		}
		v.Replicas = append(v.Replicas, r)
	}
	return v
}

// eventInterval is the time between events. eventsMax keeps each response short, because a server that
// shuts down waits for it.
const (
	eventInterval = time.Second
	eventsMax     = 3
)

// events streams a few updates. The browser then reconnects.
func (h *Handler) events(q *web.Request) error {
	web.BeginStream(q.W, web.EventsType)
	out := http.NewResponseController(q.W)
	if _, err := fmt.Fprint(q.W, "retry: 200\n\n"); err != nil {
		return nil // the client has disconnected
	}
	for range eventsMax {
		all, err := h.node.ClusterStatus(q.Context(), node.Brief)
		if err != nil {
			return nil // this replica has stopped, or the request has timed out
		}
		text, err := json.Marshal(viewOf(all))
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(q.W, "data: %s\n\n", text); err != nil || out.Flush() != nil {
			return nil
		}
		if !ctxtime.Sleep(q.Context(), eventInterval) {
			return nil
		}
	}
	return nil
}
