package pacing

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// disk takes a time for each write, and calls wrote after it.
type disk struct {
	bytes.Buffer
	cost  time.Duration
	wrote func(writes int)
	count int
}

func (d *disk) Write(b []byte) (int, error) {
	time.Sleep(d.cost)
	d.count++
	d.wrote(d.count)
	return d.Buffer.Write(b)
}

func TestSavePausesOnlyWhileCommandsAreAppliedAndItMay(t *testing.T) {
	const pieces, ms = 10, time.Millisecond
	applying := func(p *Pacer, writes int) { p.Allow(core.Index(writes)) }
	for _, c := range []struct {
		name   string
		cost   time.Duration
		loop   func(p *Pacer, writes int)
		paused time.Duration
	}{
		{"commands flow", 2 * ms, applying, (pieces - 1) * 6 * ms},
		{"the disk is fast", 0, applying, (pieces - 1) * pauseMin},
		{"the disk is slow", time.Second, applying, (pieces - 1) * pauseMax},
		{"the state machine waits", 2 * ms, func(p *Pacer, _ int) { p.Allow(7) }, 6 * ms},
		{"never allowed", 2 * ms, func(*Pacer, int) {}, 0},
		{"hurried", 2 * ms, func(p *Pacer, writes int) {
			applying(p, writes)
			if writes > 3 {
				p.Hurry()
			}
		}, 3 * 6 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p Pacer
			to := &disk{cost: c.cost, wrote: func(writes int) { c.loop(&p, writes) }}
			begin := time.Now()
			n, err := p.Source(bytes.NewReader(make([]byte, pieces*pieceBytes))).WriteTo(to)
			if paused := time.Since(begin) - pieces*c.cost; err != nil || n != pieces*pieceBytes || paused != c.paused {
				t.Errorf("%s: %d bytes, %v, paused for %v; want %v", c.name, n, err, paused, c.paused)
			}
		})
	}
}

func TestWritesOfAnySizeArriveUnchanged(t *testing.T) {
	data := make([]byte, 20*pieceBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	r := rand.New(rand.NewPCG(1, 2))

	var got bytes.Buffer
	w := &writer{to: &got, pacer: new(Pacer)}
	for rest := data; len(rest) > 0; {
		size := min(len(rest), r.IntN(3*pieceBytes)>>r.IntN(20))
		if n, err := w.Write(rest[:size]); n != size || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, size, err)
		}
		rest = rest[size:]
	}
	if !bytes.Equal(got.Bytes(), data) {
		t.Error("the bytes differ")
	}
}

// fullDisk takes a number of bytes, and then fails.
type fullDisk struct{ free int }

func (d *fullDisk) Write(b []byte) (int, error) {
	n := min(len(b), d.free)
	d.free -= n
	if n < len(b) {
		return n, io.ErrShortBuffer
	}
	return n, nil
}

func TestFailedWriteReportsWhatWasWritten(t *testing.T) {
	const free = 2*pieceBytes + 5
	w := &writer{to: &fullDisk{free}, pacer: new(Pacer)}
	if n, err := w.Write(make([]byte, 4*pieceBytes)); n != free || !errors.Is(err, io.ErrShortBuffer) {
		t.Errorf("wrote %d bytes: %v", n, err)
	}
}
