package simtest

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
)

// machineRisks are the names in Spec.AcceptRisks that concern Machine. One Spec may serve both tests.
var machineRisks = []string{calls.RiskFakeClock, calls.RiskTimeZone, calls.RiskHostName}

func isMachineRisk(name string) bool { return slices.Contains(machineRisks, name) }

// checkAcceptRisks returns an error if the names are not valid as Spec.AcceptRisks.
func checkAcceptRisks(names []string) error {
	var subtests []string
	for _, theme := range powerThemes {
		subtests = append(subtests, string(theme.name))
	}

	for _, name := range names {
		if !slices.Contains(subtests, name) && !isMachineRisk(name) {
			return fmt.Errorf("simtest: Spec.AcceptRisks has %q, but the subtests of PowerLoss are %s, and the checks of Machine are %s",
				name, strings.Join(subtests, ", "), strings.Join(machineRisks, ", "))
		}
	}
	isTested := func(subtest string) bool { return !slices.Contains(names, subtest) }
	if !slices.ContainsFunc(subtests, isTested) {
		return errors.New("simtest: Spec.AcceptRisks lists all subtests of PowerLoss, so nothing would be tested")
	}
	return nil
}

// acceptAdvice says how to accept the failed subtests. Its line replaces the one with which the Spec has accepted others.
func acceptAdvice(accepted, failed []string) string {
	return fmt.Sprintf("to accept these risks, list the subtests that have failed in the Spec:\n  AcceptRisks: %#v,",
		slices.Concat(accepted, failed))
}
