package planted

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat/smtest"
)

// This is TestJournal with the default seeds, as the manual shows it.
func Example_onDisk() {
	_ = func(t *testing.T) {
		smtest.RunOnDisk(t, smtest.Spec[*journal]{
			Open:    func(dir string) (*journal, error) { return newJournal(dir), nil },
			Command: countCommand,
			Query:   countKey,
		})
	}
}

func Example_concurrent() {
	_ = func(t *testing.T) {
		dir := t.TempDir()
		smtest.RunConcurrent(t, smtest.Spec[*tally]{
			New:     func() *tally { return &tally{dir: dir, Counts: counts{}} },
			Command: countCommand,
			Query:   countKey,
			Ignore:  []string{"buffer"},
		})
	}
}
