// Command tan tests tan, the log of github.com/lni/dragonboat/v4.
package main

import (
	"errors"
	"math"
	"slices"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/vfs"
	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
)

func main() {
	for _, name := range []string{"tan", "config"} {
		logger.GetLogger(name).SetLevel(logger.CRITICAL)
	}
	trial.Main(trial.Program{Modules: []string{"github.com/lni/dragonboat/v4"}, Create: create, Read: read})
}

// Each log is that of one replica of one group.
const group, replica = 1, 1

// files skips the preallocation of 64 MiB at each startup. The contents of the files are the same.
type files struct{ vfs.FS }

func (f files) Create(name string) (vfs.File, error) {
	file, err := f.FS.Create(name)
	return struct{ vfs.File }{file}, err
}

func open(dir string, fs vfs.FS) (raftio.ILogDB, error) {
	c := config.NodeHostConfig{NodeHostDir: dir}
	c.Expert.FS = fs
	c.Expert.LogDB = config.GetTinyMemLogDBConfig()
	c.Expert.LogDB.KVWriteBufferSize = 16 << 10
	if err := c.Prepare(); err != nil {
		return nil, err
	}
	return tan.Factory.Create(c, nil, []string{dir}, []string{dir})
}

type log struct{ raftio.ILogDB }

func create(dir string, bytes int) (trial.Log, error) {
	fs := vfs.Default
	if bytes > 0 {
		fs = files{fs}
	}
	db, err := open(dir, fs)
	return log{db}, err
}

// Save implements trial.Log.
func (l log) Save(writes ...[]trial.Entry) error {
	entries := slices.Concat(writes...)
	u := raftpb.Update{
		ShardID: group, ReplicaID: replica,
		State: raftpb.State{Term: trial.Term, Vote: trial.Vote, Commit: entries[0].Index - 1},
	}
	for _, e := range entries {
		u.EntriesToSave = append(u.EntriesToSave, raftpb.Entry{Index: e.Index, Term: e.Term, Cmd: e.Data})
	}
	return l.SaveRaftState([]raftpb.Update{u}, group)
}

func read(dir string) (found trial.Found, err error) {
	db, err := open(dir, files{vfs.Default})
	if err != nil {
		return found, err
	}
	defer db.Close()
	s, err := db.ReadRaftState(group, replica, 0)
	if errors.Is(err, raftio.ErrNoSavedLog) { // then dragonboat starts with an empty log
		found.Forgotten = true
		return found, nil
	}
	if err != nil {
		return found, err
	}
	last := s.FirstIndex + s.EntryCount - 1
	if s.State.Commit > last { // then its raft does not start
		return found, errors.New("committed entries are missing")
	}
	list, _, err := db.IterateEntries(nil, 0, group, replica, s.FirstIndex, last+1, math.MaxUint64)
	for _, e := range list {
		found.Entries = append(found.Entries, trial.Entry{Index: e.Index, Term: e.Term, Type: uint64(e.Type), Data: e.Cmd})
	}
	found.Forgotten = s.State.Term != trial.Term || s.State.Vote != trial.Vote
	return found, err
}
