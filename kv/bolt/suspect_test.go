package bolt

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
)

func TestDamageFoundLateIsReportedAtTheNextStart(t *testing.T) {
	name := fill(t, 180, 100_000)
	d, m := restart(t, name)
	put(t, m, numbered(90), []byte("the right value"))
	check(t, errors.Join(m.Commit(m.Index(), 1), m.Sync(), d.Close()))
	intact, err := os.ReadFile(name)
	check(t, err)
	damaged := bytes.ReplaceAll(intact, []byte("the right value"), []byte("the wrong value"))

	for finder, find := range map[string]func(*kv.Machine) error{
		"a read": func(m *kv.Machine) error {
			m.Query(kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: numbered(90)}), nil)
			return m.Err()
		},
		"a snapshot": func(m *kv.Machine) error {
			_, err := m.Snapshot().WriteTo(io.Discard)
			return err
		},
		"a scrub": func(m *kv.Machine) error {
			cursor, err := m.Scrub(nil)
			for cursor != nil && err == nil {
				cursor, err = m.Scrub(cursor)
			}
			return err
		},
	} {
		check(t, os.WriteFile(name, damaged, 0o600))
		d, m := restart(t, name)
		if err := find(m); !errors.Is(err, kv.ErrDamaged) {
			t.Fatalf("%s finds %v", finder, err)
		}
		check(t, d.Close())

		for range 2 {
			d, err := OpenDurable(name)
			check(t, err)
			if _, err := kv.Resume(kv.DefaultLimits(), d); !errors.Is(err, kv.ErrDamaged) {
				t.Errorf("after %s has found damage, a start returns %v", finder, err)
			}
			check(t, d.Close())
		}

		check(t, os.WriteFile(name, intact, 0o600))
		d, _ = restart(t, name)
		check(t, d.Close())
		if isSuspect(name) {
			t.Fatal("the intact file stays suspect")
		}
	}
}
