package metrics

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/server"
)

// gauge is a number of a replica's status.
type gauge struct {
	*prometheus.Desc
	value func(*server.Status) float64
}

var gauges = []gauge{
	{Describe("leader_known", "1 if this replica knows of a leader."), func(s *server.Status) float64 { return flag(s.Leader != 0) }},
	{Describe("leader_silence_seconds", "How long nothing has come from a leader; 0 on the leader itself."), func(s *server.Status) float64 { return s.Silence.Seconds() }},
	{Describe("term", "The term of this replica."), func(s *server.Status) float64 { return float64(s.Term) }},
	{Describe("voters", "How many replicas vote, by the latest configuration in the log."), func(s *server.Status) float64 { return float64(len(s.Configuration.Voters)) }},
	{Describe("last_index", "The last entry in the log."), func(s *server.Status) float64 { return float64(s.Last.Index) }},
	{Describe("commit_index", "The last committed entry that this replica knows of."), func(s *server.Status) float64 { return float64(s.Commit) }},
	{Describe("applied_index", "The last entry that the state machine has applied."), func(s *server.Status) float64 { return float64(s.Applied) }},
	{Describe("snapshot_index", "The last entry in the latest snapshot."), func(s *server.Status) float64 { return float64(s.Snapshot.Index) }},
	{Describe("snapshot_bytes", "The size of the latest snapshot since the start, before it is compressed."), func(s *server.Status) float64 { return float64(s.Disk.SnapshotBytes) }},
	{Describe("log_entries", "How many entries the log has after those that were cut off because a snapshot has them."), func(s *server.Status) float64 { return float64(s.Last.Index + 1 - s.First) }},
	{Describe("unapplied_bytes", "The size of the entries that the state machine has not applied yet."), func(s *server.Status) float64 { return float64(s.UnappliedBytes) }},
	{Describe("entries_missing", "1 if the disk has lost entries that come back from the leader."), func(s *server.Status) float64 { return flag(s.Missing != core.EntryID{}) }},
	{Describe("disk_full", "1 while there is no room for the log, and writes wait."), func(s *server.Status) float64 { return flag(s.Disk.Full) }},
}

// role has a line for each role, of which one is 1.
var (
	role  = Describe("role", "1 for the role that this replica has.", "role")
	roles = []core.Role{core.RoleFollower, core.RolePreCandidate, core.RoleCandidate, core.RoleLeader}
)

// What a replica knows about its peers. The last two are known to a leader only.
var (
	peerUp        = Describe("peer_connected", "1 if messages can be sent to the peer.", "peer")
	peerRoundTrip = Describe("peer_round_trip_seconds", "How long the last ping to the peer took.", "peer")
	peerClock     = Describe("peer_clock_drift_ratio", "By how much the clock of the peer goes faster or slower than that of this replica, at least.", "peer")
	peerSent      = Describe("peer_sent_bytes_total", "The size of the messages sent to the peer.", "peer")
	peerLost      = Describe("peer_messages_lost_total", "How often messages were not sent, for want of a connection or of room.", "peer")
	peerLag       = Describe("peer_lag_entries", "How many entries of this leader are not durable on the peer yet, as far as it knows.", "peer")
	peerSnapshot  = Describe("peer_needs_snapshot", "1 if the peer lags so far that it needs a snapshot of this leader.", "peer")
)

// measured are the times that a replica has measured.
var measured = []struct {
	*prometheus.Desc
	times func(*server.Measures) *server.Times
}{
	{Describe("commit_duration_seconds", "From when a leader takes a command until it is committed; each command."), func(m *server.Measures) *server.Times { return &m.Commits }},
	{Describe("apply_duration_seconds", "How long the state machine took for the entries that it got at once."), func(m *server.Measures) *server.Times { return &m.Applies }},
	{Describe("log_sync_duration_seconds", "How long it took to make the log durable."), func(m *server.Measures) *server.Times { return &m.Syncs }},
	{Describe("election_duration_seconds", "How long this replica had heard of no leader, each time that one was elected."), func(m *server.Measures) *server.Times { return &m.Elections }},
	{Describe("snapshot_duration_seconds", "How long it took to save a snapshot."), func(m *server.Measures) *server.Times { return &m.Snapshots }},
	{Describe("restore_duration_seconds", "How long the state machine took for a snapshot from the leader."), func(m *server.Measures) *server.Times { return &m.Restores }},
}

