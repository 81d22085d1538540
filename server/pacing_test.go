package server

import (
	"io"
	"testing"
	"time"
)

// timedSnapshots is a state machine whose snapshots report how long they take. Each takes 2 ms for each of its 64 parts.
type timedSnapshots struct {
	*hooked
	began chan struct{}
	took  chan time.Duration
}

const unpacedSave = 64 * 2 * time.Millisecond

func (m timedSnapshots) Snapshot() io.WriterTo { return m }

func (m timedSnapshots) WriteTo(w io.Writer) (total int64, _ error) {
	m.began <- struct{}{}
	began := time.Now()
	part := make([]byte, 256<<10)
	for range 64 {
		time.Sleep(2 * time.Millisecond)
		n, err := w.Write(part)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	m.took <- time.Since(began)
	return total, nil
}

func TestSnapshotIsPacedUnlessACallerWaits(t *testing.T) {
	t.Parallel()
	for _, awaited := range []bool{false, true} {
		inLab(t, func(l *lab) {
			m := timedSnapshots{new(hooked), make(chan struct{}, 8), make(chan time.Duration, 8)}
			s := l.start(1, foundedBy(1), func(c *Config) {
				c.Machine = m
				c.SnapshotBytes = 8 << 20
			})
			l.write(s, 1)

			// Each write takes two blocks of the log, so the snapshot is overdue about 256 writes after it has begun.
			for asked := false; len(m.took) == 0; {
				l.write(s, 1)
				time.Sleep(3 * time.Millisecond)
				if awaited && !asked && len(m.began) > 0 {
					asked = true
					go func() { _, _ = s.Snapshot(l.within(time.Minute)) }() // only its effect on the pace matters
				}
			}

			took := <-m.took
			if (awaited && took > 3*unpacedSave/2) || (!awaited && took < 3*unpacedSave) {
				t.Errorf("awaited %v: the save took %v, and takes %v at full speed", awaited, took, unpacedSave)
			}
		})
	}
}
