package server

import (
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
)

// errSnapshotGivenUp ends a backup whose snapshot must make way for the next one.
var errSnapshotGivenUp = errors.New("server: a newer snapshot has replaced that of this backup, and the disk has no space " +
	"to keep both; free some space, or read the backup faster")

// snapshotReaders tracks the snapshots that backups are reading. An open file keeps its disk space after it is removed.
type snapshotReaders struct {
	mu   sync.Mutex
	open []*revocable
}

// revocable is a snapshot that another goroutine can close.
type revocable struct {
	all   *snapshotReaders
	index core.Index
	busy  chan struct{} // a lock; waiting for a Mutex would stop the clock of testing/synctest
	file  io.ReadCloser // nil once it is closed
}

// track takes over the open snapshot at an index.
func (r *snapshotReaders) track(index core.Index, file io.ReadCloser) io.ReadCloser {
	f := &revocable{all: r, index: index, busy: make(chan struct{}, 1), file: file}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = append(r.open, f)
	return f
}

// takeBefore returns the snapshots before an index, and stops tracking them. Closing one makes its backup fail.
func (r *snapshotReaders) takeBefore(index core.Index) (older []*revocable) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = slices.DeleteFunc(r.open, func(f *revocable) bool {
		if f.index < index {
			older = append(older, f)
		}
		return f.index < index
	})
	return older
}

func (f *revocable) Read(p []byte) (int, error) {
	f.busy <- struct{}{}
	defer func() { <-f.busy }()
	if f.file == nil {
		return 0, errSnapshotGivenUp
	}
	return f.file.Read(p)
}

// Close is idempotent.
func (f *revocable) Close() error {
	f.all.mu.Lock()
	f.all.open = slices.DeleteFunc(f.all.open, func(other *revocable) bool { return other == f })
	f.all.mu.Unlock()

	f.busy <- struct{}{}
	defer func() { <-f.busy }()
	file := f.file
	f.file = nil
	if file == nil {
		return nil
	}
	return file.Close()
}
