package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Timeouts change in two rounds during lease reads, and limits at any moment, also while replicas crash and restart.
func TestSettingsChange(t *testing.T) {
	s := calm()
	s.ElectionTicks, s.HeartbeatTicks = 30, 3
	s.Settings = scenario.SettingsScenario{EveryNanos: 100e6, ElectionTicks: 10, HeartbeatTicks: 1}
	s.Traffic.LeaseReads = 50
	passes(t, s, check.MarkLimitsChanged, check.MarkTimeoutsChanged, check.MarkLeaseRead)
	s.Faults = s.Faults.With(scenario.FaultCrash, scenario.FaultIsolate)
	s.Nemesis = scenario.NemesisScenario{EveryNanos: 500e6, DurationNanos: 300e6}
	passes(t, s, check.MarkTimeoutsChanged)
}
