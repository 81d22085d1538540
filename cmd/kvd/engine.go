package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// memory names the default engine, which keeps the keys in an in-memory B-tree.
const memory = "btree"

// engines maps the values of --engine to functions that open a store in a data directory, and return what to close
// afterwards. To add an engine, add it here; see docs/kvd/storage-engine.md.
var engines = map[string]func(at server.Offline) (*kv.Machine, io.Closer, error){
	memory:  openInMemory,
	"bbolt": openBolt,
}

const (
	// keysFile is the file of the bbolt engine in the data directory.
	keysFile = "keys.db"
	// damagedSuffix is appended to the name of a corrupt one.
	damagedSuffix = ".damaged"
	// engineFile is where earlier builds kept the keys. They rebuilt it at each start.
	engineFile = "engine"
)

// boltMagic is at boltMagicOffset in every bbolt file, in the machine's byte order.
const (
	boltMagic       = 0xED0CDAED
	boltMagicOffset = 16
)

// isScratch reports whether an engineFile was left by a replica: it is in a data directory, and bbolt may have written it.
func isScratch(file string) bool {
	if _, err := os.Stat(filepath.Join(filepath.Dir(file), "log", "LOCK")); err != nil {
		return false
	}
	return isBlank(file) || isBolt(file)
}

// isBlank reports whether a file is empty or begins with zeros, as a crash may leave one that was never synced.
func isBlank(file string) bool {
	head, ok := readHead(file)
	return ok && head == [len(head)]byte{}
}

func isBolt(file string) bool {
	head, ok := readHead(file)
	return ok && binary.NativeEndian.Uint32(head[boltMagicOffset:]) == boltMagic
}

// readHead reads the beginning of a regular file.
func readHead(file string) (head [boltMagicOffset + 4]byte, ok bool) {
	if info, err := os.Lstat(file); err != nil || !info.Mode().IsRegular() {
		return head, false
	}
	f, err := os.Open(file)
	if err != nil {
		return head, false
	}
	defer f.Close()
	_, err = f.ReadAt(head[:], 0)
	return head, err == nil || err == io.EOF
}

// reportEngine logs that --engine differs from the engine that the data directory has used so far.
func reportEngine(name string, c *server.Config) {
	_, err := os.Stat(filepath.Join(c.Dir, "replica.json"))
	switch file := filepath.Join(c.Dir, keysFile); {
	case err != nil || c.Logger == nil:
	case name == memory && isBolt(file):
		c.Logger.Warn("the data directory has used --engine bbolt; moving its keys into memory", "file", file)
	case name == "bbolt" && !isBolt(file):
		c.Logger.Info("the data directory has no file of --engine bbolt; it is built from the log or by the leader", "file", file)
	}
}

// newStore opens the store on the named engine, and returns it with the engine to close afterwards.
func newStore(name string, c *server.Config) (*kv.Machine, io.Closer, error) {
	file := filepath.Join(c.Dir, engineFile)
	for _, file := range []string{file, file + bolt.CompactSuffix} {
		if isScratch(file) {
			if err := os.Remove(file); err != nil {
				return nil, nil, err
			}
		}
	}

	// The snapshots are where this start will look for them, which may not be where the last one did.
	return engines[name](server.Offline{Dir: c.Dir, SnapshotDir: cmp.Or(c.SnapshotDir, filepath.Join(c.Dir, "log"))})
}

// openInMemory returns an empty store. If the replica has used bbolt so far, its keys first move into the log.
func openInMemory(at server.Offline) (*kv.Machine, io.Closer, error) {
	if file := filepath.Join(at.Dir, keysFile); isBolt(file) || isBolt(file+bolt.CompactSuffix) {
		m, engine, err := openBolt(at)
		if err != nil {
			return nil, nil, err
		}
		if err = at.Detach(m); errors.Is(err, fs.ErrNotExist) && m.Index() == 0 {
			err = nil // the first start was interrupted
		}
		if err := errors.Join(err, engine.Close()); err != nil {
			return nil, nil, fmt.Errorf("switch from --engine bbolt: %w", err)
		}
		// Detach has made sure that the log holds everything that the file does.
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, nil, err
		}
	}
	return kv.New(kv.DefaultLimits()), io.NopCloser(nil), nil
}

// openBolt resumes the store in the data directory. If its file is missing or corrupt, the store is rebuilt from the log
// if that is possible. Otherwise the replica refuses to start, and nothing changes: the same mistake may have hit every
// replica, so only an operator can decide to discard the log.
func openBolt(at server.Offline) (*kv.Machine, io.Closer, error) {
	dir := at.Dir
	file := filepath.Join(dir, keysFile)
	_, err := os.Stat(filepath.Join(dir, "log", "LOCK"))
	used := err == nil
	for _, name := range []string{file, file + bolt.CompactSuffix} {
		// A first start creates the file under the second name, before the log. The engine sets aside what a crash leaves there.
		isOurs := used || isBolt(name) || (name != file && isBlank(name))
		if _, err := os.Lstat(name); err == nil && !isOurs {
			return nil, nil, fmt.Errorf("%w: the engine needs the name %s, which kvd has not created; move that away, "+
				"or choose another --dir", server.ErrDirectory, name)
		}
	}
	if err := osfs.MakeDir(dir); err != nil {
		return nil, nil, err
	}
	m, engine, err := resumeBolt(file)
	if errors.Is(err, kv.ErrDamaged) && used {
		if needed, failed := at.NeedsState(); needed || failed != nil {
			return nil, nil, errors.Join(failed, fmt.Errorf("%w: %w: %w", server.ErrDirectory, replica.ErrStateLost, err))
		}
		slog.Warn("the engine's file is corrupt, and is rebuilt from the log", "error", err, "kept", file+damagedSuffix)
		// This replaces only an earlier corrupt file, which has been rebuilt since.
		if err := os.Rename(file, file+damagedSuffix); err != nil {
			return nil, nil, err
		}
		m, engine, err = resumeBolt(file)
		if err != nil {
			return nil, nil, err
		}
		return m, rebuiltEngine{engine}, nil
	}
	return m, engine, err
}

// rebuiltEngine is an engine whose corrupt file was replaced at this start.
type rebuiltEngine struct{ io.Closer }

func resumeBolt(file string) (*kv.Machine, io.Closer, error) {
	engine, err := bolt.OpenDurable(file)
	if err != nil {
		return nil, nil, err
	}
	m, err := kv.Resume(kv.DefaultLimits(), bolt.Background{Durable: engine, MemoryBytes: int64(memoryLimit() / savesShare)})
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", file, err), engine.Close())
	}
	return m, engine, nil
}

func logFailedCompactions(engine io.Closer, logger *slog.Logger) {
	if e, ok := engine.(*bolt.Durable); ok {
		e.OnCompactionFailure(func(err error, retry time.Duration) {
			logger.Warn("cannot compact the engine's file", "error", err, "retry", retry)
		})
	}
}

// waitWhenFull makes an engine wait for disk space instead of failing, until ctx is done. It sets waiting meanwhile.
func waitWhenFull(ctx context.Context, engine io.Closer, waiting *atomic.Bool, logger *slog.Logger) {
	e, ok := engine.(interface{ OnFull(wait func() bool) })
	if !ok {
		return
	}
	var logged time.Time
	e.OnFull(func() bool {
		waiting.Store(true)
		defer waiting.Store(false)

		if time.Since(logged) > time.Minute {
			logger.Error("the disk is full; the store cannot save, and will stop applying commands unless space is freed")
			logged = time.Now()
		}
		return ctxtime.Sleep(ctx, 200*time.Millisecond)
	})
}
