package recording

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// The code of v0.7.0 made these recordings, with a checkpoint after each input. A follower starts without the IDs of its
// lost entries while the third voter is cut off. Later it starts with a complete log that is still marked as missing entries.
func TestRepairsOfV07Replay(t *testing.T) {
	for _, name := range []string{"leader", "unknown-loss", "complete-log"} {
		repairs := 0
		r, err := Replay(bytes.NewReader(recordingOfV07(t, name)), func(s *Step) error {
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

func TestDifferenceNamesTheRelease(t *testing.T) {
	b := recordingOfV07(t, "leader")
	b[len(b)-1] ^= 1
	_, err := Replay(bytes.NewReader(b), nil)
	if _, differs := errors.AsType[*DifferenceError](err); !differs || !strings.Contains(err.Error(), "v0.7.0") {
		t.Errorf("got %v", err)
	}
	if releases[version] == "" {
		t.Errorf("version %d names no release", version)
	}
}

func recordingOfV07(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", "v0.7.0", name+".rec"))
	if err != nil {
		t.Fatal(err)
	}
	return b
}
