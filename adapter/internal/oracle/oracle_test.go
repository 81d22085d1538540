package oracle

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A subject is a kind of state machine.
type subject struct {
	name string
	page string // of the manual
	kind interface {
		run(*testing.T, *recording)  // on real nodes
		test(*testing.T, *recording) // in the tester
	}
	// essential has patterns without which the real nodes have missed a situation.
	essential []string
}

const (
	hashicorpPage  = "../../../docs/migrating/coming-from-hashicorp-raft.md"
	dragonboatPage = "../../../docs/migrating/dragonboat.md"
)

var subjects = []subject{
	{"fsm", hashicorpPage, fsmKind{}, []string{
		"Apply of the founding configuration after a restart", "Restore of an older state after a restart",
		"Restore after a first start", "Restore after Apply", "Restore of an older state after Apply",
		"Apply after Persist with a failed Write", "Apply after Persist with a failed Close", "Apply overlaps Persist",
		"Restore after Snapshot"}},
	{"batching-fsm", hashicorpPage, fsmKind{batching: true}, []string{"Apply of the founding configuration after a first start"}},
	{"fsm-without-restore", hashicorpPage, fsmKind{noRestoreOnStart: true}, []string{"Apply of old entries after a restart"}},
	{"regular", dragonboatPage, regular, []string{"Update after a restart", "RecoverFromSnapshot after a restart"}},
	{"concurrent", dragonboatPage, concurrent, []string{
		"SaveSnapshot overlaps Update", "Close after SaveSnapshot that is stopped", "Close after RecoverFromSnapshot that is stopped"}},
	{"on-disk", dragonboatPage, onDisk, []string{
		"Close after Open that is stopped", "Close after a restart", "Sync after PrepareSnapshot",
		"RecoverFromSnapshot of an older state after Open"}},
}

// seeds is enough for the tester to make its rarer sequences, or to find a mistake.
func seeds() uint64 {
	if mistake != "" {
		return 8
	}
	return 50
}

// gaps has the patterns that only real nodes make, each with the words by which the manual admits it.
var gaps = []struct{ subjects, patterns, words string }{
	{"fsm", `overlaps`, "never overlap"},
	{"fsm", `^Restore of an older state after (Apply|Persist|Release|Restore|Snapshot)`, "`Raft.Restore`"},
	{"fsm-without-restore", `Restore of an older state`, "`Raft.Restore`"},
	{"fsm", `Snapshot during a replay|^Restore after Apply of (old|the founding)`, "before a replay has ended"},
	{"regular", `overlaps`, "overlapping calls"},
	{"regular", `that is stopped`, "stop channel"},
	{"on-disk", `RecoverFromSnapshot of an older state`, "imported"},
}

// requireListed fails the test unless the subject's list of what is not found has these words.
func (s subject) requireListed(t *testing.T, words string) {
	t.Helper()
	page, err := os.ReadFile(s.page)
	must(t, err)
	_, section, _ := strings.Cut(string(page), "# What is not found\n")
	section, _, _ = strings.Cut(section, "\n#")
	if !strings.Contains(strings.Join(strings.Fields(section), " "), words) {
		t.Errorf("%s does not mention %q under \"What is not found\"", s.page, words)
	}
}

func TestCalls(t *testing.T) {
	for _, s := range subjects {
		t.Run(s.name, func(t *testing.T) {
			real, tested := newRecording(), newRecording()
			t.Run("real", func(t *testing.T) { s.kind.run(t, real) })
			t.Run("tester", func(t *testing.T) { s.kind.test(t, tested) })
			if t.Failed() || mistake != "" {
				return
			}

			for _, pattern := range s.essential {
				if !real.has(pattern) {
					t.Errorf("no real node had this: %s", pattern)
				}
			}
			for _, pattern := range real.sorted() {
				if tested.has(pattern) {
					t.Log("tested:", pattern)
				} else {
					s.requireGap(t, pattern)
				}
			}
		})
	}
}

