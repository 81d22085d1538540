package simtest

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// Most special cases lie in small states, such as an empty one, so each seed also tries some short logs. Each of those opens
// about a dozen state machines, and opening a database can take longer than a thousand commands. A seed of a state machine
// with files therefore tries only one short log, and the others are tried apart from the seeds, while they fit their time.
// What a seed does thus never depends on the speed of the machine, and the short logs take no time from the seeds.

const (
	// clusterShortLogs is the number of short logs for each seed of a simulated cluster.
	clusterShortLogs = 16
	// themeShortLogs is their number for each seed of a Thorough theme.
	themeShortLogs = 8
	// shortLogGap is the most ticks between two commands of a short log, before the factor of timeScales.
	shortLogGap = 100
)

// timeScales are the factors by which log time is faster for the state machines, so that long timeouts expire.
var timeScales = [...]uint64{1, 1, 60, 3600}

// shortLogsInSeed returns how many of a seed's short logs the seed tries itself.
func (m *machineTest) shortLogsInSeed(all int) int {
	if m.subject.Files {
		return 1
	}
	return all
}

// runShortLogs runs the subtest "short-logs", if the seeds of the simulated clusters leave any out.
func (m *machineTest) runShortLogs(t *testing.T) {
	if !m.subject.Files || m.subject.Command == nil || testing.Short() {
		return
	}
	t.Run("short-logs", func(t *testing.T) {
		if m.failed.Load() {
			t.Skip("the test has failed")
		}
		m.tryOtherShortLogs(t, clusterShortLogs, m.times.shortLogs, func(dog *watchdog.Dog, random *rand.Rand) *calls.Run {
			scale := timeScales[random.IntN(len(timeScales))]
			return calls.Explore(m.subject, dog, random, 1, shortLogGap*scale)
		})
		if t.Failed() {
			m.failed.Store(true)
		}
	})
}

// tryOtherShortLogs calls try for each short log that the seeds leave out, in a fixed order, until one fails or limit has
// passed. perSeed includes the logs that a seed tries itself.
func (m *machineTest) tryOtherShortLogs(t *testing.T, perSeed int, limit time.Duration, try func(*watchdog.Dog, *rand.Rand) *calls.Run) {
	// No seed draws from the streams that begin here.
	const firstStream = 1 << 32

	logs := m.seeds.n * uint64(perSeed-m.shortLogsInSeed(perSeed))
	end := time.Now().Add(limit)
	for n := uint64(0); n < logs && !t.Failed(); n++ {
		if !time.Now().Before(end) {
			t.Logf("tried %d of %d further short logs; the others did not fit in %v", n, logs, limit)
			return
		}
		m.tryScripts(t, fmt.Sprintf("short log %d", n+1), func(dog *watchdog.Dog) *calls.Run {
			return try(dog, rand.New(rand.NewPCG(m.seeds.first, firstStream+n)))
		})
	}
}
