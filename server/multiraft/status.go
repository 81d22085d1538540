package multiraft

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
)

// Status summarizes a host. For the details of one group, call Status on its replica.
type Status struct {
	// ID is this host's.
	ID HostID `json:"id,string"`
	// Groups counts this host's replicas, Running those that run, and Leading those that lead.
	Groups  int `json:"groups"`
	Running int `json:"running"`
	Leading int `json:"leading"`
	// Commands counts the commands that this host has committed as a leader, and JournalSyncs the fsyncs that its
	// groups have shared, since it started.
	Commands     uint64 `json:"commands"`
	JournalSyncs uint64 `json:"journal_syncs"`
	// Corruptions and TornWrites count the repairs of the journal and of the replicas, at all their starts since the host's;
	// see server.Measures.
	Corruptions uint64 `json:"corruptions"`
	TornWrites  uint64 `json:"torn_writes"`
	// JournalBypassed is set while the journal is full or has failed, and each group syncs its own log.
	JournalBypassed bool `json:"journal_bypassed"`
	// Links describes the connections to other hosts, in the order of their addresses. It leaves out a host that is
	// down and shares no group with this one, unless this one has no groups.
	Links []Link `json:"links"`
	// Attention lists the groups that have a problem, in the order of their names. It leaves out a replica that
	// has been moved away, and is about to be set aside.
	Attention []Problem `json:"attention"`
	// Catalog lists the groups of the whole cluster that this host has heard of, and that no call has removed, in the
	// order of their names. A contested name has several, the latest first.
	Catalog []GroupInfo `json:"catalog"`
}

// HostID identifies a host, whatever its address is. It is stored in the host's directory. A host gets a new one if that
// is wiped, or if it changes its address while it holds no replica.
type HostID uint64

// GroupInfo describes a group.
type GroupInfo struct {
	Name string `json:"name"`
	// ID is the server.Server.Cluster of its replicas. A restored group has a new one.
	ID core.ClusterID `json:"id,string"`
	// Hosts has the host of each member.
	Hosts []HostInfo `json:"hosts"`
}

// HostInfo describes a host. Its ID is zero if that is unknown, as for a host that has been dead since v0.5.0.
type HostInfo struct {
	ID HostID `json:"id,string"`
	// Address is the latest peer address that it has announced.
	Address string `json:"address"`
}

// Link describes the connection to another host.
type Link struct {
	Address   string        `json:"address"`
	Connected bool          `json:"connected"`
	RoundTrip time.Duration `json:"round_trip_ns"`
	// Error is why the host cannot be reached.
	Error string `json:"error,omitempty"`
}

// Problem is the most serious problem of one group, as this host sees it.
type Problem struct {
	Group string `json:"group"`
	// Kind is "failed", "stopped", "stalled" (the replica or its state machine does not keep up), "diverged",
	// "disk_full", "no_leader", "refusing_writes" or "member_down". Only the leader reports the last two. It may also
	// be:
	//
	//   - "degraded": a voter is connected, but does not have the group's data, or a restore still lacks voters.
	//   - "lost": this host is a voter, and has no replica.
	//   - "unreachable": none of the group's hosts answers.
	//   - "fenced": this host keeps the files of a removed, replaced or rescued group, which may hold later writes.
	//   - "contested": several groups have this name, or a copy of this host runs. Both keep running.
	//   - "drained": this host has a replica that its drain did not know of.
	//   - "refused": Dir/groups has a directory that the host does not take in.
	Kind string `json:"kind"`
	// Detail gives the cause and the remedy.
	Detail string `json:"detail"`
}

// statusTimeout is how long a replica may take to report.
const statusTimeout = 2 * time.Second

