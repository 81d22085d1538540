package recording

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// The code of v0.7.0 made these recordings, with a checkpoint after each input. A follower starts without the IDs of its
// lost entries while the third voter is cut off. Later it starts with a complete log that is still marked as missing entries.
func TestRepairsOfV07Replay(t *testing.T) {
	for _, name := range []string{"leader", "unknown-loss", "complete-log"} {
		repairs := 0
		r, err := Replay(bytes.NewReader(recordingOf(t, "v0.7.0", name)), func(s *Step) error {
			for _, e := range s.Ready.Events {
				if e.Kind == core.EventEntriesMissing || e.Kind == core.EventEntriesFound {
					repairs++
				}
			}
			return nil
		})
		if err != nil || repairs == 0 || r.Checks != r.Inputs {
			t.Errorf("%s: %d events of repairs, %d checks of %d inputs, %v", name, repairs, r.Checks, r.Inputs, err)
		}
	}
}

// A leader tells a follower that its disk was lost, with a checkpoint after each input. From v0.9.0 on, the follower stores that.
func TestLostDisksReplay(t *testing.T) {
	for release, want := range map[string]core.Term{"v0.8.0": 0, "v0.9.0": core.TermUnknown} {
		r, err := Replay(bytes.NewReader(recordingOf(t, release, "lost-disk")), nil)
		if err != nil || r.Checks != r.Inputs || !r.Status.Lost || r.Status.Missing.Term != want {
			t.Errorf("%s: %d checks of %d inputs, the status %+v, %v", release, r.Checks, r.Inputs, r.Status, err)
		}
	}
}

// The code of v0.9.0 made this recording of a replica that joins two voters, with a checkpoint after each input. It has no
// vote, each write takes three ticks, and its state machine catches up after several election timeouts.
func TestLearnerOfV09Replays(t *testing.T) {
	r, err := Replay(bytes.NewReader(recordingOf(t, "v0.9.0", "learner")), func(s *Step) error {
		for _, m := range slices.Concat(s.Ready.Messages, s.Ready.Held) {
			c := s.Raft.Configuration()
			if a := &m.AppendEntriesResponse; c.Promotes(m.From) && a.Unfit {
				t.Errorf("input %d: the learner stops waiting for its state machine, which v0.9.0 did not", s.Number)
			}
		}
		return nil
	})
	if err != nil || r.Checks != r.Inputs {
		t.Errorf("%d checks of %d inputs, %v", r.Checks, r.Inputs, err)
	}
}

func TestDifferenceNamesTheRelease(t *testing.T) {
	b := recordingOf(t, "v0.7.0", "leader")
	b[len(b)-1] ^= 1
	_, err := Replay(bytes.NewReader(b), nil)
	if _, differs := errors.AsType[*DifferenceError](err); !differs || !strings.Contains(err.Error(), "v0.7.0") {
		t.Errorf("got %v", err)
	}
	if releases[version] == "" {
		t.Errorf("version %d names no release", version)
	}
}

func recordingOf(t *testing.T, release, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", release, name+".rec"))
	if err != nil {
		t.Fatal(err)
	}
	return b
}
