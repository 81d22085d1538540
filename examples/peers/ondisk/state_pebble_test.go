package ondisk

import "github.com/cockroachdb/pebble"

// pebbleState returns the keys and values of a Pebble database. It does not read range keys. Copy this file, and set in
// your Spec:
//
//	State: func(m *myMachine) any { return pebbleState(m.db) },
//
// If the state machine also keeps state in memory, return a struct that has both. Delete any key that is local to a
// replica from the result.
func pebbleState(db *pebble.DB) map[string]string {
	state := map[string]string{}
	keys := db.NewIter(nil) // Later versions of Pebble also return an error here. Panic if it is not nil.
	for keys.First(); keys.Valid(); keys.Next() {
		// The conversions copy the bytes, which the iterator reuses.
		state[string(keys.Key())] = string(keys.Value())
	}

	// Close returns the error that has ended the iteration early, if any.
	if err := keys.Close(); err != nil {
		panic(err) // The test reports a panic with the commands that have led to it.
	}
	return state
}
