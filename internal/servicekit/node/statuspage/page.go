// Package statuspage finds the problems of a cluster in the statuses of its members, and renders its status page.
package statuspage

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Cluster is what one replica has learned about its cluster.
type Cluster struct {
	// Own is the status of the replica that serves the page.
	Own *node.Status
	// Members may be nil if they are unknown. The quorum is not checked then.
	Members []node.Member
	// Replicas has the status of each member, with its activity.
	Replicas []*node.Status
	Now      time.Time
	// NoKeys is set if the state machine is not a key-value store.
	NoKeys bool
}

// Leader returns the replica that leads in the highest term, or zero.
func Leader(all []*node.Status) (leader core.ReplicaID) {
	var term core.Term
	for _, s := range all {
		if s.Role == core.RoleLeader.String() && s.Term >= term {
			leader, term = s.Replica, s.Term
		}
	}
	return leader
}

// Lag returns the number of committed entries that a replica has not applied yet.
func Lag(s *node.Status, all []*node.Status) core.Index {
	committed := s.Applied
	for _, other := range all {
		committed = max(committed, other.Commit)
	}
	return committed - s.Applied
}

// Links says how many of its peers a replica is connected to.
func Links(s *node.Status) string {
	up := 0
	for _, k := range s.Peers {
		if k.State == server.LinkConnected {
			up++
		}
	}
	return fmt.Sprintf("%d of %d", up, len(s.Peers))
}

func (c *Cluster) member(id core.ReplicaID) node.Member {
	for _, m := range c.Members {
		if m.ID == id {
			return m
		}
	}
	return node.Member{}
}

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{
	"bytes": func(n int64) string { return humanize.IBytes(uint64(n)) },
	"count": func(n uint64) string { return humanize.Comma(int64(n)) },
	"entry": func(i core.Index) string { return humanize.Comma(int64(i)) },
}).Parse(pageText))

// page is the input of the template.
type page struct {
	*Cluster
	Leader   core.ReplicaID
	Problems []Problem
	Charts   []chart
	Rows     []row
	Events   []event
}

type row struct {
	*node.Status
	Member node.Member
	Lag    core.Index
	Links  string
}

// SinceSnapshot returns the number of entries after the latest snapshot.
func (r row) SinceSnapshot() core.Index { return r.Last - min(r.Snapshot, r.Last) }

type event struct{ Age, Text string }

// Write writes the page. It is complete without JavaScript, which only reloads it.
func Write(w io.Writer, c *Cluster) error {
	p := page{Cluster: c, Leader: Leader(c.Replicas), Problems: c.Problems(), Charts: chartsOf(c.Replicas)}
	for _, s := range c.Replicas {
		p.Rows = append(p.Rows, row{s, c.member(s.Replica), Lag(s, c.Replicas), Links(s)})
	}
	for _, e := range c.Own.Events {
		p.Events = append(p.Events, event{max(c.Now.Sub(e.Time), 0).Truncate(time.Second).String(), describe(&e)})
	}
	return pageTemplate.Execute(w, &p)
}

func describe(e *server.Event) string {
	switch e.Kind {
	case server.EventLeader:
		if e.Replica == 0 {
			return "No leader is known."
		}
		return fmt.Sprintf("Replica %d leads in term %d.", e.Replica, e.Term)
	case server.EventMembers:
		return fmt.Sprintf("Entry %s has changed the membership.", humanize.Comma(int64(e.Index)))
	case server.EventSnapshot:
		return fmt.Sprintf("A snapshot up to entry %s is saved.", humanize.Comma(int64(e.Index)))
	case server.EventDiverged:
		return fmt.Sprintf("The state of replica %d differs from the majority's at entry %s.", e.Replica, humanize.Comma(int64(e.Index)))
	case server.EventDisputed:
		return fmt.Sprintf("The state of replica %d differs from this one's at entry %s.", e.Replica, humanize.Comma(int64(e.Index)))
	case server.EventAgreed:
		return fmt.Sprintf("The state of replica %d agrees again at entry %s.", e.Replica, humanize.Comma(int64(e.Index)))
	case server.EventDamaged:
		return "This replica's state contradicts its own digest."
	case server.EventConnected, server.EventDisconnected:
		return fmt.Sprintf("Replica %d is %s.", e.Replica, e.Kind)
	}
	if e.Replica != 0 {
		return fmt.Sprintf("Replica %d: %s.", e.Replica, e.Kind)
	}
	return fmt.Sprintf("This replica: %s.", e.Kind)
}

func buildOf(s *node.Status) string { return cmp.Or(s.Build, "unknown") }

// formatNumber keeps one decimal of a small number, and none of a large one.
func formatNumber(x float64) string {
	if x < 9.95 && x != float64(int(x)) {
		return fmt.Sprintf("%.1f", x)
	}
	return humanize.Comma(int64(x + 0.5))
}

func formatSeconds(seconds float64) string {
	switch {
	case seconds == 0:
		return "–"
	case seconds < 1e-3:
		return formatNumber(seconds*1e6) + " µs"
	case seconds < 1:
		return formatNumber(seconds*1e3) + " ms"
	}
	return formatNumber(seconds) + " s"
}
