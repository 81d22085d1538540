package ondisk

import "go.etcd.io/bbolt"

// A boltBucket is the content of a bucket.
type boltBucket struct {
	Values   map[string]string
	Buckets  map[string]boltBucket
	Sequence uint64 // A snapshot that omits it makes NextSequence repeat its results.
}

// boltState returns the buckets of a bbolt database, without the layout of its pages. Copy this file, and set in your Spec:
//
//	State: func(m *myMachine) any { return boltState(m.db) },
//
// If the state machine also keeps state in memory, return a struct that has both. Delete any key that is local to a
// replica from the result.
func boltState(db *bbolt.DB) map[string]boltBucket {
	state := map[string]boltBucket{}
	err := db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			state[string(name)] = readBoltBucket(b)
			return nil
		})
	})
	if err != nil {
		panic(err) // The test reports a panic with the commands that have led to it.
	}
	return state
}

func readBoltBucket(b *bbolt.Bucket) boltBucket {
	content := boltBucket{Values: map[string]string{}, Buckets: map[string]boltBucket{}, Sequence: b.Sequence()}
	cursor := b.Cursor()
	for key, value := cursor.First(); key != nil; key, value = cursor.Next() {
		// The conversions copy the bytes, which are valid only during the transaction.
		if nested := b.Bucket(key); nested != nil {
			content.Buckets[string(key)] = readBoltBucket(nested)
		} else {
			content.Values[string(key)] = string(value)
		}
	}
	return content
}
