package scenario

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// The bounds on a scenario. Drawn scenarios stay within them. One from a file may not, and running it would panic or
// overflow.

const (
	// machinesMax lets every replica ID be a bit of one 64-bit word.
	machinesMax = 63
	// clientsMax is the number of clients that the uint8 in an event can address.
	clientsMax = 1 << 8

	// With tickNanosMin, an eighth of the shortest election timeout is still more than zero nanoseconds.
	tickNanosMin = 1_000
	// delayMax bounds any single delay to an hour, so that timeouts can be multiplied without overflow.
	delayMax uint64 = netsim.DelayMax
	// waitMax bounds times that may lie beyond the end of a run: 36 years.
	waitMax uint64 = 1 << 60
	// faultNanosMax is a thousand hours.
	faultNanosMax = 1_000 * delayMax

	// A stopped clock has no ticks to count, and a far too fast one would overflow 64 bits.
	rateMin, rateMax = plan.ClockExact / 1_000, plan.ClockExact * 100

	// Both factors, and a fault, can slow down the same operation.
	nanosPerByteMax = 1_000
	slowFactorMax   = 1_000

	// weightsMax bounds the sum of weights. The kv workload multiplies its weights by 16.
	weightsMax    = 1 << 27
	valueBytesMax = 1 << 20
	watchBytesMax = 1 << 30
	hugeBytesMax  = 1 << 26
)

// Check returns an error for the first field that is out of range, and names the field as JSON does. Every drawn
// scenario passes.
func (s *Scenario) Check() error {
	return cmp.Or(
		s.checkCluster(),
		s.checkClocks(),
		s.Links.check(),
		s.Disk.check("disk"),
		s.Applier.check("applier"),
		s.Traffic.check(),
		s.Operator.check(),
		s.checkFaults(),
		s.checkSchedule(),
		s.checkReflexes(),
		s.checkTiny(),
		s.checkDecisions(),
	)
}

func (s *Scenario) checkCluster() error {
	if err := cmp.Or(
		within("replicas", s.Replicas, 1, confchange.VotersMax),
		within("spares", s.Spares, 0, machinesMax-s.Replicas),
		within("priorities length", len(s.Priorities), 0, s.Replicas),
		within("tick_nanos", s.TickNanos, tickNanosMin, delayMax),
	); err != nil {
		return err
	}
	// Let core.New validate what replicas will start with.
	c := core.Config{ID: 1, Cluster: plan.ClusterID, Boot: 1, ElectionTicks: s.ElectionTicks,
		HeartbeatTicks: s.HeartbeatTicks, Limits: core.DefaultLimits()}
	if _, err := core.New(c, core.State{}); err != nil {
		return fmt.Errorf("election_ticks and heartbeat_ticks: %w", err)
	}
	c.Limits = core.Limits(s.Limits)
	if _, err := core.New(c, core.State{}); err != nil {
		return fmt.Errorf("limits: %w", err)
	}
	return cmp.Or(
		within("election_ticks times tick_nanos", s.electionNanos(), 0, delayMax),
		within("batch_nanos", s.BatchNanos, 0, delayMax),
		within("save_nanos", s.SaveNanos, 0, delayMax),
		within("restore_nanos", s.RestoreNanos, 0, delayMax),
		within("host.threshold_shift", s.Host.ThresholdShift, 0, threshold.ShiftMax),
		within("segment_bytes", s.SegmentBytes, 0, 1<<24),
		within("huge_bytes", s.HugeBytes, 0, hugeBytesMax),
		within("slow_disk.replica", s.SlowDisk.Replica, 0, s.Replicas),
		within("slow_disk.sync_nanos", s.SlowDisk.SyncNanos, 0, delayMax),
	)
}

func (s *Scenario) checkClocks() error {
	err := cmp.Or(
		within("drift_ppm", s.DriftPPM, 0, plan.ClockExact-rateMin),
		within("rates_ppm length", len(s.Rates), 0, s.Replicas+s.Spares),
	)
	for i, rate := range s.Rates {
		err = cmp.Or(err, within(fmt.Sprintf("rates_ppm[%d]", i), rate, rateMin, rateMax))
	}
	return err
}

func (l *LinkScenario) check() error {
	return cmp.Or(
		within("links.base_nanos_max", l.BaseNanosMax, 0, delayMax),
		within("links.base_nanos_min", l.BaseNanosMin, 0, l.BaseNanosMax),
		within("links.jitter_nanos", l.JitterNanos, 0, delayMax),
		within("links.bytes_per_second", l.BytesPerSecond, 0, netsim.BandwidthMax),
		share("links.loss_per_10000", l.Loss),
		share("links.duplicate_per_10000", l.Duplicate),
		share("links.reorder_per_10000", l.Reorder),
		within("links.reorder_nanos", l.ReorderNanos, 0, delayMax),
		share("links.straggle_per_10000", l.Straggle),
		within("links.straggle_nanos", l.StraggleNanos, 0, delayMax),
		share("links.corrupt_per_10000", l.Corrupt),
		share("links.client_cut_per_10000", l.ClientCut),
		share("links.client_delay_per_10000", l.ClientDelay),
		within("links.client_delay_nanos", l.ClientDelayNanos, 0, delayMax),
	)
}

