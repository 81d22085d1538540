package ondisk

import "github.com/dgraph-io/badger/v4"

// A badgerItem is what Badger stores for a key. It has no version, because that counts the transactions of one replica,
// and so changes with batches and restores.
type badgerItem struct {
	Value     string
	UserMeta  byte
	ExpiresAt uint64 // Entry.WithTTL computes it from the local clock, which is a mistake in a state machine.
}

// badgerState returns the latest value of each key in a Badger database. Copy this file, and set in your Spec:
//
//	State: func(m *myMachine) any { return badgerState(m.db) },
//
// If the state machine also keeps state in memory, return a struct that has both. Delete any key that is local to a
// replica from the result.
func badgerState(db *badger.DB) map[string]badgerItem {
	state := map[string]badgerItem{}
	err := db.View(func(tx *badger.Txn) error {
		keys := tx.NewIterator(badger.IteratorOptions{}) // The default options would start a goroutine for each value.
		defer keys.Close()

		for keys.Rewind(); keys.Valid(); keys.Next() {
			item := keys.Item()
			value, err := item.ValueCopy(nil)
			if err != nil {
				return err
			}
			state[string(item.Key())] = badgerItem{Value: string(value), UserMeta: item.UserMeta(), ExpiresAt: item.ExpiresAt()}
		}
		return nil
	})
	if err != nil {
		panic(err) // The test reports a panic with the commands that have led to it.
	}
	return state
}
