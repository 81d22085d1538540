//go:build amd64 || arm64

package progsim_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// filePerKey returns a store whose handle is its directory.
func filePerKey(save func(path string, data []byte) error) progsim.Store[string] {
	return progsim.Store[string]{
		Open: func(dir string) (string, error) { return dir, nil },
		Put:  func(dir string, key, value []byte) error { return save(filepath.Join(dir, string(key)), value) },
		Get: func(dir string, key []byte) ([]byte, error) {
			value, err := os.ReadFile(filepath.Join(dir, string(key)))
			return value, ignoreMissing(err)
		},
		Delete: func(dir string, key []byte) error {
			return errors.Join(ignoreMissing(os.Remove(filepath.Join(dir, string(key)))), syncPath(dir))
		},
	}
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func checked[DB any](s progsim.Store[DB], faults ...string) func(*progsim.World) {
	return func(w *progsim.World) {
		w.With(faults...)
		progsim.CheckStore(w, s)
	}
}

// replaceWith returns a function that writes a new file, and calls beforeRename on that and afterRename on the result.
func replaceWith(beforeRename, afterRename func(path string) error) func(string, []byte) error {
	return func(path string, data []byte) error {
		if err := errors.Join(os.WriteFile(path+".new", data, 0o600), beforeRename(path+".new")); err != nil {
			return err
		}
		if err := os.Rename(path+".new", path); err != nil {
			return err
		}
		return afterRename(path)
	}
}

func syncParent(path string) error      { return syncPath(filepath.Dir(path)) }
func syncGrandparent(path string) error { return syncParent(filepath.Dir(path)) }

func syncRange(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
}

// inSubdirectory moves a store to a directory of its own, and calls sync on that.
func inSubdirectory(s progsim.Store[string], sync func(path string) error) progsim.Store[string] {
	s.Open = func(dir string) (string, error) {
		dir = filepath.Join(dir, "data")
		return dir, errors.Join(os.MkdirAll(dir, 0o700), sync(dir))
	}
	return s
}

func withoutDeletionSync() progsim.Store[string] {
	s := filePerKey(replacement{}.save)
	s.Delete = func(dir string, key []byte) error { return ignoreMissing(os.Remove(filepath.Join(dir, string(key)))) }
	return s
}

func reportsMissingKeys() progsim.Store[string] {
	s := filePerKey(replacement{}.save)
	s.Get = func(dir string, key []byte) ([]byte, error) { return os.ReadFile(filepath.Join(dir, string(key))) }
	return s
}

func neverDeletes() progsim.Store[string] {
	s := filePerKey(replacement{}.save)
	s.Delete = func(string, []byte) error { return errors.New("syntax error") }
	return s
}

func neverOverwrites(path string, data []byte) error {
	_, err := os.Stat(path)
	if err == nil {
		return fs.ErrExist
	}
	return replacement{}.save(path, data)
}

// onlyLogsToDir keeps its data where no fault reaches it.
func onlyLogsToDir(w *progsim.World) {
	values := map[string][]byte{}
	s := filePerKey(nil)
	s.Get = func(_ string, key []byte) ([]byte, error) { return values[string(key)], nil }
	s.Put = func(dir string, key, value []byte) error {
		values[string(key)] = value
		return overwrite(0)(filepath.Join(dir, "log"), key)
	}
	s.Delete = nil
	progsim.CheckStore(w, s)
}

func syncWholeDisk(string) error {
	syscall.Sync()
	return nil
}

func syncsWholeDisk() progsim.Store[string] {
	s := filePerKey(replaceWith(syncWholeDisk, syncWholeDisk))
	s.Delete = nil
	return s
}

// closesOnShutdown has slow reads, so that restarts meet those of a boot.
func closesOnShutdown(w *progsim.World) {
	w.Without("kill", "power-loss", "disk-error", "delay", "stall", "reset", "freeze", "pause", "slow-disk")
	s := filePerKey(replacement{}.save)
	get := s.Get
	closed := map[string]bool{}
	s.Open = func(dir string) (string, error) {
		w.OnShutdown(func() { closed[dir] = true })
		return dir, nil
	}
	s.Get = func(dir string, key []byte) ([]byte, error) {
		time.Sleep(20 * time.Millisecond)
		if closed[dir] {
			panic("the store is closed")
		}
		return get(dir, key)
	}
	progsim.CheckStore(w, s)
}

// fourSectors overwrites a record in place, and expects all of it to change at once.
func fourSectors(w *progsim.World) {
	w.With("power-loss")
	var version byte
	w.Machine("a", func(dir string) error {
		path := filepath.Join(dir, "record")
		data, _ := os.ReadFile(path)
		if len(data) > 0 && bytes.Count(data, data[:1]) != len(data) {
			w.Failf("Integrity", "the record is torn")
		}
		w.Repeat(300*time.Millisecond, func(context.Context) error {
			version++
			return overwrite(os.O_SYNC)(path, bytes.Repeat([]byte{version}, 4*512))
		})
		return nil
	})
}

// logMistakes are the mistakes that a logStore can make.
type logMistakes struct{ noChecksum, trustsCache, noSyncAtStart bool }

// A logStore appends records to one file, and exits at the first disk error.
type logStore struct {
	file   *os.File
	values map[string][]byte
}

const logHeaderBytes = 8 // the size and the checksum

func (m logMistakes) open(dir string) (*logStore, error) {
	f, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err == nil && !m.trustsCache {
		err = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}
	if err != nil {
		return nil, err
	}
	data, err := os.ReadFile(f.Name())
	if err != nil {
		return nil, err
	}

	s := &logStore{file: f, values: map[string][]byte{}}
	rest := data
	for len(rest) >= logHeaderBytes {
		end := logHeaderBytes + int(binary.BigEndian.Uint32(rest))
		if end == logHeaderBytes || end > len(rest) {
			break
		}
		record := rest[logHeaderBytes:end]
		if !m.noChecksum && crc32.ChecksumIEEE(record) != binary.BigEndian.Uint32(rest[4:]) {
			break
		}
		key, value, _ := bytes.Cut(record, []byte("="))
		s.values[string(key)] = value
		rest = rest[end:]
	}

	err = errors.Join(f.Truncate(int64(len(data)-len(rest))), syncPath(dir))
	if !m.noSyncAtStart {
		err = errors.Join(err, f.Sync())
	}
	return s, err
}

func (s *logStore) put(key, value []byte) error {
	record := fmt.Appendf(nil, "%s=%s", key, value)
	header := binary.BigEndian.AppendUint32(nil, uint32(len(record)))
	header = binary.BigEndian.AppendUint32(header, crc32.ChecksumIEEE(record))
	_, err := s.file.Write(append(header, record...))
	if err := errors.Join(err, s.file.Sync()); err != nil {
		log.Fatal(err)
	}
	s.values[string(key)] = value
	return nil
}

func (m logMistakes) store() progsim.Store[*logStore] {
	get := func(s *logStore, key []byte) ([]byte, error) { return s.values[string(key)], nil }
	return progsim.Store[*logStore]{Open: m.open, Put: (*logStore).put, Get: get}
}

// servesRecovered requires that what a boot has found is never lost, although it was not acknowledged.
func (m logMistakes) servesRecovered(w *progsim.World) {
	w.With("power-loss")
	served := 0
	w.Machine("a", func(dir string) error {
		s, err := m.open(dir)
		if err != nil {
			return err
		}
		if len(s.values) < served {
			w.Failf("Durability", "%d records are left, but %d were served", len(s.values), served)
		}
		served = len(s.values)
		w.Repeat(300*time.Millisecond, func(context.Context) error { return s.put(fmt.Append(nil, len(s.values)), nil) })
		return nil
	})
}

// fillsSegment returns a setup whose machine prepares a file, and then does not expect to run out of space.
func fillsSegment(prepare func(f *os.File, size int64) error) func(*progsim.World) {
	const recordBytes, records = 3000, 100
	return func(w *progsim.World) {
		w.With("disk-error")
		w.Without("kill", "restart", "delay", "stall", "reset", "freeze", "pause", "slow-disk")
		w.Machine("a", func(dir string) error {
			f, err := os.Create(filepath.Join(dir, "segment"))
			if err != nil {
				return err
			}
			if err := prepare(f, records*recordBytes); err != nil {
				return err
			}
			var written int64
			w.Repeat(200*time.Millisecond, func(context.Context) error {
				_, err := f.WriteAt(make([]byte, recordBytes), written%records*recordBytes)
				if errors.Is(err, syscall.ENOSPC) {
					w.Failf("Space", "%v", err)
				}
				written++
				return err
			})
			return nil
		})
	}
}

func reserve(f *os.File, size int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size)
}

