package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// engine is an open storage engine.
type engine interface {
	kv.Engine
	io.Closer
}

// memory names the default engine, which keeps the keys in an in-memory B-tree.
const memory = "btree"

// engines maps the values of --engine to functions that create the engine's file. To add an engine, add it here; see
// docs/embedding.md.
var engines = map[string]func(file string) (engine, error){
	memory:  nil,
	"bbolt": func(file string) (engine, error) { return bolt.Open(file) },
}

// engineFile is the engine's file in the data directory. It is scratch space, rebuilt at each start.
const engineFile = "engine"

// boltMagic is at boltMagicOffset in every bbolt file, in the machine's byte order.
const (
	boltMagic       = 0xED0CDAED
	boltMagicOffset = 16
)

// isScratch reports whether an engine's file was left by a replica: it is in a data directory, and it begins
// with bbolt's magic number, or with the zeros that a power loss leaves of a file that was never synced.
func isScratch(file string) bool {
	if _, err := os.Stat(filepath.Join(filepath.Dir(file), "log", "LOCK")); err != nil {
		return false
	}
	if info, err := os.Lstat(file); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	var head [boltMagicOffset + 4]byte
	if _, err := f.ReadAt(head[:], 0); err != nil && err != io.EOF {
		return false
	}
	return head == [len(head)]byte{} || binary.NativeEndian.Uint32(head[boltMagicOffset:]) == boltMagic
}

// newStore returns an empty store on the named engine, and the engine to close afterwards.
func newStore(name, dir string) (*kv.Machine, io.Closer, error) {
	file := filepath.Join(dir, engineFile)
	for _, file := range []string{file, file + bolt.CompactSuffix} {
		if isScratch(file) {
			if err := os.Remove(file); err != nil {
				return nil, nil, err
			}
		}
		if _, err := os.Lstat(file); err == nil && engines[name] != nil {
			return nil, nil, fmt.Errorf("%w: the engine needs the name %s, which kvd has not created; move that away, "+
				"or choose another --dir", server.ErrDirectory, file)
		}
	}
	if engines[name] == nil {
		return kv.New(kv.DefaultLimits()), io.NopCloser(nil), nil
	}
	if err := osfs.MakeDir(dir); err != nil {
		return nil, nil, err
	}
	e, err := engines[name](file)
	if err != nil {
		return nil, nil, err
	}
	return kv.NewOn(kv.DefaultLimits(), e), e, nil
}

// waitWhenFull makes an engine wait for disk space instead of failing, until ctx is done.
func waitWhenFull(ctx context.Context, engine io.Closer, logger *slog.Logger) {
	e, ok := engine.(interface{ OnFull(wait func() bool) })
	if !ok {
		return
	}
	var logged time.Time
	e.OnFull(func() bool {
		if time.Since(logged) > time.Minute {
			logger.Error("the disk is full; the store applies no commands until space is freed")
			logged = time.Now()
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(200 * time.Millisecond):
			return true
		}
	})
}
