package wal_test

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// This example appends two entries, syncs only the first, and recovers the log after a power loss. For real files, use
// osfs.Open in place of vfs.NewMem.
func Example() {
	disk := vfs.NewMem()
	log := wal.New(disk, wal.Options{
		New: true, Life: wal.Life{1}, Founding: core.Configuration{Voters: []core.ReplicaID{1}}, SegmentBytes: 1 << 20,
	})
	opened, err := log.Open()
	if err != nil {
		panic(err)
	}

	// A replica normally makes these writes.
	digest := opened.State.BaseDigest
	write := func(seq uint64, command string) {
		e := core.Entry{EntryID: core.EntryID{Term: 1, Index: core.Index(seq)}, Kind: core.EntryCommand, Data: []byte(command)}
		e.Digest = e.Chain(digest)
		digest = e.Digest
		w := replica.Write{Seq: seq, HardStateSet: seq == 1, HardState: core.HardState{Term: 1}, Entries: []core.Entry{e}}
		if err := log.Append(&w); err != nil {
			panic(err)
		}
	}
	write(1, "synced")
	if err := log.Sync(1); err != nil {
		panic(err)
	}
	write(2, "not synced")

	recovered := wal.New(disk.Durable(), wal.Options{})
	if opened, err = recovered.Open(); err != nil {
		panic(err)
	}
	defer recovered.Close()
	for _, e := range opened.State.Entries {
		fmt.Printf("%v %s\n", e.EntryID, e.Data)
	}
	// Output: 1@1 synced
}
