package progsim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/hunt/symptom"
)

// A machine that cannot start keeps restarting until the faults have ended. By the time that the run fails, its timeline
// ends with that loop, and the cause is long past.

// A history is what a machine remembers in order to explain a failed start.
type history struct {
	// damage has the latest lines of the timeline about its disk.
	damage []string
	// failures has the first failure with each symptom since the machine last ran properly, and lastFailure the latest.
	failures    map[string]onset
	lastFailure string
	// killedWhileWell means that a fault has ended a process, and that no failure had preceded that.
	killedWhileWell bool
}

// An onset is the first of a series of like failures.
type onset struct {
	at     time.Duration
	damage []string
}

// damageShown is the number of lines about the disk that explain a failure.
const damageShown = 8

// logDamage adds a line about the machine's disk to the timeline.
func (m *machine) logDamage(format string, args ...any) {
	e := m.world.engine
	text := "on " + m.name + ", " + fmt.Sprintf(format, args...)
	e.Logf("%s", text)
	m.damage = append(m.damage, fmt.Sprintf("%8.3f  %s", e.Now().Seconds(), text))
	m.damage = m.damage[max(0, len(m.damage)-damageShown):]
}

// noteFailure records that the process has ended by itself.
func (b *boot) noteFailure(reason string) {
	if b.hasRun() {
		clear(b.failures)
	}
	b.lastFailure = reason
	if _, again := b.failures[symptom.Of(reason)]; !again {
		b.failures[symptom.Of(reason)] = onset{at: b.world.engine.Now(), damage: slices.Clone(b.damage)}
	}
}

// noteKill precedes the end of the process through a fault.
func (b *boot) noteKill() {
	if !b.mayStillFail() {
		b.earlier.failedAfter = 0
	}
	if b.hasRun() || b.returned {
		clear(b.failures)
	}
	b.killedWhileWell = b.killedWhileWell || len(b.failures) == 0
}

// isStarting reports whether the process has only just begun.
func (b *boot) isStarting() bool { return time.Since(b.began) < settleTime }

// hasRun reports whether the process has got beyond its start, which a slow disk or a freeze can prolong.
func (b *boot) hasRun() bool { return !b.isStarting() && (b.started || b.process.Listens()) }

const packageVariablesHint = "%s has started before, and fails only after a kill or restart. Package variables survive " +
	"those in the simulation, so one that is registered, locked or closed only once is a possible cause"

// explainFailure returns the reason for the machine's latest failure, with its possible causes. It sets the run's onset.
func (b *boot) explainFailure() string {
	m := b.machine
	first := m.failures[symptom.Of(m.lastFailure)]
	if first.at < m.world.engine.Now() {
		m.world.onset = first.at
	}

	text := strings.TrimSpace(m.lastFailure)
	if len(first.damage) > 0 {
		text += fmt.Sprintf("\n\nit first failed in this way at %.3f, after:\n%s", first.at.Seconds(), strings.Join(first.damage, "\n"))
	}
	if !b.hasRun() {
		text += m.hintAtPackageVariables()
	}
	return text
}

// hintAtPackageVariables returns a paragraph to append to the evidence of a failed start, or "".
func (m *machine) hintAtPackageVariables() string {
	if !m.killedWhileWell {
		return ""
	}
	return "\n\n" + fmt.Sprintf(packageVariablesHint, m.name)
}
