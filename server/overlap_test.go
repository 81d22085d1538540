package server

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// readSteadily starts reads at a fixed rate, and returns their mean latency.
func (l *lab) readSteadily(s *Server, reads int, every time.Duration) time.Duration {
	var total atomic.Int64
	var readers sync.WaitGroup
	for range reads {
		time.Sleep(every)
		readers.Go(func() {
			start := time.Now()
			if _, err := s.Read(l.t.Context(), []byte("k"), Linearizable); err != nil {
				l.t.Error(err)
			}
			total.Add(int64(time.Since(start)))
		})
	}
	readers.Wait()
	return time.Duration(total.Load() / int64(reads))
}

// newExactWAN returns a network without jitter, so that latencies can be counted in round trips.
func newExactWAN(roundTrip time.Duration) wan {
	n := wan{streams.New(streams.Options{Seed: 1})}
	n.setRoundTrip(roundTrip)
	return n
}

// checkRoundTrips reads at one replica of a cluster that replica 1 leads, with and without writes.
func checkRoundTrips(t *testing.T, id core.ReplicaID, limit float64) {
	for _, load := range []struct {
		roundTrip time.Duration
		writes    bool
	}{{50 * time.Millisecond, false}, {50 * time.Millisecond, true}, {2 * time.Millisecond, false}} {
		inLab(t, func(l *lab) {
			leader := l.startLedBy1(padded(0), newExactWAN(load.roundTrip).connect, quietly)
			if load.writes {
				defer l.writeSteadily(leader, 16, load.roundTrip/5)()
			}

			trips := float64(l.readSteadily(l.servers[id], 500, load.roundTrip/50)) / float64(load.roundTrip)
			t.Logf("%v apart, with writes: %t; a read takes %.2f round trips", load.roundTrip, load.writes, trips)
			if trips > limit {
				t.Errorf("want at most %v round trips", limit)
			}
		})
	}
}

func quietly(c *Config) { c.Logger = slog.New(slog.DiscardHandler) }

func TestDistantReadsAtTheLeader(t *testing.T) { checkRoundTrips(t, 1, 1.1) }

func TestDistantReadsAtAFollower(t *testing.T) { checkRoundTrips(t, 2, 2.1) }

// latestRound returns the number of ReadIndex rounds that a leader has begun.
func (l *lab) latestRound(leader *Server) (round uint64) {
	done := make(chan struct{})
	l.must(leader.inbox.add(&request{kind: requestInspect, done: func(Result, error) { close(done) },
		inspect: func(r *replica.Replica) {
			r.Core().Peers(func(p *core.Progress) { round = max(round, p.Round) })
		}}))
	<-done
	return round
}

func TestReadRoundsArePaced(t *testing.T) {
	const reads, readsPerTrip = 1000, 200
	const edges = 5 // rounds at the start of the load, and after its end
	for roundTrip, perTripMax := range map[time.Duration]uint64{
		400 * time.Microsecond: 1, // near replicas do not overlap
		time.Millisecond:       uint64(time.Millisecond / overlapIntervalMin),
		50 * time.Millisecond:  overlapRounds,
	} {
		inLab(t, func(l *lab) {
			leader := l.startLedBy1(padded(0), newExactWAN(roundTrip).connect, quietly)
			before := l.latestRound(leader)
			l.readSteadily(leader, reads, roundTrip/readsPerTrip)
			if rounds, want := l.latestRound(leader)-before, perTripMax*reads/readsPerTrip+edges; rounds > want {
				t.Errorf("%v apart, the leader begins %d rounds, want at most %d", roundTrip, rounds, want)
			}
		})
	}
}

// No later input wakes the loop for the last read of a burst.
func TestLastReadOfABurstGetsItsRoundInTime(t *testing.T) {
	const roundTrip = 48 * time.Millisecond
	inLab(t, func(l *lab) {
		leader := l.startLedBy1(padded(0), newExactWAN(roundTrip).connect, quietly)
		if mean := l.readSteadily(leader, 3, time.Microsecond); mean > roundTrip+roundTrip/overlapRounds {
			t.Errorf("three reads take %v on average", mean)
		}
	})
}