func (d *DiskScenario) check(name string) error {
	return cmp.Or(
		within(name+".base_nanos", d.BaseNanos, 0, delayMax),
		within(name+".nanos_per_byte", d.NanosPerByte, 0, nanosPerByteMax),
		share(name+".slow_per_10000", d.Slow),
		within(name+".slow_factor", d.SlowFactor, 0, slowFactorMax),
	)
}

func (t *TrafficScenario) check() error {
	return cmp.Or(
		within("traffic.clients", t.Clients, 1, clientsMax),
		atLeast0("traffic.operations_max", t.OperationsMax),
		atLeast0("traffic.unknown_max", t.UnknownMax),
		within("traffic.timeout_nanos", t.TimeoutNanos, 0, waitMax),
		atLeast0("traffic.retries_max", t.RetriesMax),
		percent("traffic.follower_reads_percent", t.FollowerReads),
		percent("traffic.lease_reads_percent", t.LeaseReads),
		percent("traffic.barriers_percent", t.Barriers),
		within("traffic.keys", t.Keys, 0, choice.AlternativesMax), // a client picks a key with one decision
		within("traffic.value_bytes", t.ValueBytes, 0, valueBytesMax),
		percent("traffic.sessions_percent", t.Sessions),
		percent("traffic.reads_in_log_percent", t.ReadsInLog),
		percent("traffic.deadlines_percent", t.Deadlines),
		within("traffic.watch_bytes", t.WatchBytes, 0, watchBytesMax),
		within("traffic.operations sum", sum(t.Operations), 0, weightsMax),
	)
}

func (o *OperatorScenario) check() error {
	return cmp.Or(
		within("operator.every_nanos", o.EveryNanos, 0, waitMax),
		within("operator.requests length", len(o.Requests), 0, int(plan.OpCount)),
		within("operator.requests sum", sum(o.Requests), 0, weightsMax),
		percent("operator.ambush_percent", o.Ambush),
		within("operator.repeat_percent", o.Repeat, 0, 99), // with 100 it would repeat forever
		percent("operator.anywhere_percent", o.Anywhere),
		percent("operator.conditional_percent", o.Conditional),
		percent("operator.retire_percent", o.Retire),
	)
}

func (s *Scenario) checkFaults() error {
	n := &s.Nemesis
	return cmp.Or(
		within("fault_nanos", s.FaultNanos, 0, faultNanosMax),
		within("nemesis.every_nanos", n.EveryNanos, 0, waitMax),
		within("nemesis.duration_nanos", n.DurationNanos, 0, waitMax),
		percent("nemesis.cascade_percent", n.Cascade),
		percent("nemesis.ambush_percent", n.Ambush),
		within("leave_down", s.LeaveDown, 0, (s.Replicas-1)/2),
		checkLeaveCut(s.LeaveCut),
		checkDrill(s.Drill),
		checkCalm(s.Calm),
		s.Settings.check(s),
	)
}

func checkDrill(name string) error {
	if slices.Contains(plan.DrillNames[:], name) {
		return nil
	}
	return fmt.Errorf("drill is %q, want one of %q", name, plan.DrillNames[1:])
}

func checkCalm(name string) error {
	if name == "" || slices.Contains(plan.CalmNames[:], name) {
		return nil
	}
	return fmt.Errorf("calm is %q, want one of %q", name, plan.CalmNames)
}

func (c *SettingsScenario) check(s *Scenario) error {
	if c.ElectionTicks == 0 {
		return within("settings.every_nanos", c.EveryNanos, 0, waitMax)
	}
	return cmp.Or(
		within("settings.every_nanos", c.EveryNanos, 0, waitMax),
		within("settings.heartbeat_ticks", c.HeartbeatTicks, 1, s.HeartbeatTicks),
		within("settings.election_ticks", c.ElectionTicks, 3*c.HeartbeatTicks, s.ElectionTicks),
	)
}

func checkLeaveCut(name string) error {
	if name == "" {
		return nil
	}
	names := ""
	for shape := range netsim.Shapes {
		if shape.String() == name {
			return nil
		}
		names += fmt.Sprintf(" %q", shape.String())
	}
	return fmt.Errorf("leave_cut is %q, want one of%s", name, names)
}

func within[T int | uint32 | uint64](field string, v, least, most T) error {
	if v < least || v > most {
		return fmt.Errorf("%s is %d, want %d to %d", field, v, least, most)
	}
	return nil
}

func atLeast0(field string, v int) error {
	if v < 0 {
		return fmt.Errorf("%s is %d, want at least 0", field, v)
	}
	return nil
}

// percent checks a value out of 100, and share a value out of 10,000.
func percent(field string, v int) error { return within(field, v, 0, 100) }

func share(field string, v uint32) error { return within(field, v, 0, 10_000) }

func sum(weights []uint32) (n uint64) {
	for _, w := range weights {
		n += uint64(w)
	}
	return n
}
