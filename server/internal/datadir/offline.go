package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Rescue implements server.Rescue.
func Rescue(at Paths, voters []core.ReplicaID) (id core.ReplicaID, err error) {
	err = offline(at, useRescue, func(d *Dir) error {
		if id = d.identity.ID; len(voters) == 0 {
			voters = []core.ReplicaID{id}
		}
		if !slices.Contains(voters, id) {
			return fmt.Errorf("server: %s belongs to replica %d, which must be among the voters %v", at.Dir, id, voters)
		}
		if d.identity.Storage != nil { // only Start can open it
			return d.plan(&ForkPlan{Voters: voters})
		}

		// A refusal changes nothing. The real recovery then makes the entries durable that the plan counts on.
		err := d.inspectLog(func(opened *replica.Opened) error { return d.checkRescue(&opened.State, voters) })
		if err != nil {
			return err
		}
		return d.withLog(d.files, func(_ *wal.Log, opened *replica.Opened) error { return d.planRescue(&opened.State, voters) })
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
		if err := d.inspectLog(func(opened *replica.Opened) error {
			var options replica.Options
			options.Resume(machine)
			return cmp.Or(d.CheckState(machine, options.Applied), options.CheckState(d.identity.Cluster, &opened.State),
				d.checkCovered(&opened.State, options.Applied))
		}); err != nil {
			return err
		}
		return d.removeMarker(func(log *wal.Log, opened *replica.Opened) error { return d.replaceMarker(log, opened, machine) })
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
		return d.inspectLog(func(opened *replica.Opened) error {
			needed = opened.State.Snapshot.IsMarker()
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
func (d *Dir) inspectLog(f func(*replica.Opened) error) error {
	overlay, err := vfs.NewOverlay(d.files)
	if err != nil {
		return err
	}
	return d.withLog(overlay, func(_ *wal.Log, opened *replica.Opened) error { return f(opened) })
}

// withLog calls f with the open write-ahead log in files.
func (d *Dir) withLog(files vfs.Dir, f func(*wal.Log, *replica.Opened) error) error {
	options := wal.Options{SegmentBytes: system.At(d.path).SegmentBytes()}
	if d.use != useRescue { // which accepts lost entries; see checkRescue
		options.CheckDiscard = d.checkDiscard
	}
	log := wal.New(files, options)
	opened, err := log.Open()
	if err == nil {
		err = f(log, &opened)
	}
	return RefuseDamaged(errors.Join(err, log.Close()))
}

// removeMarker calls remove if the latest snapshot is a marker, and then records that the log has none. It asks the log
// and not Identity.Markers, because the identity file may have been put back from an earlier time.
func (d *Dir) removeMarker(remove func(*wal.Log, *replica.Opened) error) error {
	if err := d.withLog(d.files, func(log *wal.Log, opened *replica.Opened) error {
		if !opened.State.Snapshot.IsMarker() {
			return nil
		}
		return remove(log, opened)
	}); err != nil {
		return err
	}
	return d.Update(func(i *Identity) { i.Markers = false })
}

// discardMarker destroys the marker and the log after it, unless no leader could replace them.
func (d *Dir) discardMarker(log *wal.Log, opened *replica.Opened) error {
	c, err := d.coreOf(opened)
	if err != nil {
		return err
	}
	switch members, id := c.Configuration(), d.identity.ID; {
	case d.identity.Fork != nil:
		return refusef("replica %d was chosen for a recovery, which needs its state. Put the files back, or recover "+
			"another survivor without it", id)
	case members.Joint().Alone(id):
		return refusef("replica %d is the only voter, so there is no leader to get the state from. Put the files back, "+
			"or restore a backup", id)
	}
	return log.DiscardSnapshot()
}

// coreOf returns a core that only interprets a stored state.
func (d *Dir) coreOf(opened *replica.Opened) (*core.Raft, error) {
	i := &d.identity
	return core.New(core.Config{ID: i.ID, Cluster: i.Cluster, Boot: opened.Boot, ElectionTicks: 30, HeartbeatTicks: 5,
		Limits: core.DefaultLimits()}, opened.State)
}

// replaceMarker publishes a snapshot with data at the state machine's last entry.
func (d *Dir) replaceMarker(log *wal.Log, opened *replica.Opened, machine replica.Persistent) error {
	var options replica.Options
	options.Resume(machine)
	st := &opened.State
	if st.Applied = options.Applied; st.Applied.Index <= st.Snapshot.Index {
		return fmt.Errorf("%w: it has applied entry %d, and had synced entry %d", replica.ErrStateLost, st.Applied.Index, st.Snapshot.Index+1)
	}
	c, err := d.coreOf(opened)
	if err != nil {
		return err
	}
	at, _ := c.SnapshotAt(st.Applied.Index)
	if err := saveState(log, &at, machine); err != nil {
		return err
	}
	if err := log.Append(&replica.Write{Seq: 1, PublishSet: true, Publish: at, Released: []core.Snapshot{st.Snapshot}}); err != nil {
		return err
	}
	return log.Sync(1)
}

// saveState saves the current state of a state machine as the snapshot at.
func saveState(storage replica.Storage, at *core.Snapshot, machine replica.StateMachine) error {
	var options replica.Options
	if options.Resume(machine); options.Persistent {
		if err := machine.(replica.Persistent).Sync(); err != nil {
			return err
		}
	}
	source := machine.Snapshot()
	return errors.Join(storage.SaveSnapshot(at, source), closeIfCloser(source), replica.Failure(machine))
}