func (s subject) requireGap(t *testing.T, pattern string) {
	t.Helper()
	for _, gap := range gaps {
		if strings.Contains(s.name, gap.subjects) && regexp.MustCompile(gap.patterns).MatchString(pattern) {
			t.Log("listed:", pattern)
			s.requireListed(t, gap.words)
			return
		}
	}
	t.Errorf("only a real node had this: %s", pattern)
}

const wrongCount = `counts \d+ instead of`

var verdicts = []struct {
	subject, mistake string
	harm             string // matches the failure of the real nodes, or is empty if they have none
	listed           string // the words by which the manual admits that the tester passes it
}{
	{"fsm", "applies-old-entries", wrongCount, ""},
	{"fsm", "keeps-newer-index", wrongCount, ""},
	{"fsm", "cancels-silently", "panic: log not found", ""},
	{"fsm", "ignores-close-error", "panic: log not found", ""},
	{"fsm", "restore-closes-snapshot", "panic: the database is closed", ""},
	{"fsm", "leaves-error-to-close", "", ""},
	{"fsm", "ignores-older-snapshot", wrongCount, "`Raft.Restore`"},

	{"regular", "keeps-its-files", wrongCount, ""},
	{"regular", "moves-given-file", "panic: .*external-file-1", ""},
	{"regular", "links-given-file", wrongCount, ""},
	{"regular", "adds-live-file", wrongCount, ""},
	{"regular", "removes-added-file", "panic: .*copy", "removes"},
	{"regular", "fails-in-close", "panic: .*cannot close", ""},

	{"concurrent", "keeps-its-files", wrongCount, ""},
	{"concurrent", "moves-given-file", "panic: .*external-file-1", ""},
	{"concurrent", "links-given-file", wrongCount, ""},
	{"concurrent", "aborts-in-prepare", "panic: ", ""},

	{"on-disk", "aborts-in-prepare", "replica 2 " + wrongCount, ""},
	{"on-disk", "close-needs-open", "panic: the counter is not open", ""},
	{"on-disk", "close-needs-successful-open", "panic: the counter is not open", ""},
	{"on-disk", "sync-waits-for-snapshot", "SaveSnapshot has not happened", "exported"},
	{"on-disk", "ignores-older-snapshot", wrongCount, "imported"},
}

// TestVerdicts checks that the tester fails a state machine if and only if real nodes do.
func TestVerdicts(t *testing.T) {
	for _, v := range verdicts {
		t.Run(v.subject+"/"+v.mistake, func(t *testing.T) {
			t.Parallel()
			run := func(where string) (output string, failed bool) {
				cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestCalls$/^"+v.subject+"$/"+where)
				cmd.Env = append(os.Environ(), "ORACLE_MISTAKE="+v.mistake, "SEAWORTHY_ARTIFACTS=", "TMPDIR="+t.TempDir())
				out, err := cmd.CombinedOutput()
				return string(out), err != nil
			}

			output, harmed := run("real")
			if harmed != (v.harm != "") || !regexp.MustCompile(v.harm).MatchString(output) {
				t.Fatalf("want %q from the real nodes:\n%.4000s", v.harm, output)
			}

			output, found := run("tester")
			switch {
			case v.listed != "" && !found:
				subjects[slices.IndexFunc(subjects, func(s subject) bool { return s.name == v.subject })].requireListed(t, v.listed)
			case v.listed != "":
				t.Errorf("the tester finds this, so the manual need not list it:\n%s", output)
			case found != harmed:
				t.Errorf("the real nodes fail: %v, but the tester fails: %v\n%s", harmed, found, output)
			case found && !strings.Contains(output, "SEAWORTHY_REPLAY="):
				t.Errorf("the tester fails without a report:\n%s", output)
			default:
				t.Log(output)
			}
		})
	}
}
