package scenario

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/input/strictjson"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// ParseScenario parses a JSON object that has the fields in which a scenario differs from [Plain]. It returns an error
// for an unknown or repeated field, and for a scenario that [Scenario.Check] rejects.
func ParseScenario(text []byte) (*Scenario, error) {
	s := Plain()
	if err := strictjson.Unmarshal(text, &s); err != nil {
		return nil, err
	}
	if err := s.Check(); err != nil {
		return nil, err
	}
	return &s, nil
}

// String summarises the scenario in a few lines.
func (s *Scenario) String() string {
	var b strings.Builder
	p := func(format string, args ...any) { fmt.Fprintf(&b, format, args...) }
	l := &s.Limits
	p("cluster  %d replicas, tick %s, election %d to %d ticks, heartbeat %d",
		s.Replicas, nanos(s.TickNanos), s.ElectionTicks, 2*s.ElectionTicks, s.HeartbeatTicks)
	if s.BatchNanos != 0 {
		p(", proposals gathered for %s", nanos(s.BatchNanos))
	}
	if s.Spares != 0 {
		p(", %d spares", s.Spares)
	}
	if len(s.Priorities) != 0 {
		p(", priorities %v", s.Priorities)
	}
	p(
		"\nlimits   message %d B, window %d of %d B, uncommitted %d B, page %d B, trailing %d B, chunk %d B of %d B, reads %d, snapshot every %d B",
		l.MessageBytes, l.InflightMessages, l.InflightBytes, l.UnappliedBytes, l.ApplyBytes,
		l.TrailingBytes, l.ChunkBytes, l.SnapshotWindowBytes, l.Reads, s.SnapshotBytes)
	if s.Tiny {
		return b.String() + s.tinyText()
	}
	p("\ndevices  disk %s, state machine %s, save %s, restore %s, drift %d ppm",
		s.Disk, s.Applier, nanos(s.SaveNanos), nanos(s.RestoreNanos), s.DriftPPM)
	if s.HugeBytes != 0 {
		p(", snapshots of multiples of %d B", s.HugeBytes)
	}
	if r := s.Retention; r != (RetentionScenario{}) {
		p(", log in memory %d B, backlog %d B, %d faults in 10000 reads", r.MemoryBytes, r.BacklogBytes, r.Faults)
	}
	if s.Compressed {
		p(", compressed transfers")
	}
	if s.Journal {
		p(", journals")
	}
	if s.KeepsState {
		p(", states kept")
	}
	if s.PersistentState {
		p(", states persistent")
	}
	if s.StateElsewhere {
		p(", states elsewhere")
	}
	if s.Host != (HostScenario{}) {
		p(", hosts with %+v", s.Host)
	}
	if s.SlowDisk.Replica != 0 {
		p(", disk of replica %d never below %s", s.SlowDisk.Replica, nanos(s.SlowDisk.SyncNanos))
	}
	if len(s.Rates) > 0 {
		p(", rates %d", s.Rates)
	}
	k := &s.Links
	p("\nlinks    %s to %s + %s", nanos(k.BaseNanosMin), nanos(k.BaseNanosMax), nanos(k.JitterNanos))
	if k.BytesPerSecond != 0 {
		p(", %d B/s, queue %d B", k.BytesPerSecond, k.QueueBytes)
	}
	for _, f := range [...]struct {
		kind FaultKind
		of   uint32
		most uint64
	}{
		{FaultLoss, k.Loss, 0}, {FaultDuplicate, k.Duplicate, 0}, {FaultReorder, k.Reorder, k.ReorderNanos},
		{FaultStraggle, k.Straggle, k.StraggleNanos}, {FaultCorrupt, k.Corrupt, 0},
		{FaultClientCut, k.ClientCut, 0}, {FaultClientDelay, k.ClientDelay, k.ClientDelayNanos},
	} {
		if !s.Faults.Has(f.kind) {
			continue
		}
		p(", %v %d.%02d %%", f.kind, f.of/100, f.of%100)
		if f.most != 0 {
			p(" to %s", nanos(f.most))
		}
	}
	t := &s.Traffic
	p(
		"\nclients  %d, %d operations/s, timeout %s, %d retries, %d %% follower reads, %d keys, values to %d B, %d %% with sessions",
		t.Clients, t.RatePerSecond, nanos(t.TimeoutNanos), t.RetriesMax, t.FollowerReads, t.Keys, t.ValueBytes, t.Sessions)
	if t.OperationsMax != 0 {
		p(", at most %d operations", t.OperationsMax)
	}
	if t.LeaseReads != 0 {
		p(", %d %% lease reads within %d ppm", t.LeaseReads, s.LeaseDriftPPM)
	}
	if t.Barriers != 0 {
		p(", %d %% by barriers", t.Barriers)
	}
	if t.Deadlines != 0 {
		p(", %d %% of writes with a deadline", t.Deadlines)
	}
	if t.WatchBytes != 0 {
		p(", watched, with %d B of changes kept", t.WatchBytes)
	}
	p("\ntraffic ")
	for i, weight := range t.Operations {
		if weight != 0 && i < int(plan.KVOperationCount) {
			p(" %v:%d", plan.KVOperation(i), weight)
		}
	}
	if c := &s.Settings; c.EveryNanos != 0 {
		p("\nsettings one replica reconfigured every %s", nanos(c.EveryNanos))
		if c.ElectionTicks != 0 {
			p(", election also %d to %d ticks with heartbeat %d", c.ElectionTicks, 2*c.ElectionTicks, c.HeartbeatTicks)
		}
	}
	if o := &s.Operator; o.EveryNanos != 0 {
		p(
			"\noperator one request in %s, ambushes %d %%, repeats %d %%, anywhere %d %%, conditional %d %%, %d %% of the removed taken away:",
			nanos(o.EveryNanos), o.Ambush, o.Repeat, o.Anywhere, o.Conditional, o.Retire)
		for k, weight := range o.Requests {
			if weight != 0 {
				p(" %v:%d", plan.Request(k), weight)
			}
		}
	}
	n := &s.Nemesis
	p("\nfaults   for %s, one in %s, to %s each, cascades %d %%, ambushes %d %%, %d left down",
		nanos(s.FaultNanos), nanos(n.EveryNanos), nanos(n.DurationNanos), n.Cascade, n.Ambush, s.LeaveDown)
	if s.Drill != "" {
		p(", drill: %s", s.Drill)
	}
	if s.Calm != "" {
		p(", in calm: %s", s.Calm)
	}
	if s.LeaveCut != "" {
		p(", left cut: %s", s.LeaveCut)
	}
	b.WriteByte(':')
	for k := range FaultCount {
		if s.Faults.Has(k) {
			p(" %v", k)
		}
	}
	for i := range s.Schedule {
		p("\n%-8s %v", [...]string{"schedule", ""}[min(i, 1)], &s.Schedule[i])
	}
	for i, r := range s.Reflexes {
		p("%s %s: %s %d %%", [...]string{"\nreflexes", ","}[min(i, 1)], r.On, r.Do, r.Percent)
	}
	if s.Decisions != nil {
		p("\ndirected the seed decides nothing; decisions that are not benign: %d", len(s.Decisions))
	}
	b.WriteByte('\n')
	return b.String()
}

func (d DiskScenario) String() string {
	s := nanos(d.BaseNanos)
	if d.NanosPerByte != 0 {
		s += fmt.Sprintf(" + %d ns/B", d.NanosPerByte)
	}
	if d.Slow != 0 {
		s += fmt.Sprintf(" (%d.%02d %% to %d times)", d.Slow/100, d.Slow%100, d.SlowFactor)
	}
	return s
}

// nanos formats a duration.
func nanos(n uint64) string {
	switch {
	case n == 0:
		return "0"
	case n < 1e6:
		return fmt.Sprintf("%d.%dus", n/1e3, n/100%10)
	case n < 1e9:
		return fmt.Sprintf("%d.%dms", n/1e6, n/1e5%10)
	}
	return fmt.Sprintf("%d.%ds", n/1e9, n/1e8%10)
}
