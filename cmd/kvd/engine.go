package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/server"
)

// engine is one that kvd has opened.
type engine interface {
	kv.Engine
	io.Closer
}

// memory is the engine that is none: the keys are in a btree in memory.
const memory = "btree"

// engines opens each engine in a file that does not exist yet. Another engine needs a line here: docs/engines.md.
var engines = map[string]func(file string) (engine, error){
	memory:  nil,
	"bbolt": func(file string) (engine, error) { return bolt.Open(file) },
}

// engineFile is where an engine has the keys, in the data directory. It is scratch: each start begins without it.
const engineFile = "engine"

// boltMagic is at boltMagicOffset in every bbolt file, in the machine's byte order.
const (
	boltMagic       = 0xED0CDAED
	boltMagicOffset = 16
)

// isScratch reports whether the engine's name in dir is a file that a replica has left: dir is a data directory, and
// the file begins as bbolt's do, or with the zeros that a power loss leaves of a file that was never synced.
func isScratch(dir string) bool {
	file := filepath.Join(dir, engineFile)
	if _, err := os.Stat(filepath.Join(dir, "log", "LOCK")); err != nil {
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

// newStore returns an empty store on the engine of that name, and what closes that.
func newStore(name, dir string) (*kv.Machine, io.Closer, error) {
	file := filepath.Join(dir, engineFile)
	if isScratch(dir) {
		if err := os.Remove(file); err != nil {
			return nil, nil, err
		}
	}
	if engines[name] == nil {
		return kv.New(kv.DefaultLimits()), io.NopCloser(nil), nil
	}
	if _, err := os.Lstat(file); err == nil {
		return nil, nil, fmt.Errorf("%w: the engine needs the name %s, which kvd has not created; move that away, "+
			"or choose another --dir", server.ErrDirectory, file)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, err
	}
	e, err := engines[name](file)
	if err != nil {
		return nil, nil, err
	}
	return kv.NewOn(kv.DefaultLimits(), e), e, nil
}
