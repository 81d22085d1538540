package bbolt

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/examples/peers/programs/ledger"
)

func TestBolt(t *testing.T) { ledger.Simulate(t, open) }

var bucket = []byte("records")

type store struct{ *bolt.DB }

func open(dir string, sync bool) (ledger.Store, error) {
	path := filepath.Join(dir, "ledger.db")
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := create(path); err != nil {
			return nil, err
		}
	}
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: !sync})
	return store{db}, err
}

// create makes the file under another name, because bbolt cannot open one whose first write was torn.
func create(path string) error {
	_ = os.Remove(path + ".new") // if that fails, so may Open
	db, err := bolt.Open(path+".new", 0o600, nil)
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucket)
		return err
	})
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

func (s store) Append(record func(uint64) []byte) (n uint64, err error) {
	err = s.Update(func(tx *bolt.Tx) error {
		b := tx.Bucket(bucket)
		n, err = b.NextSequence()
		if err != nil {
			return err
		}
		return b.Put(binary.BigEndian.AppendUint64(nil, n), record(n))
	})
	return n, err
}

func (s store) Scan(visit func(uint64, []byte)) error {
	return s.View(func(tx *bolt.Tx) error {
		return tx.Bucket(bucket).ForEach(func(key, value []byte) error {
			visit(binary.BigEndian.Uint64(key), value)
			return nil
		})
	})
}
