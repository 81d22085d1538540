// Command etcd tests the write-ahead log of etcd's server.
package main

import (
	"errors"
	"io"
	"slices"

	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

func main() {
	trial.Main(trial.Program{Modules: []string{"go.etcd.io/etcd/server/v3"}, Create: create, Read: read})
}

type log struct{ *wal.WAL }

func create(dir string, bytes int) (trial.Log, error) {
	if bytes > 0 {
		wal.SegmentSizeBytes = int64(bytes)
	}
	w, err := wal.Create(zap.NewNop(), dir, nil)
	return log{w}, err
}

// Save implements trial.Log.
func (l log) Save(writes ...[]trial.Entry) error {
	entries := slices.Concat(writes...)
	list := make([]*raftpb.Entry, len(entries))
	for i, e := range entries {
		list[i] = &raftpb.Entry{Term: new(e.Term), Index: new(e.Index), Data: e.Data}
	}
	state := &raftpb.HardState{Term: new(uint64(trial.Term)), Vote: new(uint64(trial.Vote)), Commit: new(entries[0].Index - 1)}
	return l.WAL.Save(state, list)
}

// read does what etcd's server does at startup.
func read(dir string) (found trial.Found, err error) {
	state, entries, err := readAll(dir)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		if !wal.Repair(zap.NewNop(), dir) {
			return found, err
		}
		state, entries, err = readAll(dir)
	}
	if err != nil {
		return found, err
	}
	for _, e := range entries {
		found.Entries = append(found.Entries, trial.Entry{
			Index: e.GetIndex(), Term: e.GetTerm(), Type: uint64(e.GetType()), Data: e.Data,
		})
	}
	// raft would refuse to start in this state.
	if n := len(entries); state.GetCommit() > 0 && (n == 0 || state.GetCommit() > entries[n-1].GetIndex()) {
		return found, errors.New("committed entries are missing")
	}
	found.Forgotten = state.GetTerm() != trial.Term || state.GetVote() != trial.Vote
	return found, nil
}

func readAll(dir string) (*raftpb.HardState, []*raftpb.Entry, error) {
	wal.SegmentSizeBytes = trial.FileBytes
	w, err := wal.Open(zap.NewNop(), dir, &walpb.Snapshot{})
	if err != nil {
		return nil, nil, err
	}
	defer w.Close()
	_, state, entries, err := w.ReadAll()
	return state, entries, err
}
