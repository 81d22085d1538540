package simtest

import "github.com/seaworthy-raft/seaworthy/sim"

// RunUpgrade runs one seed of Upgrade, and returns its result instead of failing a test.
func RunUpgrade(spec *UpgradeSpec, seed uint64, trace func(*sim.TraceEvent)) *sim.Result {
	return sim.Run(&sim.Options{Seed: seed, Scenario: shortScenario(&spec.Config, upgradeOperations, seed), Trace: trace,
		Workload: func() sim.Workload { return newUpgradeWorkload(spec, new(upgradeCounts)) }})
}
