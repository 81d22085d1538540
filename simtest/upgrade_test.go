package simtest_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// eagerLedger applies one operation as version 2 defines it, whatever the version in effect.
type eagerLedger struct {
	*ledgerV2
	op byte
}

func (l eagerLedger) Apply(index, time uint64, command, reply []byte) []byte {
	if current := l.Current; command[0] == l.op {
		l.Current = 2
		defer func() { l.Current = current }()
	}
	return l.ledgerV2.Apply(index, time, command, reply)
}

// doublingLedger changes what a deposit does, but not its reply.
type doublingLedger struct{ *ledgerV2 }

func (l doublingLedger) Apply(index, time uint64, command, reply []byte) []byte {
	if command[0] == '+' {
		l.ledgerV2.Apply(index, time, command, nil)
	}
	return l.ledgerV2.Apply(index, time, command, reply)
}

// cachingLedger keeps its answers in the buffers that Query has only borrowed.
type cachingLedger struct {
	*ledgerV2
	answers map[string][]byte
}

func (l cachingLedger) Query(query, reply []byte) []byte {
	answer := string(l.ledgerV2.Query(query, nil))
	if cached, ok := l.answers[answer]; ok {
		return append(reply, cached...)
	}
	result := append(reply, answer...)
	l.answers[answer] = result[len(reply):]
	return result
}

// rewritingLedger changes the text of its snapshots.
type rewritingLedger struct {
	*ledgerV2
	old, new string
}

func (l rewritingLedger) Snapshot() io.WriterTo {
	return bytes.NewReader(bytes.Replace(encode(l.ledgerV2), []byte(l.old), []byte(l.new), 1))
}

func ledgerUpgrade(plant func(*ledgerV2) replica.StateMachine) *simtest.UpgradeSpec {
	return &simtest.UpgradeSpec{
		Old:     func() replica.StateMachine { return &ledgerV1{} },
		New:     func() replica.StateMachine { return plant(newLedgerV2()) },
		Command: ledgerCommand,
		Query:   ledgerQuery,
	}
}

func TestUpgradeFindsPlantedBugs(t *testing.T) {
	for _, bug := range []struct {
		name, property, detail string
		plant                  func(*ledgerV2) replica.StateMachine
	}{
		{"new command applied early", "Builds Agree", "unknown command",
			func(l *ledgerV2) replica.StateMachine { return eagerLedger{l, '0'} }},
		{"old command with a new reply", "Builds Agree", "overdraft",
			func(l *ledgerV2) replica.StateMachine { return eagerLedger{l, '-'} }},
		{"old command with a new effect", "Builds Agree", "to the query",
			func(l *ledgerV2) replica.StateMachine { return doublingLedger{l} }},
		{"snapshot that the old build cannot read", "Readable Snapshots", "the old build cannot restore",
			func(l *ledgerV2) replica.StateMachine { return rewritingLedger{l, "{", `{"Refusals":0,`} }},
		{"retained reply buffer", "Same As Reference", "is retained",
			func(l *ledgerV2) replica.StateMachine { return cachingLedger{l, map[string][]byte{}} }},
		{"snapshot without the version", "Same As Reference", "cluster version is 1 instead of 2",
			func(l *ledgerV2) replica.StateMachine { return rewritingLedger{l, `"cluster_version":2,`, ""} }},
	} {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			found, seeds := 0, uint64(0)
			for ; seeds < 50 && (found == 0 || testsize.Full()); seeds++ {
				r := simtest.RunUpgrade(ledgerUpgrade(bug.plant), seeds+1, nil)
				if f := r.Failure; f != nil && f.Property == bug.property && strings.Contains(f.Detail, bug.detail) {
					found++
				}
			}
			t.Logf("%s: %d of %d seeds fail in the expected way", bug.name, found, seeds)
			if found == 0 {
				t.Fail()
			}
		})
	}
}

// A correct upgrade that passes proves little unless the seeds do roll back, finish, and then use the new version.
func TestUpgradeSeedsRollBackAndFinish(t *testing.T) {
	t.Parallel()
	seeds, rolledBack, finished := testsize.Pick(10, 50), 0, 0
	for seed := range seeds {
		var back, raised bool
		spec := ledgerUpgrade(func(l *ledgerV2) replica.StateMachine { return l })
		spec.Command = func(r *rand.Rand, version uint32) []byte {
			raised = raised || version == 2
			return ledgerCommand(r, version)
		}
		r := simtest.RunUpgrade(spec, uint64(seed+1), func(e *sim.TraceEvent) {
			if e.Kind == sim.TraceFault && strings.Contains(e.Detail, "rolled back to") {
				back = true
				if raised {
					t.Errorf("seed %d rolls back after the version has risen", seed+1)
				}
			}
		})
		if r.Failure != nil {
			t.Fatalf("seed %d: %+v", seed+1, r.Failure)
		}
		if back {
			rolledBack++
		}
		if raised {
			finished++
		}
	}
	t.Logf("of %d seeds, %d roll back and %d finish", seeds, rolledBack, finished)
	if min(rolledBack, finished) < seeds/3 {
		t.Fail()
	}
}

func TestUpgradeRefusesALowerVersion(t *testing.T) {
	spec := ledgerUpgrade(func(*ledgerV2) replica.StateMachine { return &ledgerV1{} })
	if r := simtest.RunUpgrade(spec, 1, nil); r.Failure != nil {
		t.Errorf("two builds of one version: %+v", r.Failure)
	}
	spec.Old = func() replica.StateMachine { return newLedgerV2() }
	if r := simtest.RunUpgrade(spec, 1, nil); r.Verdict != sim.Misuse || !strings.Contains(r.Failure.Detail, "replica.Versioned") {
		t.Errorf("the verdict is %v: %+v", r.Verdict, r.Failure)
	}
}
