package reboot

import (
	"bufio"
	"cmp"
	"encoding/gob"
	"fmt"
	"os"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/rebuilt"
)

// The names in the scratch directory of a seed.
const (
	jobName       = "job"
	resultName    = "result"
	recordName    = "record"
	snapshotsName = "snapshots"
	atticName     = "attic"
	diskName      = "disk"
	// dataName is the state machine's directory. It lies within the disk, so that it may be renamed, or have files beside it.
	dataName = diskName + "/data"
)

// A job is the input of a worker process.
type job struct {
	Plan plan
	// Boot counts from 1. Zero stands for the reference.
	Boot int
	// Describe, if not negative, makes the reference stop after that many entries, and return its state.
	Describe int
	// Last forbids crashes.
	Last    bool
	History history
}

// A history is what a boot leaves to the next one. Its positions count entries of the log.
type history struct {
	// Reached is the highest position that the state machine has been given, and Synced that of its last Sync.
	Reached, Synced int
	// Commits has the position of each Commit of a persistent state machine.
	Commits []int
	// Snapshot is the one that the host would restore at a start, if its position is not zero. Unless the state machine
	// replays the log, the next Sync ends that.
	Snapshot storedSnapshot
	// Holds means that the state machine has written that snapshot, or restored it to the end.
	Holds bool
	// Opened means that an Open has returned, and Killed that the last boot has passed on its unsynced changes.
	Opened, Killed bool
	// FailedStarts counts the latest boots that have failed in a way that is tolerated.
	FailedStarts int

	// Visits counts how often each place in the code has been reached.
	Visits map[place]int
	// Elapsed is the simulated time, and Modified has the simulated modification time of each file.
	Elapsed  time.Duration
	Modified map[string]time.Time
	// Unsynced is nil if all files are durable.
	Unsynced *powerloss.Unsynced
}

// A storedSnapshot is a file in the scratch directory, with the state at a position.
type storedSnapshot struct {
	Position int
	Name     string
}

// A result is the output of a worker process.
type result struct {
	// Refusal says why the state machine cannot be tested, and Failure what it has done wrong.
	Refusal, Failure string
	// State is set if the state is wrong, and then Position is where the reference has the right one. It is also the
	// answer to job.Describe.
	State    []fact
	Position int

	// Story has the calls, and Ending the crash with its losses.
	Story, Ending []string
	// Crash names the interrupted call, as in "in Sync". It is empty without a crash.
	Crash  string
	Losses int
	// Changed means that the reference has had more than one state.
	Changed bool
	History history
}

// A record is what the reference has done.
type record struct {
	Log     []core.Entry
	Replies [][]byte // to each entry
	// Probes are the queries that belong to the state, and States has the hash of that at each position.
	Probes []string
	States []uint64
	// Snapshots is ordered by position.
	Snapshots []storedSnapshot
	// Places counts the different places at which a crash could have struck, and OpenOperations the file operations of Open.
	Places, OpenOperations int
}

// index returns the index of the entry that leads to a position.
func (r *record) index(position int) uint64 {
	if position == 0 {
		return 0
	}
	return uint64(r.Log[position-1].Index)
}

// position returns the number of entries up to an index.
func (r *record) position(index uint64) (n int) {
	for n < len(r.Log) && uint64(r.Log[n].Index) <= index {
		n++
	}
	return n
}

func save[T job | result | record](name string, value *T) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	return cmp.Or(gob.NewEncoder(w).Encode(value), w.Flush(), f.Close())
}

func load[T job | result | record](name string) (*T, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	value := new(T)
	if err := gob.NewDecoder(f).Decode(value); err != nil {
		return nil, fmt.Errorf("reading %s: %w", name, err)
	}
	return value, nil
}

// themes assigns a theme to each seed, by its last digit. A theme's share of the seeds is also its share of the time.
var themes = [10]rebuilt.Theme{
	rebuilt.FirstOpen, rebuilt.Ext4, rebuilt.POSIX, rebuilt.AfterKill, rebuilt.Kill,
	rebuilt.Ext4, rebuilt.POSIX, rebuilt.AfterKill, rebuilt.Ext4, rebuilt.POSIX,
}

func themeOf(seed uint64) rebuilt.Theme { return themes[seed%uint64(len(themes))] }
