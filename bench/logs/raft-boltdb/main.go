// Command raft-boltdb tests github.com/hashicorp/raft-boltdb/v2.
package main

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
)

func main() {
	trial.Main(trial.Program{
		Modules: []string{"github.com/hashicorp/raft-boltdb/v2", "go.etcd.io/bbolt"},
		Create:  create, Read: read, MetaBytes: 2 * os.Getpagesize(),
	})
}

type log struct{ *raftboltdb.BoltStore }

func create(dir string, _ int) (trial.Log, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	s, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	if err != nil {
		return nil, err
	}
	return log{s}, trial.SaveVote(s)
}

// Save implements trial.Log.
func (l log) Save(writes ...[]trial.Entry) error {
	entries := slices.Concat(writes...)
	list := make([]*raft.Log, len(entries))
	for i, e := range entries {
		list[i] = &raft.Log{Index: e.Index, Term: e.Term, Data: e.Data}
	}
	return l.StoreLogs(list)
}

func read(dir string) (found trial.Found, err error) {
	s, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	if err != nil {
		return found, err
	}
	defer s.Close()
	return trial.ReadStore(s, func(index uint64) (trial.Entry, error) {
		var l raft.Log
		err := s.GetLog(index, &l)
		return trial.Entry{Index: l.Index, Term: l.Term, Type: uint64(l.Type), Data: l.Data}, err
	})
}
