package ondisk

import (
	"cmp"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

var databases = []struct {
	name  string
	open  func(dir string) (store, error)
	state func(fsm) any
}{
	{"bbolt", openBolt, func(f fsm) any { return boltState(f.db.(boltStore).DB) }},
	{"pebble", openPebble, func(f fsm) any { return pebbleState(f.db.(pebbleStore).db) }},
	{"badger", openBadger, func(f fsm) any { return badgerState(f.db.(badgerStore).DB) }},
}

// mistakeVariable makes TestState fail, in a process of its own.
const mistakeVariable = "ONDISK_MISTAKE"

// Replicas with the same keys and values must have the same state, whatever restores and restarts they have been through.
func TestState(t *testing.T) {
	for _, db := range databases {
		t.Run(db.name, func(t *testing.T) {
			spec := fsmtest.Spec[fsm]{
				Open: func(dir string) (fsm, error) {
					s, err := db.open(dir)
					return fsm{&journal{db: s}}, err
				},
				State:      db.state,
				Restart:    simtest.RestartOnFiles,
				Command:    command,
				Operations: 40,
				Config:     simtest.Config{Seeds: 4},
			}
			if os.Getenv(mistakeVariable) == "no-state" {
				spec.State = nil
			}
			fsmtest.Run(t, spec)
		})
	}
}

func TestRefusalPointsToTheExample(t *testing.T) {
	for _, db := range databases {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestState$/^"+db.name+"$")
		cmd.Env = append(cmd.Environ(), mistakeVariable+"=no-state")
		out, err := cmd.CombinedOutput()
		if err == nil || !strings.Contains(string(out), "examples/peers/ondisk/state_"+db.name+"_test.go") {
			t.Errorf("%s: want a refusal that names the example, got %v:\n%s", db.name, err, out)
		}
	}
}

// openTemporary returns an empty store, which is closed when the test ends.
func openTemporary(t *testing.T, open func(string) (store, error)) store {
	s, err := open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func TestBoltStateHasEverything(t *testing.T) {
	db := openTemporary(t, openBolt).(boltStore).DB
	err := db.Update(func(tx *bbolt.Tx) error {
		top := tx.Bucket(bucket)
		nested, err := top.CreateBucket([]byte("nested"))
		if err != nil {
			return err
		}
		_, err = tx.CreateBucket([]byte("empty"))
		return cmp.Or(err, top.Put([]byte("a"), []byte("1")), top.Put([]byte("b"), nil), top.SetSequence(7),
			nested.Put([]byte("c"), []byte("2")))
	})
	if err != nil {
		t.Fatal(err)
	}

	// Format, like the test of a state machine, takes an empty map for a nil one.
	want := map[string]boltBucket{
		"empty": {},
		"values": {Values: map[string]string{"a": "1", "b": ""}, Sequence: 7,
			Buckets: map[string]boltBucket{"nested": {Values: map[string]string{"c": "2"}}}},
	}
	if got, want := string(simtest.Format(boltState(db))), string(simtest.Format(want)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPebbleStateHasEverything(t *testing.T) {
	db := openTemporary(t, openPebble).(pebbleStore).db
	err := cmp.Or(db.Set([]byte("a"), []byte("old"), nil), db.Set([]byte("gone"), []byte("1"), nil), db.Flush(),
		db.Set([]byte("a"), []byte("new"), nil), db.Set([]byte("\xff"), nil, nil), db.Delete([]byte("gone"), nil))
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]string{"a": "new", "\xff": ""}
	if got := pebbleState(db); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestBadgerStateHasEverything(t *testing.T) {
	const year2200 = 7258118400
	large := strings.Repeat("x", 4<<10) // It goes to the value log.
	s := openTemporary(t, openBadger).(badgerStore)
	err := cmp.Or(s.Write(map[string]string{"a": "old", "gone": "1", "large": large}, false), s.Update(func(tx *badger.Txn) error {
		entry := &badger.Entry{Key: []byte("a"), Value: []byte("new"), UserMeta: 3, ExpiresAt: year2200}
		return cmp.Or(tx.SetEntry(entry), tx.Delete([]byte("gone")))
	}))
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]badgerItem{"a": {Value: "new", UserMeta: 3, ExpiresAt: year2200}, "large": {Value: large}}
	if got := badgerState(s.DB); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
