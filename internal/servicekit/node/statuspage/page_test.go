package statuspage

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/server"
)

// healthy returns a cluster of three voters, as seen by its leader, replica 1.
func healthy() *Cluster {
	c := &Cluster{Now: time.Unix(1000, 0)}
	for id := core.ReplicaID(1); id <= 3; id++ {
		c.Members = append(c.Members, node.Member{ID: id, Kind: "voter"})
		c.Replicas = append(c.Replicas, &node.Status{Replica: id, Role: "follower", Term: 2, Leader: 1, Commit: 50_000,
			Applied: 50_000, Last: 50_000, Snapshot: 48_000, Build: "v2", History: "a-0",
			Peers: []server.LinkStatus{{Peer: id%3 + 1, State: server.LinkConnected}},
			Disk:  &node.Disk{UsedBytes: 3 << 19, FreeBytes: 20 << 30, SnapshotBytes: 1 << 30}})
	}
	c.Own, c.Replicas[0].Role = c.Replicas[0], "leader"
	return c
}

func render(t *testing.T, c *Cluster) string {
	var page strings.Builder
	if err := Write(&page, c); err != nil {
		t.Fatal(err)
	}
	return page.String()
}

func TestProblems(t *testing.T) {
	silence := func(s *node.Status) { *s = node.Status{Replica: s.Replica, Error: "refused"} }
	leaders := func(at int64) []server.Event {
		return slices.Repeat([]server.Event{{Kind: server.EventLeader, Replica: 1, Time: time.Unix(at, 0)}}, elections)
	}
	for _, tt := range []struct {
		change func(c *Cluster, last *node.Status)
		want   []string // a part of each problem, in order
	}{
		{func(*Cluster, *node.Status) {}, nil},
		{func(c *Cluster, _ *node.Status) { c.Own.Role = "candidate" }, []string{"No replica that answers"}},
		{func(_ *Cluster, s *node.Status) { silence(s) }, []string{"One more failure", "3 does not answer: refused"}},
		{func(c *Cluster, s *node.Status) { silence(s); c.Members[2].Kind = "learner" }, []string{"3 does not answer"}},
		{func(c *Cluster, s *node.Status) { silence(s); silence(c.Replicas[1]) }, []string{"A quorum needs 2", "2 does", "3 does"}},
		{func(c *Cluster, _ *node.Status) { c.Own = &node.Status{Role: "removed"} }, []string{"was removed"}},
		{func(c *Cluster, _ *node.Status) { c.Own.Events = leaders(990) }, []string{"has changed 4 times"}},
		{func(c *Cluster, _ *node.Status) { c.Own.Events = leaders(10) }, nil},
		{func(_ *Cluster, s *node.Status) { s.Build, s.Disk = "", nil }, []string{"builds: v2, unknown"}},
		{func(_ *Cluster, s *node.Status) { s.SupportedVersion = 2 }, []string{"2 supports version 1, replica 3 supports version 2"}},
		{func(_ *Cluster, s *node.Status) { s.History = "b-0" }, []string{"not one cluster"}},
		{func(_ *Cluster, s *node.Status) { s.History = "a-7" }, []string{"not followed the latest recovery"}},
		{func(_ *Cluster, s *node.Status) { s.Missing, s.Disk.Full = true, true }, []string{"out of disk", "has lost"}},
		{func(_ *Cluster, s *node.Status) { s.Applied = 100 }, []string{"lags by 49,900 entries"}},
		{func(c *Cluster, _ *node.Status) {
			c.Own.Followers = []server.Follower{{Replica: 3, State: "snapshot"}}
		},
			[]string{"3 needs a snapshot"}},
		{func(c *Cluster, _ *node.Status) {
			c.Own.Followers = []server.Follower{{Replica: 3, State: "replicate", Outpaced: true}}
		},
			[]string{"3 does not catch up"}},
		{func(_ *Cluster, s *node.Status) {
			s.Peers[0].State, s.Peers[0].Refused = server.LinkBackoff, "bad certificate"
		},
			[]string{"not connected to replica 1: bad certificate"}},
		{func(_ *Cluster, s *node.Status) { s.Disk.FreeBytes = 1 << 30 }, []string{"1.0 GiB of free disk space"}},
		{func(_ *Cluster, s *node.Status) { s.StoreBytes, s.QuotaBytes = 1000<<20, 1<<30 }, []string{"quota of 1.0 GiB"}},
		{func(_ *Cluster, s *node.Status) { s.Activity = []node.Sample{{Failures: 1}} }, nil},
		{func(c *Cluster, s *node.Status) { s.CertificateExpiry = c.Now.Add(expirySoon) }, nil},
		{func(c *Cluster, s *node.Status) {
			s.SecretsInvalid, s.CertificateExpiry = true, c.Now.Add(time.Hour)
		},
			[]string{"valid only until", "invalid TLS or token file"}},
		{func(c *Cluster, s *node.Status) { c.NoKeys, s.DigestTime = true, time.Second }, []string{"a Digest method"}},
		{func(_ *Cluster, s *node.Status) { s.Disk.SnapshotsFailed = 2 }, []string{"save 2 of its snapshots"}},
		{func(_ *Cluster, s *node.Status) {
			s.Activity = []node.Sample{{SyncP99: time.Second, Reads: 30, Failures: 10}}
		},
			[]string{"an fsync took 1 s", "25% of its requests"}},
		{func(_ *Cluster, s *node.Status) {
			s.Activity = append([]node.Sample{{SyncP99: time.Second, Failures: 10}}, make([]node.Sample, recentSamples)...)
		}, nil},
	} {
		c := healthy()
		tt.change(c, c.Replicas[2])
		got, page := c.Problems(), render(t, c)
		if !slices.EqualFunc(got, tt.want, func(p Problem, part string) bool {
			return strings.Contains(p.Text, part) && strings.Contains(page, part)
		}) || strings.Contains(page, "nothing needs attention") != (len(got) == 0) {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
}

// Rates add up and latencies do not. The samples of replicas that started at different times end together.
func TestCharts(t *testing.T) {
	c := healthy()
	c.Replicas[0].Activity = []node.Sample{{Reads: 10, ReadP99: time.Millisecond}, {}, {Reads: 30, ReadP99: 2 * time.Millisecond}}
	c.Replicas[1].Activity = []node.Sample{{Reads: 10, ReadP99: 4 * time.Millisecond}}
	charts := chartsOf(c.Replicas)
	for i, want := range []line{{"reads", "40", "M147 80.0h0L148 100.0L149 20.0", "line0"}, {"p99", "4 ms", "M147 80.0h0M149 20.0h0", "line0"}} {
		if got := charts[i].Lines[0]; got != want {
			t.Errorf("%s, up to %s: %q, want %q", charts[i].Title, charts[i].Top, got, want)
		}
	}
}

// Failures are drawn only where some have occurred, so a healthy cluster shows nothing red.
func TestOnlyFailuresAreRed(t *testing.T) {
	c := healthy()
	c.Own.Activity = []node.Sample{{Reads: 10}, {Reads: 10}, {Reads: 10}}
	if got := chartsOf(c.Replicas)[0].Lines[2]; got.Path != "" || strings.Contains(render(t, c), `class="critical"`) {
		t.Errorf("without failures, their line is %q", got)
	}
	c.Own.Activity[1].Failures = 5
	if page := render(t, c); !strings.Contains(page, `<path class="critical" d="M148 50.0h0"/>`) {
		t.Errorf("the page lacks the failures: %q", chartsOf(c.Replicas)[0].Lines[2])
	}
}

func TestPageShowsTheState(t *testing.T) {
	c := healthy()
	c.Own.Events = []server.Event{{Kind: server.EventSnapshot, Index: 48_000, Time: time.Unix(910, 0)}}
	page := render(t, c)
	for _, want := range []string{"Replica 1 leads", "<td>1.5 MiB<td>20 GiB", "<td>48,000<td>1.0 GiB<td>2,000", ">v2<td>1",
		"1m30s ago<td>A snapshot up to entry 48,000"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}

// What peers and clients supply stays text.
func TestPageEscapes(t *testing.T) {
	const markup = `"><img src=x>`
	c := healthy()
	c.Members[0].Client, c.Replicas[1].Build, c.Replicas[1].Role, c.Replicas[2].Error = markup, markup, markup, markup
	if page := render(t, c); strings.Contains(page, "<img") || !strings.Contains(page, "&lt;img") {
		t.Error(page)
	}
}
