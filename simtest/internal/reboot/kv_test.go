//go:build linux && (amd64 || arm64)

package reboot_test

import (
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// A boltStore is the store of package kv on bbolt. It has anchors, and syncs in the background.
type boltStore struct {
	*kv.Machine
	engine *bolt.Durable
}

func TestTheStoreOnBolt(t *testing.T) {
	testsize.VerySlow(t)
	simtest.PowerLoss(t, simtest.Spec[boltStore]{
		Open: func(dir string) (s boltStore, err error) {
			s.engine, err = bolt.OpenDurable(filepath.Join(dir, "keys.db"))
			if err == nil {
				s.Machine, err = kv.Resume(kv.DefaultLimits(), s.engine)
			}
			return s, err
		},
		Close: func(s boltStore) { must(s.engine.Close()) },
		Command: func(r *rand.Rand) []byte {
			c := kv.Command{Op: kv.OpAppend, Key: letter(r), Value: letter(r)}
			if r.IntN(5) == 0 {
				c = kv.Command{Op: kv.OpDelete, Key: c.Key}
			}
			return kv.AppendCommand(nil, &c)
		},
		Query:  func(r *rand.Rand) []byte { return kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: letter(r)}) },
		State:  func(s boltStore) any { return s.Len() },
		Config: simtest.Config{Seeds: testsize.Pick[uint64](5, 200)},
	})
}