// Status returns the host's status. It does not contact other hosts. A replica that does not report within two seconds,
// or before ctx is done, counts as stalled.
func (h *Host) Status(ctx context.Context) Status {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	j := h.journal.Status()
	s := Status{JournalSyncs: j.Syncs, JournalBypassed: j.Bypassed, Links: []Link{}, Attention: []Problem{}}
	s.ID = HostID(h.identity.ID)
	s.Catalog = []GroupInfo{}
	for _, i := range h.catalog.Claims() {
		info := GroupInfo{Name: i.Name, ID: i.Cluster, Hosts: []HostInfo{}}
		for _, m := range i.Committed.Members {
			host := h.catalog.HostOf(&i.Incarnation, m)
			info.Hosts = append(info.Hosts, HostInfo{HostID(host.ID), host.Address})
		}
		s.Catalog = append(s.Catalog, info)
	}

	_, members := h.table.list(nil)
	for _, k := range h.mux.Links() {
		if !k.Connected && len(members) > 0 && !slices.Contains(members, k.Address) {
			// Such as a founder that was replaced.
			continue
		}
		link := Link{Address: k.Address, Connected: k.Connected, RoundTrip: k.RoundTrip}
		if k.Err != nil {
			link.Error = k.Err.Error()
		}
		s.Links = append(s.Links, link)
	}
	counts := h.table.totals()
	s.Commands = counts.commands
	s.Corruptions = counts.corruptions + j.Corruptions
	s.TornWrites = counts.tornWrites + j.TornWrites

	var mu sync.Mutex
	replicas := slices.DeleteFunc(h.table.all(), func(g group) bool { return !g.HasReplica() })
	tasks.Each(replicas, GroupsMax, func(g group) {
		kind, detail := g.problem(ctx, h.environment)
		if now := h.table.group(g.name); !now.HasReplica() || now.isLeaving() {
			kind = ""
		}
		mu.Lock()
		defer mu.Unlock()
		s.Groups++
		if g.runs() {
			s.Running++
			if g.run.seat.Replica.View().Leader == g.ID {
				s.Leading++
			}
		}
		if kind != "" {
			s.Attention = append(s.Attention, Problem{g.name, kind, detail})
		}
	})

	s.Attention = append(s.Attention, h.otherProblems()...)
	slices.SortStableFunc(s.Attention, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group),
			slices.Index(problemKinds, a.Kind)-slices.Index(problemKinds, b.Kind))
	})
	s.Attention = slices.CompactFunc(s.Attention, func(a, b Problem) bool { return a.Group == b.Group })
	return s
}

// namedMax bounds the groups that the metrics name.
const namedMax = 20

// WriteMetrics writes the status in the text format of Prometheus. The number of series does not grow with the groups:
// seaworthy_group_problem names at most 20, those with the most serious problems.
func (s Status) WriteMetrics(w io.Writer) error {
	var b bytes.Buffer
	head := func(name, kind, help string) {
		fmt.Fprintf(&b, "# HELP seaworthy_%s %s\n# TYPE seaworthy_%[1]s %[3]s\n", name, help, kind)
	}
	plain := func(name, kind, help string, value uint64) {
		head(name, kind, help)
		fmt.Fprintf(&b, "seaworthy_%s %d\n", name, value)
	}
	number := map[bool]uint64{true: 1}
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)
	quote := func(label string) string { return `"` + escape.Replace(strings.ToValidUTF8(label, "?")) + `"` }

	plain("groups", "gauge", "Replicas on this host.", uint64(s.Groups))
	plain("groups_running", "gauge", "Replicas that run.", uint64(s.Running))
	plain("groups_leading", "gauge", "Replicas that lead.", uint64(s.Leading))
	plain("host_commands_total", "counter", "Commands committed by this host's leaders.", s.Commands)
	plain("journal_syncs_total", "counter", "Fsyncs of the journal.", s.JournalSyncs)
	plain("journal_bypassed", "gauge", "1 while each group syncs its own log.", number[s.JournalBypassed])
	head("startup_repairs_total", "counter", "Repairs that starts have made: of corruption, or of a torn write after a crash.")
	fmt.Fprintf(&b, "seaworthy_startup_repairs_total{kind=\"corruption\"} %d\n", s.Corruptions)
	fmt.Fprintf(&b, "seaworthy_startup_repairs_total{kind=\"torn_write\"} %d\n", s.TornWrites)
	head("host_connected", "gauge", "1 if another host is connected.")
	for _, k := range s.Links {
		fmt.Fprintf(&b, "seaworthy_host_connected{host=%s} %d\n", quote(k.Address), number[k.Connected])
	}
	head("host_round_trip_seconds", "gauge", "Round-trip time to another host.")
	for _, k := range s.Links {
		fmt.Fprintf(&b, "seaworthy_host_round_trip_seconds{host=%s} %g\n", quote(k.Address), k.RoundTrip.Seconds())
	}
	head("groups_with_problem", "gauge", "Groups that need attention.")
	var worst []Problem
	for _, kind := range problemKinds {
		these := slices.DeleteFunc(slices.Clone(s.Attention), func(p Problem) bool { return p.Kind != kind })
		fmt.Fprintf(&b, "seaworthy_groups_with_problem{kind=%s} %d\n", quote(kind), len(these))
		worst = append(worst, these...)
	}
	head("group_problem", "gauge", "1 for each of the first 20 groups that need attention.")
	for _, p := range worst[:min(len(worst), namedMax)] {
		fmt.Fprintf(&b, "seaworthy_group_problem{group=%s,kind=%s} 1\n", quote(p.Group), quote(p.Kind))
	}
	_, err := w.Write(b.Bytes())
	return err
}
