package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim/check"
)

// Timeouts change in two rounds during lease reads, and limits at any moment, also while replicas crash and restart.
func TestSettingsChange(t *testing.T) {
	s := calm()
	s.ElectionTicks, s.HeartbeatTicks = 30, 3
	s.Settings = SettingsScenario{EveryNanos: 100e6, ElectionTicks: 10, HeartbeatTicks: 1}
	s.Traffic.LeaseReads = 50
	passes(t, s, check.MarkLimitsChanged, check.MarkTimeoutsChanged, check.MarkLeaseRead)
	s.Faults = s.Faults.With(FaultCrash, FaultIsolate)
	s.Nemesis = NemesisScenario{EveryNanos: 500e6, DurationNanos: 300e6}
	passes(t, s, check.MarkTimeoutsChanged)
}
