package simtest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// These tests set the time limits to nothing or to an hour, so that no result depends on the speed of the machine.

// total adds up the bytes of its commands. It has the methods that Adapter.Concurrent needs.
type total struct{ sum atomic.Int64 }

func (s *total) Apply(_, _ uint64, command, reply []byte) []byte {
	return fmt.Append(reply, s.sum.Add(int64(command[0])))
}

func (s *total) Query(_, reply []byte) []byte { return reply }
func (s *total) Snapshot() io.WriterTo        { return strings.NewReader(fmt.Sprint(s.sum.Load())) }

func (s *total) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	var sum int64
	_, err = fmt.Sscan(string(text), &sum)
	s.sum.Store(sum)
	return err
}

type concurrentTotal struct{ *total }

func (s concurrentTotal) ApplyEntries(entries []core.Entry) (replies [][]byte) {
	for _, e := range entries {
		replies = append(replies, s.Apply(0, 0, e.Data, nil))
	}
	return replies
}

func (s concurrentTotal) Reuse()                                       {}
func (s concurrentTotal) Stop()                                        {}
func (s concurrentTotal) RestoreFrom(_ io.WriterTo, r io.Reader) error { return s.Restore(r) }

var (
	inClusters = Adapter[*total]{Wrap: func(s *total) StateMachine { return s }}
	inThemes   = Adapter[*total]{Wrap: func(s *total) StateMachine { return concurrentTotal{s} }, Concurrent: true}
)

func totalSpec() Spec[*total] {
	return Spec[*total]{
		New:        func() *total { return &total{} },
		Command:    func(r *rand.Rand) []byte { return []byte{byte(1 + r.IntN(9))} },
		Operations: 8,
	}
}

func TestFirstEightSeedsAlwaysRun(t *testing.T) {
	t.Setenv("SEAWORTHY_SEEDS", "")
	t.Setenv("SEAWORTHY_BASE", "")
	if testing.Short() {
		t.Skip("-short has fewer seeds")
	}

	var mu sync.Mutex
	var ran []uint64
	t.Run("late", func(t *testing.T) {
		spec := totalSpec()
		spec.Config.Base = 20
		m := newMachineTest(t, spec, inClusters)
		m.times = timeLimits{}
		m.runSeeds(t, func(_ *testing.T, seed uint64) {
			mu.Lock()
			defer mu.Unlock()
			ran = append(ran, seed)
		})
	})

	slices.Sort(ran)
	if want := []uint64{20, 21, 22, 23, 24, 25, 26, 27}; !slices.Equal(ran, want) {
		t.Errorf("seeds %v have run, want %v", ran, want)
	}
}

// Each short log opens several state machines, so their number shows how many logs a test has tried.
func TestFilesGetAsManyShortLogsIfTheyFitTheTime(t *testing.T) {
	t.Setenv("SEAWORTHY_SEEDS", "2")
	if testing.Short() {
		t.Skip("-short leaves the further short logs out")
	}

	for name, adapter := range map[string]Adapter[*total]{"clusters": inClusters, "themes": inThemes} {
		opened := func(run string, files bool, limit time.Duration) float64 {
			var count atomic.Int64
			spec := totalSpec()
			spec.AcceptRisks = machineRisks // Those checks open state machines too.
			spec.New = func() *total {
				count.Add(1)
				return &total{}
			}
			if files {
				construct := spec.New
				spec.New = nil
				spec.Open = func(string) (*total, error) { return construct(), nil }
			}
			t.Run(name+"/"+run, func(t *testing.T) {
				m := newMachineTest(t, spec, adapter)
				m.times = timeLimits{shortLogs: limit, theme: limit}
				m.run(t)
			})
			return float64(count.Load())
		}

		inMemory := opened("memory", false, 0)
		fast, slow := opened("fast", true, time.Hour), opened("slow", true, 0)
		if fast < 0.8*inMemory || fast > 1.2*inMemory || slow > 0.6*inMemory {
			t.Errorf("%s: opened %v state machines in memory, %v with files, and %v with files but no time", name, inMemory, fast, slow)
		}
	}
}
