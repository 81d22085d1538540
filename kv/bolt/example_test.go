package bolt_test

import (
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
)

// A store resumes from its file, at the last entry that it has synced. In a program, pass the store to server.Start,
// which calls Apply, Commit and Sync.
func ExampleOpenDurable() {
	dir, err := os.MkdirTemp("", "store")
	check(err)
	defer os.RemoveAll(dir)
	open := func() (*kv.Machine, *bolt.Durable) {
		engine, err := bolt.OpenDurable(filepath.Join(dir, "keys.db"))
		check(err)
		store, err := kv.Resume(kv.DefaultLimits(), engine)
		check(err)
		return store, engine
	}

	store, engine := open()
	const index, term, time = 1, 1, 0
	store.Apply(index, time, kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("ship"), Value: []byte("Fram")}), nil)
	check(store.Commit(index, term))
	check(store.Sync())
	check(engine.Close())

	store, engine = open()
	defer engine.Close()
	applied, _, _ := store.Applied()
	fmt.Println(store.Len(), "key at index", applied)
	// Output: 1 key at index 1
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
