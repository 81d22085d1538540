// Command raft-wal tests github.com/hashicorp/raft-wal.
package main

import (
	"os"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
)

func main() {
	trial.Main(trial.Program{Modules: []string{"github.com/hashicorp/raft-wal"}, Create: create, Read: read})
}

type log struct{ *wal.WAL }

func create(dir string, bytes int) (trial.Log, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	w, err := wal.Open(dir, wal.WithSegmentSize(bytes), wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		return nil, err
	}
	return log{w}, trial.SaveVote(w)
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
	w, err := wal.Open(dir, wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		return found, err
	}
	defer w.Close()
	return trial.ReadStore(w, func(index uint64) (trial.Entry, error) {
		var l raft.Log
		err := w.GetLog(index, &l)
		return trial.Entry{Index: l.Index, Term: l.Term, Type: uint64(l.Type), Data: l.Data}, err
	})
}
