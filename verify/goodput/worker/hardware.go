package main

import (
	"bytes"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/goodput"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// hardware gives one replica's disk and state machine the costs of a point. Nothing costs time until the load begins.
type hardware struct {
	system.OS
	point   *goodput.Point
	replica int
	began   *atomic.Pointer[time.Time]

	mu     sync.Mutex
	random *rand.Rand
	dirty  int // bytes of values that wait for a sync
}

// factor returns the factor of a trouble that the replica has now, or zero.
func (h *hardware) factor(trouble goodput.Trouble) time.Duration {
	began := h.began.Load()
	for _, p := range h.point.Parties {
		if began != nil && p.Replica == h.replica && p.Trouble == trouble && (p.Until == 0 || time.Since(*began) < p.Until) {
			return time.Duration(p.Factor)
		}
	}
	return 0
}

func (h *hardware) spend(d time.Duration, slower goodput.Trouble) {
	if paces := h.point.Paces; slower == goodput.SlowMachine && h.replica <= len(paces) {
		d = time.Duration(float64(d) * paces[h.replica-1])
	}
	if h.began.Load() != nil {
		time.Sleep(d * max(h.factor(slower), 1))
	}
}

// SegmentBytes implements system.System.
func (*hardware) SegmentBytes() int64 { return 4 << 20 }

// ClockOffset implements system.System. The real one would differ between runs.
func (*hardware) ClockOffset() time.Duration { return 0 }

// DiskFree implements system.System.
func (h *hardware) DiskFree(string) int64 {
	if h.factor(goodput.FullDisk) != 0 {
		return 1
	}
	return 1 << 40
}

// OpenLog implements system.System.
func (h *hardware) OpenLog(path string) (system.LogDir, error) {
	d, err := h.OS.OpenLog(path)
	return dir{d, h}, err
}

type dir struct {
	system.LogDir
	hardware *hardware
}

func (d dir) Create(name string) (vfs.File, error) {
	f, err := d.LogDir.Create(name)
	return file{f, d.hardware}, err
}

func (d dir) Open(name string) (vfs.File, error) {
	f, err := d.LogDir.Open(name)
	return file{f, d.hardware}, err
}

type file struct {
	vfs.File
	hardware *hardware
}

// WriteAt fails on a full disk even within a preallocated file, as it does where the file system copies on write.
func (f file) WriteAt(b []byte, offset int64) (int, error) {
	if f.hardware.factor(goodput.FullDisk) != 0 {
		return 0, vfs.ErrFull
	}

	// Only the values count, so that the capacity does not depend on the log's format.
	if h := f.hardware; h.point.Narrow && !h.point.NarrowLinks {
		h.mu.Lock()
		h.dirty += bytes.Count(b, narrowValue[:1])
		h.mu.Unlock()
	}
	return f.File.WriteAt(b, offset)
}

func (f file) Sync() error {
	h := f.hardware
	for h.factor(goodput.HungDisk) != 0 {
		time.Sleep(50 * time.Millisecond)
	}

	h.mu.Lock()
	usual := h.point.Sync
	took := usual/2 + time.Duration(h.random.Int64N(int64(usual)*3/2))
	if h.point.Uneven && h.random.IntN(20) == 0 {
		took = 5 * usual
	}
	took += time.Duration(h.dirty) * time.Second / goodput.NarrowRate
	h.dirty = 0
	h.mu.Unlock()
	h.spend(took, goodput.SlowDisk)
	return f.File.Sync()
}

// machine is a state machine without a state.
type machine struct{ hardware *hardware }

func (m machine) Apply(_, _ uint64, _, reply []byte) []byte {
	m.hardware.spend(m.hardware.point.Command, goodput.SlowMachine)
	return reply
}

func (machine) Query(_, reply []byte) []byte { return reply }
func (machine) Digest() uint64               { return 0 }
func (machine) Snapshot() io.WriterTo        { return bytes.NewReader([]byte{0}) }
func (machine) Restore(io.Reader) error      { return nil }

// batchMachine gets its entries as the adapters do, in batches.
type batchMachine struct{ machine }

func (m batchMachine) ApplyEntries(entries []core.Entry) [][]byte {
	m.hardware.spendOn(entries)
	return make([][]byte, len(entries))
}

func (h *hardware) spendOn(entries []core.Entry) {
	h.spend(h.point.Batch+time.Duration(len(entries))*h.point.Command, goodput.SlowMachine)
}

// store is the key-value store, with the costs of a point.
type store struct {
	*kv.Machine
	hardware *hardware
}

func (s store) ApplyEntries(entries []core.Entry) [][]byte {
	s.hardware.spendOn(entries)
	replies := make([][]byte, len(entries))
	for i, e := range entries {
		if e.Kind == core.EntryCommand {
			replies[i] = s.Apply(uint64(e.Index), e.Time, e.Data, nil)
		}
	}
	return replies
}
