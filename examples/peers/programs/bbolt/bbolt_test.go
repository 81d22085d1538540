//go:build linux

package bbolt

import (
	"bytes"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/examples/peers/programs/stores"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

var bucket = []byte("data")

func TestBolt(t *testing.T) {
	stores.Check(t, progsim.Store[*bolt.DB]{
		Open: open,
		Put: func(db *bolt.DB, key, value []byte) error {
			return db.Update(func(tx *bolt.Tx) error { return tx.Bucket(bucket).Put(key, value) })
		},
		Get: func(db *bolt.DB, key []byte) (value []byte, err error) {
			err = db.View(func(tx *bolt.Tx) error {
				value = bytes.Clone(tx.Bucket(bucket).Get(key))
				return nil
			})
			return value, err
		},
		Delete: func(db *bolt.DB, key []byte) error {
			return db.Update(func(tx *bolt.Tx) error { return tx.Bucket(bucket).Delete(key) })
		},
	})
}

func open(dir string) (*bolt.DB, error) {
	db, err := bolt.Open(dir+"/data.db", 0o600, &bolt.Options{NoSync: !stores.Sync})
	if err != nil {
		return nil, err
	}
	return db, db.Update(func(tx *bolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucket)
		return err
	})
}
