package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"sync"

	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// database is a service.Durable on one SQLite connection. Changes gather in a transaction until Commit.
//
// SQLite commits to its write-ahead log, and changes the main file only in a checkpoint. A snapshot is therefore the main
// file itself, with checkpoints suspended until it has been read.
type database struct {
	name, schema string
	pool         *sql.DB
	conn         *sql.Conn
	// file is the main file. It stays open with the connection, because closing it would release SQLite's locks.
	file *os.File
	// frozen is a lock that is held from Snapshot until the snapshot is closed. It is a channel because Restore may wait
	// for it while a save waits for the disk, and a simulation's time does not advance while a sync.Mutex blocks.
	frozen chan struct{}

	// digest is the sum of the hashes of all rows. Commands keep it up to date.
	digest        uint64
	inTransaction bool
	err           error
}

const setup = `
PRAGMA journal_mode = WAL;
PRAGMA synchronous = FULL;
PRAGMA wal_autocheckpoint = 0;
CREATE TABLE IF NOT EXISTS replication (id INTEGER PRIMARY KEY CHECK (id = 1), record BLOB, digest INTEGER) STRICT;`

// restoringSuffix is appended to the name of the main file while a snapshot is being copied.
const restoringSuffix = ".restoring"

func openDatabase(name, schema string) (_ *database, err error) {
	d := &database{schema: schema, frozen: make(chan struct{}, 1)}
	d.name, err = filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	if err := d.open(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (d *database) open() (err error) {
	d.file, err = os.OpenFile(d.name, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	// The previous process may have ended at a failed sync.
	if err := d.evictFiles(); err != nil {
		return err
	}
	// The exclusive lock keeps other processes from making a checkpoint.
	source := url.URL{Scheme: "file", Path: filepath.ToSlash(d.name), RawQuery: "_locking_mode=EXCLUSIVE&_busy_timeout=200"}
	d.pool, err = sql.Open("sqlite3", source.String())
	if err != nil {
		return err
	}
	d.conn, err = d.pool.Conn(context.Background())
	if err != nil {
		return err
	}
	d.err, d.inTransaction = nil, false
	d.run(setup + d.schema)
	d.checkpoint() // a process that was killed during a commit may have left it readable, but not durable
	var digest int64
	d.scan("SELECT digest FROM replication", nil, &digest)
	d.digest = uint64(digest)
	if d.err != nil {
		return d.err
	}
	if err := os.Remove(d.name + restoringSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// evictFiles drops the main file and the write-ahead log from the page cache. It must precede any checkpoint after a
// failed sync. That checkpoint could otherwise succeed without reaching the disk, and then empty the log.
func (d *database) evictFiles() error {
	err := evict(d.file)
	log, openErr := os.Open(d.name + "-wal")
	if errors.Is(openErr, fs.ErrNotExist) {
		return err
	}
	if openErr != nil {
		return errors.Join(err, openErr)
	}
	return errors.Join(err, evict(log), log.Close())
}

// run executes SQL. After an error it does nothing, and the replica halts before it sends any reply; see Err.
func (d *database) run(query string, args ...any) {
	if d.err == nil {
		_, d.err = d.conn.ExecContext(context.Background(), query, args...)
	}
}

// exec makes a change in the open transaction.
func (d *database) exec(query string, args ...any) {
	if !d.inTransaction {
		d.run("BEGIN")
		d.inTransaction = true
	}
	d.run(query, args...)
}

// scan reads the first row of a query, and reports whether there is one.
func (d *database) scan(query string, args []any, into ...any) bool {
	if d.err != nil {
		return false
	}
	err := d.conn.QueryRowContext(context.Background(), query, args...).Scan(into...)
	if !errors.Is(err, sql.ErrNoRows) {
		d.err = err
	}
	return err == nil
}

// hashRow returns a row's term of the digest. columns must name the table too.
func hashRow(columns string, blob []byte) uint64 {
	h := sha256.New()
	h.Write(append([]byte(columns), 0))
	h.Write(blob)
	return binary.BigEndian.Uint64(h.Sum(nil))
}

// Err reports a failure of the database.
func (d *database) Err() error { return d.err }

// Digest implements service.Snapshotter.
func (d *database) Digest() uint64 { return d.digest }

// Commit implements service.Durable.
func (d *database) Commit(record []byte) error {
	d.exec("REPLACE INTO replication VALUES (1, ?, ?)", record, int64(d.digest))
	d.run("COMMIT")
	d.inTransaction = false
	select {
	case d.frozen <- struct{}{}:
		defer d.thaw()
		d.checkpoint()
	default: // a snapshot is reading the main file
	}
	return d.err
}

func (d *database) thaw() { <-d.frozen }

// Committed implements service.Durable.
func (d *database) Committed() (record []byte, err error) {
	d.scan("SELECT record FROM replication", nil, &record)
	return record, d.err
}

// checkpoint moves everything that is committed into the main file.
func (d *database) checkpoint() {
	var busy, frames, moved int
	d.scan("PRAGMA wal_checkpoint(TRUNCATE)", nil, &busy, &frames, &moved)
	if busy != 0 {
		d.err = errors.New("the database is too busy for a checkpoint")
	}
}

// Snapshot implements service.Snapshotter.
func (d *database) Snapshot() io.WriterTo {
	d.frozen <- struct{}{}
	d.checkpoint()
	s := &snapshot{file: d.file, release: sync.OnceFunc(d.thaw)}
	info, err := d.file.Stat()
	d.err = cmp.Or(d.err, err)
	if d.err == nil {
		s.size = info.Size()
	}
	return s
}

type snapshot struct {
	file    *os.File
	size    int64
	release func()
}

// WriteTo implements io.WriterTo.
func (s *snapshot) WriteTo(w io.Writer) (int64, error) {
	return io.CopyN(w, io.NewSectionReader(s.file, 0, s.size), s.size)
}

// Close allows checkpoints again.
func (s *snapshot) Close() error {
	s.release()
	return nil
}

// Restore implements service.Snapshotter. A crash leaves the old database or the whole new one, with the record of its
// own last Commit.
func (d *database) Restore(r io.Reader) error {
	f, err := os.OpenFile(d.name+restoringSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	d.frozen <- struct{}{}
	defer d.thaw()
	// Closing removes the write-ahead log, which must never meet the new file.
	dir := filepath.Dir(d.name)
	if err := errors.Join(d.Close(), osfs.SyncDir(dir)); err != nil {
		return err
	}
	if _, err := os.Stat(d.name + "-wal"); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(errors.New("SQLite could not empty its write-ahead log"), err)
	}
	if err := errors.Join(os.Rename(f.Name(), d.name), osfs.SyncDir(dir)); err != nil {
		return err
	}
	return d.open()
}

// Close discards the changes since the last Commit.
func (d *database) Close() (err error) {
	if d.conn != nil {
		if d.err != nil { // SQLite makes a checkpoint when it is closed, even if the last one has failed
			_ = d.evictFiles() // its syncs may repeat that error
		}
		err = d.conn.Close()
	}
	if d.pool != nil {
		err = errors.Join(err, d.pool.Close())
	}
	if d.file != nil {
		err = errors.Join(err, d.file.Close())
	}
	d.conn, d.pool, d.file, d.err = nil, nil, nil, fs.ErrClosed
	return err
}
