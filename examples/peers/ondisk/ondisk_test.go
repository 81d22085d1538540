package ondisk

import (
	"encoding/json"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/lni/dragonboat/v4/statemachine"
	"go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat/smtest"
	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// A store is a map on disk. Each change is atomic, and durable after Sync.
type store interface {
	Get(key string) (string, error)
	All() (map[string]string, error)
	// Write sets some keys. With replace, it removes all others.
	Write(values map[string]string, replace bool) error
	Sync() error
	Close() error
}

// indexKey holds the index of the last entry.
const indexKey = "index"

// A journal appends a letter to the value of a key, so a command that is lost or applied twice shows.
type journal struct {
	dir  string
	open func(dir string) (store, error)
	db   store

	// Dragonboat may call Lookup during and after Close.
	mu     sync.RWMutex
	closed bool
}

func (j *journal) Open(<-chan struct{}) (_ uint64, err error) {
	j.db, err = j.open(j.dir)
	if err != nil {
		return 0, err
	}
	return j.index()
}

func (j *journal) index() (uint64, error) {
	text, err := j.db.Get(indexKey)
	if text == "" {
		return 0, err
	}
	return strconv.ParseUint(text, 10, 64)
}

func (j *journal) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	values := map[string]string{}
	for i, e := range entries {
		key, letter, _ := strings.Cut(string(e.Cmd), "+")
		if values[key] == "" {
			old, err := j.db.Get(key)
			if err != nil {
				return nil, err
			}
			values[key] = old
		}
		values[key] += letter
		values[indexKey] = strconv.FormatUint(e.Index, 10)
		entries[i].Result.Value = uint64(len(values[key]))
	}
	return entries, j.db.Write(values, false)
}

func (j *journal) Lookup(key any) (any, error) {
	j.mu.RLock()
	defer j.mu.RUnlock()
	if j.closed {
		return nil, os.ErrClosed
	}
	return j.db.Get(string(key.([]byte)))
}

func (j *journal) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.closed = true
	return j.db.Close()
}

func (j *journal) Sync() error                   { return j.db.Sync() }
func (j *journal) PrepareSnapshot() (any, error) { return j.db.All() }

func (j *journal) SaveSnapshot(values any, w io.Writer, _ <-chan struct{}) error {
	return json.NewEncoder(w).Encode(values)
}

func (j *journal) RecoverFromSnapshot(r io.Reader, _ <-chan struct{}) error {
	var values map[string]string
	if err := json.NewDecoder(r).Decode(&values); err != nil {
		return err
	}
	return j.db.Write(values, true)
}

func key(r *rand.Rand) []byte { return []byte{byte('a' + r.IntN(12))} }

func command(r *rand.Rand) []byte {
	return append(key(r), "+"+strings.Repeat(string(key(r)), 1+r.IntN(40))...)
}

func specOf(open func(string) (store, error)) smtest.Spec[*journal] {
	return smtest.Spec[*journal]{
		Open:    func(dir string) (*journal, error) { return &journal{dir: dir, open: open}, nil },
		Command: command,
		Query:   key,
		Config:  simtest.Config{Seeds: 200},
	}
}

var spec = specOf(openFile)

func TestPowerLoss(t *testing.T) {
	smtest.PowerLoss(t, spec)
}

func TestBolt(t *testing.T) {
	t.Parallel()
	smtest.PowerLoss(t, specOf(openBolt))
}

func TestPebble(t *testing.T) {
	t.Parallel()
	smtest.PowerLoss(t, specOf(openPebble))
}

// Badger names a new table in its manifest without syncing the directory, which a program cannot fix.
func TestBadger(t *testing.T) {
	t.Parallel()
	spec := specOf(openBadger)
	spec.AcceptRisks = []string{"posix"}
	smtest.PowerLoss(t, spec)
}

// An fsm is the journal for hashicorp/raft. It skips the entries that it has applied before a restart.
type fsm struct{ *journal }

func (f fsm) Apply(l *raft.Log) any {
	applied, err := f.index()
	if err != nil || l.Index <= applied {
		return err
	}
	entries, err := f.Update([]statemachine.Entry{{Index: l.Index, Cmd: l.Data}})
	if err != nil {
		panic(err)
	}
	return entries[0].Result.Value
}

func (f fsm) Snapshot() (raft.FSMSnapshot, error) {
	values, err := f.db.All()
	return snapshot(values), err
}

func (f fsm) Restore(r io.ReadCloser) error { return f.RecoverFromSnapshot(r, nil) }

type snapshot map[string]string

func (s snapshot) Persist(sink raft.SnapshotSink) error { return json.NewEncoder(sink).Encode(s) }
func (snapshot) Release()                               {}

// A boltMachine is an fsm on bbolt.
type boltMachine struct {
	fsm
	db *bbolt.DB
}

func openBoltMachine(dir string) (*boltMachine, error) {
	s, err := openBolt(dir)
	if err != nil {
		return nil, err
	}
	return &boltMachine{fsm: fsm{&journal{db: s}}, db: s.(boltStore).DB}, nil
}

func TestFSMOnBolt(t *testing.T) {
	fsmtest.PowerLoss(t, fsmtest.Spec[*boltMachine]{
		Open:    openBoltMachine,
		State:   func(m *boltMachine) any { return boltState(m.db) },
		Restart: simtest.RestartOnFiles,
		Command: command,
		Config:  simtest.Config{Seeds: 200},
	})
}
