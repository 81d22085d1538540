// Package pacing throttles background snapshots, so that writes do not queue behind it.
//
// A save at full speed takes a core and all of the disk's bandwidth, and each sync of the log waits for its data. A paced
// save pauses after each piece, for a multiple of the time that the piece took. It does so only if commands have been applied
// since its last pause. Otherwise the replica is idle, or the state machine is blocked on a lock that the snapshot holds.
package pacing

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

const (
	// pieceBytes is what a save writes between two pauses. A disk takes about as long for it as for a sync.
	pieceBytes = 256 << 10
	// pauseFactor leaves three quarters of the time to the log.
	pauseFactor = 3
	// pauseMin is the resolution of Go's timers. pauseMax bounds how late a save notices that it must hurry.
	pauseMin = time.Millisecond
	pauseMax = 10 * time.Millisecond
)

// Pacer paces the saves of one replica. Its methods are safe for concurrent use. The zero value slows nothing down.
type Pacer struct {
	applied atomic.Uint64 // zero while saves must not pause
}

// Allow lets a save pause once for each new value of the applied index.
func (p *Pacer) Allow(applied core.Index) { p.applied.Store(uint64(applied)) }

// Hurry ends the pauses, until the next call of Allow.
func (p *Pacer) Hurry() { p.applied.Store(0) }

// Source returns a source that writes the same bytes as from, at the pace of p.
func (p *Pacer) Source(from io.WriterTo) io.WriterTo { return source{from, p} }

type source struct {
	from  io.WriterTo
	pacer *Pacer
}

// WriteTo implements io.WriterTo.
func (s source) WriteTo(w io.Writer) (int64, error) {
	return s.from.WriteTo(&writer{to: w, pacer: s.pacer, began: time.Now(), applied: s.pacer.applied.Load()})
}

type writer struct {
	to    io.Writer
	pacer *Pacer

	bytes   int       // of the current piece
	began   time.Time // likewise
	applied uint64    // Pacer.applied before the last pause
}

// Write implements io.Writer.
func (w *writer) Write(b []byte) (total int, _ error) {
	for {
		if w.bytes >= pieceBytes {
			w.endPiece()
		}

		part := b[total:min(len(b), total+pieceBytes-w.bytes)]
		n, err := w.to.Write(part)
		total += n
		w.bytes += n
		if err != nil || n < len(part) || total == len(b) {
			return total, err
		}
	}
}

func (w *writer) endPiece() {
	applied := w.pacer.applied.Load()
	if applied != 0 && applied != w.applied {
		time.Sleep(min(max(pauseFactor*time.Since(w.began), pauseMin), pauseMax))
	}
	w.applied = applied
	w.bytes = 0
	w.began = time.Now()
}
