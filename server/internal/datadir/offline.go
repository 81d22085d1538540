package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/sticky"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Rescue implements server.Rescue.
func Rescue(at Paths, voters []core.ReplicaID) (id core.ReplicaID, err error) {
	err = offline(at, useRescue, func(d *Dir) error {
		id = d.identity.ID
		if len(voters) == 0 {
			voters = []core.ReplicaID{id}
		}
		if !slices.Contains(voters, id) {
			return fmt.Errorf("server: %s belongs to replica %d, which must be among the voters %v", at.Dir, id, voters)
		}
		if d.identity.Storage != nil { // only Start can open it
			return d.plan(&ForkPlan{Voters: voters})
		}

		// A refusal changes nothing. The real recovery then makes the entries durable that the plan counts on.
		err := d.inspectLog(func(log *openLog) error {
			st, err := log.outline(0)
			if err != nil {
				return err
			}
			return d.checkRescue(st, voters)
		})
		if err != nil {
			return err
		}
		return d.withLog(d.files, func(log *openLog) error {
			st, err := log.outline(0)
			if err != nil {
				return err
			}
			return d.planRescue(st, voters)
		})
	})
	return id, err
}

// Detach implements server.Detach.
func Detach(at Paths, machine replica.Persistent) error {
	return offline(at, useRewrite, func(d *Dir) error {
		supported := uint32(1)
		if v, ok := machine.(replica.Versioned); ok {
			_, supported = v.Versions()
		}
		if err := d.checkVersion(max(supported, 1)); err != nil {
			return err
		}
		// Also without a marker, because the caller then removes the files.
		err := d.inspectLog(func(log *openLog) error {
			var options replica.Options
			options.Resume(machine)
			st, err := log.outline(options.Applied.Index)
			if err != nil {
				return err
			}
			return cmp.Or(d.CheckState(machine, options.Applied), options.CheckState(d.identity.Cluster, st),
				d.checkCovered(st, options.Applied))
		})
		if err != nil {
			return err
		}
		return d.removeMarker(func(log *openLog) error { return replaceMarker(log, machine) })
	})
}

// checkCovered returns an error if a state machine has applied entries that the log lacks. Its files may be the only copy.
func (d *Dir) checkCovered(st *core.State, applied core.EntryID) error {
	if applied.Index <= st.Snapshot.Index || continues(st, applied) {
		return nil
	}
	return fmt.Errorf("server: the state machine has applied entry %v, which a crash has kept out of the log in %s. "+
		"Start the replica as before, let it catch up, and shut it down first", applied, d.path)
}

// Refetch implements server.Refetch.
func Refetch(at Paths) error {
	return offline(at, useRewrite, func(d *Dir) error { return d.removeMarker(d.discardMarker) })
}

// NeedsState implements server.NeedsState.
func NeedsState(at Paths) (needed bool, err error) {
	err = offline(at, useInspect, func(d *Dir) error {
		return d.inspectLog(func(log *openLog) error {
			needed = log.state.Snapshot.IsMarker()
			return nil
		})
	})
	if errors.Is(err, errNoReplica) {
		return false, nil
	}
	return needed && err == nil, err
}

// offline calls f while it holds the directory of a stopped replica.
func offline(at Paths, u use, f func(*Dir) error) error {
	d, err := open(at, u, nil)
	if err != nil {
		return err
	}
	return errors.Join(f(d), d.Close())
}

// inspectLog calls f with what a start would find in the log. It changes nothing, because recovery may discard entries.
func (d *Dir) inspectLog(f func(*openLog) error) error {
	overlay, err := vfs.NewOverlay(d.files)
	if err != nil {
		return err
	}
	return d.withLog(overlay, f)
}

// withLog calls f with the open write-ahead log in files.
func (d *Dir) withLog(files vfs.Dir, f func(*openLog) error) error {
	options := d.offlineOptions()
	if d.use != useRescue { // which accepts lost entries; see checkRescue
		options.CheckDiscard = d.checkDiscard
	}
	log := wal.New(files, options)
	opened, err := openStorage(log)
	err = adviseOnFullDisk(err)
	if err == nil {
		life, _ := log.Identity()
		err = d.checkLog(life)
	}
	if err == nil {
		err = f(opened)
	}
	return RefuseDamaged(errors.Join(err, log.Close()))
}

func (d *Dir) offlineOptions() wal.Options {
	return wal.Options{SegmentBytes: system.At(d.path).SegmentBytes(), LoadBytes: offlineLoadBytes}
}

// removeMarker calls remove if the latest snapshot is a marker.
func (d *Dir) removeMarker(remove func(*openLog) error) error {
	return d.withLog(d.files, func(log *openLog) error {
		if !log.state.Snapshot.IsMarker() {
			return nil
		}
		return remove(log)
	})
}

// discardMarker destroys the marker and the log after it, unless no leader could replace them.
func (d *Dir) discardMarker(log *openLog) error {
	st, err := log.outline(0)
	if err != nil {
		return err
	}
	all, err := configurations(st)
	if err != nil {
		return err
	}

	switch id := d.identity.ID; {
	case d.identity.Fork != nil:
		return refusef("replica %d was chosen for a recovery, which needs its state. Put the files back, or recover "+
			"another survivor without it", id)
	case all[0].Joint().Alone(id):
		return refusef("replica %d is the only voter, so there is no leader to get the state from. Put the files back, "+
			"or restore a backup", id)
	}
	return log.Storage.(*wal.Log).DiscardSnapshot()
}

// replaceMarker publishes a snapshot with data at the state machine's last entry.
func replaceMarker(log *openLog, machine replica.Persistent) error {
	var options replica.Options
	options.Resume(machine)
	applied := options.Applied
	st, err := log.outline(applied.Index)
	if err != nil {
		return err
	}
	n := slices.IndexFunc(st.Entries, func(e core.Entry) bool { return e.EntryID == applied })
	if n < 0 {
		return fmt.Errorf("%w: it has applied entry %d, and had synced entry %d", replica.ErrStateLost, applied.Index,
			st.Snapshot.Index+1)
	}

	st.Entries = st.Entries[:n+1]
	all, err := configurations(st)
	if err != nil {
		return err
	}
	last := &st.Entries[n]
	at := core.Snapshot{EntryID: applied, Digest: last.Digest, Time: last.Time, Configuration: all[0]}
	err = saveState(log, &at, machine)
	if err != nil {
		return err
	}
	return log.write(&replica.Write{PublishSet: true, Publish: at, Released: []core.Snapshot{st.Snapshot}})
}

// saveState saves the current state of a state machine as the snapshot at.
func saveState(storage replica.Storage, at *core.Snapshot, machine replica.StateMachine) error {
	var options replica.Options
	options.Resume(machine)
	if options.Persistent {
		if err := machine.(replica.Persistent).Sync(); err != nil {
			return err
		}
	}

	source := &sticky.Source{From: machine.Snapshot()}
	saveErr := storage.SaveSnapshot(at, source)
	closeErr := closeIfCloser(source.From)
	return errors.Join(cmp.Or(saveErr, source.Err()), closeErr, replica.Failure(machine))
}
