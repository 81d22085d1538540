package httpapi

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/web"
	"github.com/seaworthy-raft/seaworthy/server"
)

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Parse(pageText))

// view is the content of the status page, and of each event that updates it.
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

func viewOf(all []*service.Status) view {
	v := view{Replicas: []viewRow{}}
	committed, term := core.Index(0), core.Term(0)
	for _, s := range all {
		committed = max(committed, s.Commit)
		if s.Role == core.RoleLeader.String() && s.Term >= term {
			v.Leader, term = s.Replica, s.Term
		}
	}
	for _, s := range all {
		r := viewRow{Replica: s.Replica, Role: s.Role, Term: s.Term, Commit: s.Commit, Applied: s.Applied,
			Lag: committed - s.Applied}
		up := 0
		for _, k := range s.Peers {
			if k.State == server.LinkConnected {
				up++
			}
		}
		r.Links = fmt.Sprintf("%d of %d", up, len(s.Peers))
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

// page serves the status page, which shows the leader and each replica's progress. Without JavaScript it is static.
func (h *Handler) page(q *web.Request) error {
	all, err := h.service.ClusterStatus(q.Context())
	if err != nil {
		return err
	}
	q.W.Header().Set("Content-Type", "text/html; charset=utf-8")
	return pageTemplate.Execute(q.W, viewOf(all))
}

// eventInterval is the time between updates of the page. eventsMax keeps each response short, because a server that
// shuts down waits for it.
const (
	eventInterval = time.Second
	eventsMax     = 3
)

// events streams a few updates. The browser then reconnects.
func (h *Handler) events(q *web.Request) error {
	q.W.Header().Set("Content-Type", "text/event-stream")
	out := http.NewResponseController(q.W)
	if _, err := fmt.Fprint(q.W, "retry: 200\n\n"); err != nil {
		return nil // the client has disconnected
	}
	for range eventsMax {
		all, err := h.service.ClusterStatus(q.Context())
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
		select {
		case <-q.Context().Done():
			return nil
		case <-time.After(eventInterval):
		}
	}
	return nil
}
