package simtest_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// The constructor of a table draws its field node at random.
func TestFieldThatACommandChangesIsState(t *testing.T) {
	t.Parallel()
	oneSeed := []string{"SEAWORTHY_SEEDS=1"}
	for _, mistake := range []string{"stamp", "sequence"} {
		user{t, "TestMistakenMachine", mistake}.fails(oneSeed,
			"field node differs between two new state machines, and Apply of `del . .` changes it", "Spec.Ignore")
	}

	out, passed := user{t, "TestMistakenMachine", "ignored-stamp"}.run(oneSeed...)
	if !passed {
		t.Errorf("a field in Spec.Ignore fails the test:\n%s", out)
	}
}

// blindLedger has a digest that covers only its version.
type blindLedger struct{ *ledgerV2 }

func (l blindLedger) Digest() uint64 { return uint64(l.Current) }

// unreadableLedger restores no snapshot, and forgetfulLedger only pretends to.
type (
	unreadableLedger struct{ *ledgerV2 }
	forgetfulLedger  struct{ *ledgerV2 }
)

func (unreadableLedger) Restore(io.Reader) error { return errors.New("unknown format") }
func (forgetfulLedger) Restore(io.Reader) error  { return nil }

func TestEverySeedRestoresTheOldBuild(t *testing.T) {
	t.Parallel()
	oneSeed := []string{"SEAWORTHY_SEEDS=1"}
	user{t, "TestMistakenUpgrade", "unreadable"}.fails(oneSeed, "the new build cannot restore the snapshot that the old build")
	user{t, "TestMistakenUpgrade", "forgetful"}.fails(oneSeed, "it was restored from the snapshot that the old build")

	out, passed := user{t, "TestMistakenUpgrade", "none"}.run(oneSeed...)
	if !passed || !strings.Contains(out, "snapshots of the old one") || strings.Contains(out, "restored 0 ") {
		t.Errorf("%s", out)
	}
}

func TestMistakenUpgrade(t *testing.T) {
	spec := ledgerUpgrade(func(l *ledgerV2) replica.StateMachine { return l })
	switch mistake {
	case "":
		t.Skip("other tests run it")
	case "blind-digest":
		spec = ledgerUpgrade(func(l *ledgerV2) replica.StateMachine { return blindLedger{l} })
	case "unreadable":
		spec = ledgerUpgrade(func(l *ledgerV2) replica.StateMachine { return unreadableLedger{l} })
		spec.Config.Scenario = new(sim.Plain())
	case "forgetful":
		spec = ledgerUpgrade(func(l *ledgerV2) replica.StateMachine { return forgetfulLedger{l} })
		spec.Config.Scenario = new(sim.Plain())
	case "one-read":
		spec = ledgerUpgrade(func(l *ledgerV2) replica.StateMachine { return hastyLedger{l} })
	case "no-effect":
		spec.Command = func(*rand.Rand, uint32) []byte { return []byte("?a") }
	}
	simtest.Upgrade(t, *spec)
}

func TestNothingComparedFails(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ test, mistake, says string }{
		{"TestMistakenMachine", "no-effect", "no command changed any state"},
		{"TestMistakenUpgrade", "no-effect", "no states were compared"},
		{"TestMistakenSessions", "early-step", `schedule\[0\] .* never ran`},
		{"TestMistakenSessionWorkload", "early-step", `schedule\[0\] .* never ran`},
	} {
		t.Run(c.test+"/"+c.mistake, func(t *testing.T) {
			user{t, c.test, c.mistake}.fails([]string{"SEAWORTHY_SEEDS=1"}, c.says)

			// A user who selects a seed or another subtest asks only about that.
			for test, env := range map[string][]string{
				c.test:                 {"SEAWORTHY_SEEDS=1", "SEAWORTHY_BASE=3"},
				c.test + "$/^seed=3":   nil,
				c.test + "$/^script=x": nil,
			} {
				out, passed := user{t, test, c.mistake}.run(env...)
				if !passed {
					t.Errorf("%s fails with %q:\n%s", test, env, out)
				}
			}
		})
	}
}

func TestPassOfSeedsSaysWhatWasChecked(t *testing.T) {
	t.Parallel()
	out, passed := user{t, "TestMistakenWorkload", "none"}.run("SEAWORTHY_SEEDS=1")
	if !passed || !strings.Contains(out, "steps in 1 seeds") || strings.Contains(out, "of which 0 ") {
		t.Errorf("%s", out)
	}
}

func TestUpgradeWithAConstantDigestComparesReplies(t *testing.T) {
	t.Parallel()
	out, passed := user{t, "TestMistakenUpgrade", "blind-digest"}.run("SEAWORTHY_SEEDS=1")
	if !passed || !strings.Contains(out, "not compared: the states of the new build") {
		t.Errorf("%s", out)
	}
}

// hastyLedger expects its whole snapshot from one Read.
type hastyLedger struct{ *ledgerV2 }

func (l hastyLedger) Restore(r io.Reader) error { return l.ledgerV2.Restore(readOnce(r)) }

func readOnce(r io.Reader) io.Reader {
	b := make([]byte, 4<<10)
	n, _ := r.Read(b)
	return strings.NewReader(string(b[:n]))
}

func TestRestoreGetsShortReads(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	user{t, "TestMistakenSessions", "one-read"}.fails(nil, "Restore assumes full reads", "io.ReadFull")
	user{t, "TestMistakenSessionWorkload", "one-read"}.fails(nil, "Restore assumes full reads")
	user{t, "TestMistakenUpgrade", "one-read"}.fails([]string{"SEAWORTHY_SEEDS=1"}, "cannot restore")
}