func fillWithZeros(f *os.File, size int64) error {
	_, err := f.Write(make([]byte, size))
	return err
}

func punchOut(f *os.File, size int64) error {
	const mode = unix.FALLOC_FL_KEEP_SIZE | unix.FALLOC_FL_PUNCH_HOLE
	return errors.Join(fillWithZeros(f, size), unix.Fallocate(int(f.Fd()), mode, 0, size))
}

func init() {
	const lostOrTorn = "Durability|Integrity"
	atomic := filePerKey(replacement{}.save)
	patterns = []testProgram{
		{"atomic-replace", "", "", checked(inSubdirectory(atomic, syncParent), "posix")},
		{"one-sector", "", "", counter(overwrite(os.O_SYNC), "power-loss", "disk-error")},
		{"synced-mapping", "", "", counter(mapAndWrite(true), "power-loss", "disk-error")},
		{"read-only-descriptor", "", "", checked(filePerKey(replaceWith(syncPath, syncParent)))},
		{"careful-log", "", "", checked(logMistakes{}.store(), "posix")},
		{"only-logs-to-dir", "", "", onlyLogsToDir},
		{"syncs-whole-disk", "", "", checked(syncsWholeDisk())},
		{"closes-on-shutdown", "", "", closesOnShutdown},
		{"serves-synced-data", "", "", logMistakes{}.servesRecovered},
		{"reserved-space", "", "", fillsSegment(reserve)},
		{"zero-filled-space", "", "", fillsSegment(fillWithZeros)},

		{"rename-without-fsync", lostOrTorn, "", checked(filePerKey(replacement{noFileSync: true}.save))},
		{"sync-file-range", lostOrTorn, "", checked(filePerKey(replaceWith(syncRange, syncParent)))},
		{"mapping-without-msync", "Durability", "", counter(mapAndWrite(false), "power-loss")},
		{"rename-without-directory-sync", "Durability", "", checked(filePerKey(replacement{noDirectorySync: true}.save))},
		{"wrong-directory", "Durability", "", checked(inSubdirectory(filePerKey(replaceWith(syncPath, syncGrandparent)), syncParent))},
		{"removal-without-directory-sync", "Durability", "its deletion", checked(withoutDeletionSync())},
		{"truncate-and-write", lostOrTorn, "", checked(filePerKey(overwrite(os.O_TRUNC | os.O_SYNC)))},
		{"four-sectors", "Integrity", "", fourSectors},
		{"retried-fsync", lostOrTorn, "", checked(filePerKey(replacement{retriesSync: true}.save))},
		{"log-without-checksum", "Integrity", "never written", checked(logMistakes{noChecksum: true}.store())},
		{"serves-unsynced-data", "Durability", "", logMistakes{noSyncAtStart: true}.servesRecovered},
		{"trusts-the-cache", "Durability", "", checked(logMistakes{trustsCache: true}.store())},
		{"create-without-parent-sync", "Durability", "", counter(overwrite(os.O_SYNC), "posix")},
		{"mkdir-without-parent-sync", "Durability", "", checked(inSubdirectory(atomic, syncPath), "posix")},
		{"rename-without-parent-sync", "Durability", "", checked(filePerKey(replaceWith(syncPath, syncPath)), "posix")},
		{"sparse-space", "Space", "", fillsSegment((*os.File).Truncate)},
		{"punched-space", "Space", "", fillsSegment(punchOut)},
		{"never-deletes", "Recovery", "Delete fails: syntax error", checked(neverDeletes())},
		{"never-overwrites", "Recovery", "Put fails: file already exists", checked(filePerKey(neverOverwrites))},
		{"missing-key-is-an-error", "Valid Test", "Get must return an empty value", checked(reportsMissingKeys())},
	}
}
