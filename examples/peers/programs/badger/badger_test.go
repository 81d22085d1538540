package badger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/seaworthy-raft/seaworthy/examples/peers/programs/ledger"
)

func TestBadger(t *testing.T) { ledger.Simulate(t, open) }

var (
	countKey     = []byte("count")
	recordPrefix = []byte("record")
)

type store struct{ *badger.DB }

// open uses small tables, so that a run flushes and compacts them.
func open(dir string, sync bool) (ledger.Store, error) {
	options := badger.DefaultOptions(dir).WithSyncWrites(sync).WithMemTableSize(128 << 10).
		WithValueThreshold(1 << 10).WithValueLogFileSize(1 << 20).WithBlockCacheSize(1 << 20)
	if os.Getenv("CARRY_ON") == "" {
		options.Logger = failStop{options.Logger}
	}
	db, err := badger.Open(options)
	return store{db}, err
}

// failStop ends the process when badger logs a disk error. Otherwise badger would append after the hole that the error
// has left in its log or its manifest; see findings/badger-disk-errors.sh.
type failStop struct{ badger.Logger }

func (f failStop) Errorf(format string, args ...any) { f.Warningf(format, args...) }

func (f failStop) Warningf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if strings.Contains(text, syscall.EIO.Error()) || strings.Contains(text, syscall.ENOSPC.Error()) {
		log.Fatal(text)
	}
	f.Logger.Warningf("%s", text)
}

func (s store) Append(record func(uint64) []byte) (n uint64, err error) {
	err = s.Update(func(tx *badger.Txn) error {
		item, err := tx.Get(countKey)
		if err == nil {
			err = item.Value(func(count []byte) error {
				n = binary.BigEndian.Uint64(count)
				return nil
			})
		}
		if err != nil && !errors.Is(err, badger.ErrKeyNotFound) {
			return err
		}

		n++
		number := binary.BigEndian.AppendUint64(nil, n)
		return errors.Join(tx.Set(countKey, number), tx.Set([]byte(string(recordPrefix)+string(number)), record(n)))
	})
	return n, err
}

func (s store) Scan(visit func(uint64, []byte)) error {
	return s.View(func(tx *badger.Txn) error {
		records := tx.NewIterator(badger.IteratorOptions{Prefix: recordPrefix})
		defer records.Close()
		for records.Rewind(); records.Valid(); records.Next() {
			value, err := records.Item().ValueCopy(nil)
			if err != nil {
				return err
			}
			visit(binary.BigEndian.Uint64(records.Item().Key()[len(recordPrefix):]), value)
		}
		return nil
	})
}
