package main

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

// A command is a key followed by a value. A query is a key.
const (
	keyBytes        = 8
	commandBytesMax = 16 << 10
)

// shape describes the commands that a cluster gets, and its state.
type shape struct {
	CommandBytes, Keys int
	// SnapshotBytes is how much log every library writes between snapshots.
	SnapshotBytes uint64
	// cost, if not nil, holds the nanoseconds for which one replica sleeps for each command.
	cost *atomic.Int64
}

// The interval of 64 MiB is seaworthy's default, and so is an interval as large as the state. Small commands get a
// shorter one, so that a measurement can span several snapshots.
var (
	smallCommands = shape{CommandBytes: 16, Keys: 100_000, SnapshotBytes: 16 << 20}
	largeCommands = shape{CommandBytes: 1 << 10, Keys: 10_000, SnapshotBytes: 64 << 20}
	hugeCommands  = shape{CommandBytes: commandBytesMax, Keys: 2 << 10, SnapshotBytes: 64 << 20}
	hugeState     = shape{CommandBytes: commandBytesMax, Keys: 16 << 10, SnapshotBytes: 256 << 20}
)

// snapshotEntries converts SnapshotBytes for the libraries that count entries, as seaworthy sizes an entry.
func (s shape) snapshotEntries() uint64 { return s.SnapshotBytes / uint64(s.CommandBytes+80) }

// noise keeps large values from being compressed.
var noise = func() []byte {
	b := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}()

// command returns a new command. Consecutive numbers have different keys.
func (s shape) command(n uint64) []byte {
	c := make([]byte, s.CommandBytes)
	binary.BigEndian.PutUint64(c, (n>>32*7919+n)%uint64(s.Keys))
	binary.BigEndian.PutUint64(c[keyBytes:], n)
	copy(c[2*keyBytes:], noise[(n>>32*7919+n)*1021%uint64(len(noise)-commandBytesMax):])
	return c
}

// table is the state machine of all clusters: an array of values. It is minimal, so that the benchmark measures
// replication.
type table struct {
	valueBytes int
	values     []byte
	cost       *atomic.Int64 // see shape
}

func newTable(s shape) table {
	t := table{valueBytes: s.CommandBytes - keyBytes, cost: s.cost}
	t.values = make([]byte, (s.Keys+1)*t.valueBytes) // the last key is for markers
	for rest := t.values; len(rest) > 0; {
		rest = rest[copy(rest, noise):]
	}
	return t
}

func (t table) value(key []byte) []byte {
	return t.values[int(binary.BigEndian.Uint64(key))*t.valueBytes:][:t.valueBytes]
}

func (t table) put(command []byte) {
	if t.cost != nil {
		time.Sleep(time.Duration(t.cost.Load()))
	}
	copy(t.value(command), command[keyBytes:])
}

// get appends the value to reply.
func (t table) get(key, reply []byte) []byte { return append(reply, t.value(key)...) }

func (t table) clone() table { return table{valueBytes: t.valueBytes, values: slices.Clone(t.values)} }

// snapshots counts the snapshots that the replicas in this process have written.
var snapshots atomic.Int64

// WriteTo writes a snapshot.
func (t table) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(t.values)
	snapshots.Add(1)
	return int64(n), err
}

// restores counts the snapshots that the replicas in this process have restored.
var restores atomic.Int64

func (t table) restore(r io.Reader) error {
	restores.Add(1)
	_, err := io.ReadFull(r, t.values)
	return err
}
