package wal_test

import (
	"errors"
	"testing"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/replica/storagetest"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

func BenchmarkStorage(b *testing.B) {
	storagetest.Benchmark(b, func(b *testing.B, dir string) (replica.Storage, func()) {
		files, err := osfs.Open(dir)
		if err != nil {
			b.Fatal(err)
		}
		log := wal.New(files, wal.Options{New: true, Founding: storagetest.Founding})
		return log, func() {
			if err := errors.Join(log.Close(), files.Close()); err != nil {
				b.Error(err)
			}
		}
	})
}
