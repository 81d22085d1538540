//go:build linux

package badger

import (
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/seaworthy-raft/seaworthy/examples/peers/programs/stores"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

func TestBadger(t *testing.T) {
	stores.Check(t, progsim.Store[*badger.DB]{
		Open: func(dir string) (*badger.DB, error) { return badger.Open(options(dir)) },
		Put: func(db *badger.DB, key, value []byte) error {
			return db.Update(func(tx *badger.Txn) error { return tx.Set(key, value) })
		},
		Get: get,
		Delete: func(db *badger.DB, key []byte) error {
			return db.Update(func(tx *badger.Txn) error { return tx.Delete(key) })
		},
	})
}

func get(db *badger.DB, key []byte) ([]byte, error) {
	tx := db.NewTransaction(false)
	defer tx.Discard()
	item, err := tx.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return item.ValueCopy(nil)
}

// options has small tables, so that a run flushes and compacts them.
func options(dir string) badger.Options {
	o := badger.DefaultOptions(dir).WithSyncWrites(stores.Sync).WithMemTableSize(128 << 10).
		WithValueThreshold(1 << 10).WithValueLogFileSize(1 << 20).WithBlockCacheSize(1 << 20)
	if os.Getenv("CARELESS") == "" {
		o.Logger = failStop{o.Logger}
	}
	return o
}

// failStop ends the process when badger logs a disk error. Otherwise badger would append after the hole that the error
// has left in its log or its manifest; see examples/peers/findings/badger-disk-errors.sh.
type failStop struct{ badger.Logger }

func (f failStop) Errorf(format string, args ...any) { f.Warningf(format, args...) }

func (f failStop) Warningf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if strings.Contains(text, syscall.EIO.Error()) || strings.Contains(text, syscall.ENOSPC.Error()) {
		log.Fatal(text)
	}
	f.Logger.Warningf("%s", text)
}
