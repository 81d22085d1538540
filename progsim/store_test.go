package progsim_test

import (
	"bytes"

	bolt "go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// checkBolt leaves out the faults after which bbolt would trust a page that is only in the cache.
func checkBolt(w *progsim.World, options *bolt.Options) {
	w.Without("disk-error", "kill", "restart")
	progsim.CheckStore(w, progsim.Store[*bolt.DB]{
		Open: func(dir string) (*bolt.DB, error) { return bolt.Open(dir+"/data.db", 0o600, options) },
		Put: func(db *bolt.DB, key, value []byte) error {
			return db.Update(func(tx *bolt.Tx) error {
				bucket, err := tx.CreateBucketIfNotExists([]byte("data"))
				if err != nil {
					return err
				}
				return bucket.Put(key, value)
			})
		},
		Get: func(db *bolt.DB, key []byte) (value []byte, err error) {
			err = db.View(func(tx *bolt.Tx) error {
				if bucket := tx.Bucket([]byte("data")); bucket != nil {
					value = bytes.Clone(bucket.Get(key))
				}
				return nil
			})
			return value, err
		},
	})
}
