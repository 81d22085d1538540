package main

import (
	"cmp"
	"encoding/binary"
	"math/rand/v2"
	"sync/atomic"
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
	// SnapshotCommands, if not zero, replaces SnapshotBytes for the libraries that count entries.
	SnapshotCommands uint64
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

// unreachedBytes is more log than any measurement writes.
const unreachedBytes = 4 << 30

func (s shape) withoutSnapshots() shape {
	s.SnapshotBytes = unreachedBytes
	return s
}

func (s shape) takesSnapshots() bool { return s.SnapshotBytes != unreachedBytes }

// withSnapshotsEvery sets SnapshotCommands. seaworthy counts the bytes of its files, and each sync writes whole blocks, so
// under a light load it would otherwise take many times as many snapshots as the others.
func (s shape) withSnapshotsEvery(commands uint64) shape {
	s.SnapshotCommands = commands
	return s
}

// entries converts SnapshotBytes to entries, as seaworthy sizes them.
func (s shape) entries() uint64 { return s.SnapshotBytes / uint64(s.CommandBytes+80) }

// snapshotEntries and trailingEntries configure the libraries that count entries.
func (s shape) snapshotEntries() uint64 { return cmp.Or(s.SnapshotCommands, s.entries()) }
func (s shape) trailingEntries() uint64 { return s.entries() / 8 }

func (s shape) isSmall() bool { return s.CommandBytes == smallCommands.CommandBytes }

// noiseStride is a prime above commandBytesMax, so that the values of neighbouring keys have no bytes in common.
const noiseStride = 16411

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
	copy(c[2*keyBytes:], noise[(n>>32*7919+n)*noiseStride%uint64(len(noise)-commandBytesMax):])
	return c
}