var (
	buildInfo        = Describe("build_info", "Always 1; the label is the module version of this build.", "version")
	clusterVersion   = Describe("cluster_version", "The cluster version in effect at this replica.")
	supportedVersion = Describe("cluster_version_supported", "The highest cluster version that this build supports.")
	snapshotsFailed  = Describe("snapshots_failed_total", "How many snapshots could not be saved.")
	logBytes         = Describe("log_written_bytes_total", "What was written to the log, and what was in it at the start.")
	busy             = Describe("busy_seconds_total", "For how long the goroutine was at work that all messages and commands pass.")
)

func flag(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// replicaCollector asks the replica when somebody asks for metrics.
type replicaCollector struct {
	server *server.Server
	since  time.Time
}

// Describe implements prometheus.Collector.
func (c replicaCollector) Describe(out chan<- *prometheus.Desc) {
	for _, g := range gauges {
		out <- g.Desc
	}
	for _, t := range measured {
		out <- t.Desc
	}
	for _, d := range []*prometheus.Desc{role, peerUp, peerRoundTrip, peerClock, peerSent, peerLost, peerLag, peerSnapshot, snapshotsFailed, logBytes, busy,
		buildInfo, clusterVersion, supportedVersion} {
		out <- d
	}
}

// Collect implements prometheus.Collector. A replica that has stopped has no status, but what it has counted.
func (c replicaCollector) Collect(out chan<- prometheus.Metric) {
	tell := func(d *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, kind, value, labels...)
	}
	m := c.server.Measures()
	for _, t := range measured {
		out <- NewHistogram(t.Desc, t.times(m).Read(), c.since)
	}
	version := c.server.Version()
	tell(buildInfo, prometheus.GaugeValue, 1, buildinfo.Version())
	tell(clusterVersion, prometheus.GaugeValue, float64(version.Cluster))
	tell(supportedVersion, prometheus.GaugeValue, float64(version.Supported))
	tell(snapshotsFailed, prometheus.CounterValue, float64(m.SnapshotsFailed.Load()))
	tell(logBytes, prometheus.CounterValue, float64(m.LogBytes.Load()))
	tell(busy, prometheus.CounterValue, m.Busy().Seconds())

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	s, err := c.server.Status(ctx)
	if err != nil {
		return
	}
	for _, g := range gauges {
		tell(g.Desc, prometheus.GaugeValue, g.value(&s))
	}
	for _, r := range roles {
		tell(role, prometheus.GaugeValue, flag(r == s.Role), r.String())
	}
	for _, k := range s.Links {
		peer := strconv.FormatUint(uint64(k.Peer), 10)
		tell(peerUp, prometheus.GaugeValue, flag(k.State == server.LinkConnected), peer)
		tell(peerRoundTrip, prometheus.GaugeValue, k.RoundTrip.Seconds(), peer)
		tell(peerClock, prometheus.GaugeValue, float64(k.ClockPPM)/1e6, peer)
		tell(peerSent, prometheus.CounterValue, float64(k.Sent), peer)
		tell(peerLost, prometheus.CounterValue, float64(k.Lost), peer)
	}
	for _, f := range s.Followers {
		peer := strconv.FormatUint(uint64(f.Replica), 10)
		tell(peerLag, prometheus.GaugeValue, float64(s.Last.Index-min(f.Match, s.Last.Index)), peer)
		tell(peerSnapshot, prometheus.GaugeValue, flag(f.State == progress.Snapshot.String()), peer)
	}
}
