package calls

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestReportSaysIfShrinkingStoppedEarly(t *testing.T) {
	for limit, want := range map[time.Duration]bool{-time.Second: true, time.Hour: false} {
		failed := failedStopwatch()
		report := Explain(shrinkWithin(failed, limit), failed)
		if strings.Contains(report, "shrinking stopped early") != want {
			t.Errorf("with a limit of %v, the report is:\n%s", limit, report)
		}
	}
}

// lateRestore returns a run in which a wrong restore comes after hundreds of commands and a crash.
func lateRestore(t *testing.T) *Run {
	s := (&audit{t: t, forgetful: true}).subject()
	log := RandomLog(s, nil, rand.New(rand.NewPCG(1, 2)), 400, 0)[firstIndex:]
	return Play(s, nil, Script{Log: log, Steps: []Step{
		{Op: OpCrash, Replica: 1, Index: 100},
		{Op: OpSnapshot, Replica: 1, Index: 400, Snapshot: 1},
		{Op: OpWrite, Replica: 1, Snapshot: 1},
		{Op: OpRestore, Replica: 2, Snapshot: 1},
	}}, 1)
}

func TestShrinkingTriesShortScriptsFirst(t *testing.T) {
	failed := lateRestore(t)
	longest, open := 0, failed.subject.Open
	failed.subject.Open = func(dir string) (Instance, error) {
		instance, err := open(dir)
		checks := 0
		instance.Check = func() error { // follows each command of the reference
			checks++
			longest = max(longest, checks)
			return nil
		}
		return instance, err
	}
	if small := Shrink(failed); small.Commands() != 1 || longest > fewMax {
		t.Errorf("%d commands are left, after a run of %d", small.Commands(), longest)
	}
}

// If such a run used up the only try, the shrinker would keep steps that do not matter, and the report would blame them.
func TestRunAcrossASecondIsRepeated(t *testing.T) {
	for crossings, want := range map[int]bool{0: true, 1: true, 2: true, 1000: false} {
		synctest.Test(t, func(t *testing.T) {
			failed := lateRestore(t)
			s := &shrinker{subject: failed.subject, like: failed.failure, limit: time.Hour, deadline: time.Now().Add(time.Hour)}
			s.adopt(failed)

			const opensPerRun = 4 // the reference, replica 1 before and after its crash, and replica 2
			opens, open := 0, failed.subject.Open
			failed.subject.Open = func(dir string) (Instance, error) {
				opens++
				if opens <= crossings*opensPerRun {
					time.Sleep(time.Second)
				}
				return open(dir)
			}
			if got := s.repeats(s.best, 1); got != want {
				t.Errorf("if %d runs cross the beginning of a second, the failure repeats: %t, want %t", crossings, got, want)
			}
		})
	}
}

func TestUnshrunkReportBlamesTheFirstDivergence(t *testing.T) {
	failed := lateRestore(t)
	if report := Explain(shrinkWithin(failed, -time.Second), failed); !strings.HasPrefix(report, kindIncomplete) {
		t.Error(report)
	}
}

func TestReplayDoesNotBlameIndexes(t *testing.T) {
	failed := lateRestore(t)
	if report := Explain(failed.Script(), failed); strings.Contains(report, "small indexes") {
		t.Error(report)
	}
}

func TestOnlyTheWritersOfTheWrongValueAreKept(t *testing.T) {
	subject := derivedSubject(func(m *derived) []byte {
		m.counts[string(m.commands[len(m.commands)-1])] = 1
		return nil
	})
	failed := Play(subject, nil, Script{Log: RandomLog(subject, nil, rand.New(rand.NewPCG(1, 2)), 30, 0), Steps: []Step{
		{Op: OpSnapshot, Replica: 1, Index: 30, Snapshot: 1},
		{Op: OpWrite, Replica: 1, Snapshot: 1},
		{Op: OpRestore, Replica: 2, Snapshot: 1},
	}}, 1)

	s := &shrinker{subject: subject, like: failed.failure, deadline: time.Now().Add(time.Hour)}
	s.adopt(failed)
	s.keepWriters()
	if log := s.best.Log; len(log) != 1 || string(log[0].Data) != "a" {
		t.Errorf("the log is %v", log)
	}
}
