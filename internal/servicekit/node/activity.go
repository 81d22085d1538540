package node

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
)

// A replica keeps SamplesMax samples of its activity, which cover five minutes.
const (
	SampleInterval = 2 * time.Second
	SamplesMax     = 150
)

// Sample is the activity of a replica's clients and disk during about one SampleInterval. Redis commands that are
// executed together count as one request. A latency is zero if there was nothing to measure.
type Sample struct {
	// Reads, Writes and Failures are requests per second. A failure is a request that the store did not answer.
	Reads    float64 `json:"reads_per_second,omitempty"`
	Writes   float64 `json:"writes_per_second,omitempty"`
	Failures float64 `json:"failures_per_second,omitempty"`

	ReadP99  time.Duration `json:"read_p99_ns,omitempty"`
	WriteP50 time.Duration `json:"write_p50_ns,omitempty"`
	WriteP99 time.Duration `json:"write_p99_ns,omitempty"`
	SyncP99  time.Duration `json:"sync_p99_ns,omitempty"`
}

// activity measures the requests of all protocols.
type activity struct {
	reads, writes server.Times
	failures      atomic.Uint64

	mu      sync.Mutex
	samples []Sample // oldest first
	disk    server.DiskUsage
}

// Record counts a request of a client, for the status page.
func (s *Node) Record(read bool, took time.Duration, err error) { s.activity.record(read, took, err) }

func (a *activity) record(read bool, took time.Duration, err error) {
	switch {
	case err != nil && ErrorOf(err).Code == "not_leader": // a redirect, after which the leader counts the request
	case err != nil:
		a.failures.Add(1)
	case read:
		a.reads.Add(took, 1)
	default:
		a.writes.Add(took, 1)
	}
}

// totals are the counters from which samples are computed.
type totals struct {
	at                   time.Time
	reads, writes, syncs server.TimesRead
	failures             uint64
}

func (a *activity) totals(at time.Time, syncs *server.Times) totals {
	return totals{at, a.reads.Read(), a.writes.Read(), syncs.Read(), a.failures.Load()}
}

// add appends the sample for the time between two totals, and drops the oldest if there are too many.
func (a *activity) add(from, to *totals) {
	seconds := max(to.at.Sub(from.at), time.Millisecond).Seconds()
	sample := Sample{
		Reads:    float64(to.reads.Count-from.reads.Count) / seconds,
		Writes:   float64(to.writes.Count-from.writes.Count) / seconds,
		Failures: float64(to.failures-from.failures) / seconds,
		ReadP99:  quantile(&from.reads, &to.reads, 0.99),
		WriteP50: quantile(&from.writes, &to.writes, 0.5),
		WriteP99: quantile(&from.writes, &to.writes, 0.99),
		SyncP99:  quantile(&from.syncs, &to.syncs, 0.99),
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.samples = append(a.samples[max(0, len(a.samples)+1-SamplesMax):], sample)
}

// quantile returns a quantile of the durations recorded between two readings, as the upper bound of its bucket.
func quantile(from, to *server.TimesRead, q float64) time.Duration {
	left := int64(math.Ceil(q * float64(to.Count-from.Count)))
	for i := 0; left > 0; i++ {
		left -= int64(to.Counts[i] - from.Counts[i])
		if left <= 0 {
			return time.Duration(math.Exp2(float64(i)/4-20) * float64(time.Second))
		}
	}
	return 0
}

// StartSampling records the activity and the disk usage until the replica stops. Call it at most once. A status reports
// the latest disk usage from here, so that it never waits for a disk.
func (s *Node) StartSampling() {
	a, syncs := &s.activity, &s.Server.Measures().Syncs
	from := a.totals(time.Now(), syncs)
	go func() {
		ticker := time.NewTicker(SampleInterval)
		defer ticker.Stop()
		for {
			if disk, err := s.Server.DiskUsage(); err == nil {
				a.mu.Lock()
				a.disk = disk
				a.mu.Unlock()
			}
			select {
			case <-s.Server.Done():
				return
			case <-ticker.C:
			}
			to := a.totals(time.Now(), syncs)
			a.add(&from, &to)
			from = to
		}
	}()
}

func (a *activity) recent() []Sample {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.samples)
}

func (a *activity) diskUsage() server.DiskUsage {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.disk
}
