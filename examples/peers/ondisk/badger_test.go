package ondisk

import (
	"errors"

	"github.com/dgraph-io/badger/v4"
)

// A badgerStore syncs each transaction.
type badgerStore struct{ *badger.DB }

func openBadger(dir string) (store, error) {
	// Small tables make Open fast, and let flushes and compactions run in the background.
	options := badger.DefaultOptions(dir).WithSyncWrites(true).WithLogger(nil).WithMemTableSize(128 << 10).
		WithValueThreshold(1 << 10).WithValueLogFileSize(1 << 20).WithBlockCacheSize(1 << 20)
	db, err := badger.Open(options)
	return badgerStore{db}, err
}

func (s badgerStore) Get(key string) (string, error) {
	tx := s.NewTransaction(false)
	defer tx.Discard()
	item, err := tx.Get([]byte(key))
	if errors.Is(err, badger.ErrKeyNotFound) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	value, err := item.ValueCopy(nil)
	return string(value), err
}

func (s badgerStore) All() (map[string]string, error) {
	values := map[string]string{}
	for key, item := range badgerState(s.DB) {
		values[key] = item.Value
	}
	return values, nil
}

// Write replaces the keys in one transaction, because a crash could interrupt DropAll.
func (s badgerStore) Write(values map[string]string, replace bool) error {
	return s.Update(func(tx *badger.Txn) error {
		if replace {
			for key := range badgerState(s.DB) {
				if err := tx.Delete([]byte(key)); err != nil {
					return err
				}
			}
		}
		for key, value := range values {
			if err := tx.Set([]byte(key), []byte(value)); err != nil {
				return err
			}
		}
		return nil
	})
}
