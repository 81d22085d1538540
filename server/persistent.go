package server

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// resume returns the options with which the replica continues from the state machine's own disk, if it has one.
func (s *Server) resume(isNew bool) (options replica.Options, err error) {
	c := &s.config
	options.Resume(c.Machine)
	options.SnapshotData = c.RetainSnapshots > 0
	s.markers = options.Persistent && !options.SnapshotData
	if isNew && options.Applied.Index > 0 {
		return options, fmt.Errorf("%w: %s holds no replica, but the state machine has applied entry %v. For a new replica, "+
			"remove the state machine's files too", ErrDirectory, c.Dir, options.Applied)
	}
	if err := replica.Failure(c.Machine); err != nil && options.Persistent {
		return options, fmt.Errorf("server: the state machine has failed: %w", err)
	}
	return options, nil
}

// noteResumed publishes what no task will, because the state machine already has its state.
func (s *Server) noteResumed() error {
	s.versions.noteState()
	if v := s.versions.applied.Load(); v.Cluster > v.Supported {
		return fmt.Errorf("%w: the state machine is at cluster version %d, and this build supports only %d; upgrade it",
			ErrDirectory, v.Cluster, v.Supported)
	}
	if sized, ok := s.config.Machine.(Sized); ok {
		s.machine.stateBytes.Store(sized.StateBytes())
	}
	return nil
}

// errUnconfirmed refuses a read of a state that is ahead of the log; see replica.Replica.Confirmed.
var errUnconfirmed = fmt.Errorf("server: the state is ahead of the log, and waits for a leader to confirm it: %w",
	&RefusedError{Reason: core.RefusedNoLeader})

const stateLostAdvice = "Put the state machine's files back. If they are gone, get the state from the other replicas " +
	"(the command refetch, or server.Refetch); if none has it, restore a backup"

// dataKeptFor is how long a snapshot with data stays the latest one, in case another peer or backup needs it.
const dataKeptFor = 5 * time.Second

// dataIsSpent reports whether a marker should replace the latest snapshot. Its data takes disk space, and each start
// would verify it.
func (l *loop) dataIsSpent() bool {
	c := l.replica.Core()
	if !l.s.markers || l.now-l.retention.snapshotAt < dataKeptFor || l.seen.Applied <= l.seen.Snapshot.Index+1 {
		return false
	}
	latest := c.Snapshot()
	spent := !latest.IsZero() && !latest.IsMarker()
	if spent && l.seen.Role == core.RoleLeader {
		c.Peers(func(p *progress.Progress) {
			spent = spent && (p.State != progress.Snapshot && p.Match > latest.Index || p.QuietTicks >= 2*l.s.config.ElectionTicks)
		})
	}
	return spent
}

// Detach makes the stopped replica in dir independent of the files of its persistent state machine, by writing the state
// into the log as a snapshot. Afterwards the replica can start with an empty state machine, persistent or not, or with a
// build that predates [replica.Persistent]. machine must be open on its files, and may be closed and removed once Detach
// has succeeded. Detach does not support Config.Storage.
func Detach(dir string, machine replica.Persistent) error {
	return withoutMarker(dir, func(log *wal.Log, opened *replica.Opened, i *identity) error {
		return replaceMarker(log, opened, i, machine)
	})
}

// Refetch prepares the stopped replica in dir to start with an empty state machine, after the files of its persistent one
// have been lost. If the log depends on those files, Refetch discards it. The replica keeps its ID and its votes, and gets
// the state from the leader, as after any corruption of its log. Refetch refuses to do that to a cluster's only voter, and
// does not support Config.Storage.
//
// Make sure that the other replicas have their state: if a majority refetches, the cluster needs [Rescue] or [Restore].
func Refetch(dir string) error {
	return withoutMarker(dir, func(log *wal.Log, opened *replica.Opened, i *identity) error {
		c, err := coreOf(opened, i)
		if err != nil {
			return err
		}
		if i.Fork != nil {
			return fmt.Errorf("%w: replica %d was chosen for a recovery, which needs its state. Put the files back, or "+
				"recover another survivor without it", ErrDirectory, i.ID)
		}
		if members := c.Configuration(); members.Joint().Alone(i.ID) {
			return fmt.Errorf("%w: replica %d is the only voter, so there is no leader to get the state from. Put the "+
				"files back, or restore a backup", ErrDirectory, i.ID)
		}
		return log.DiscardSnapshot()
	})
}

// NeedsState reports whether the log of the stopped replica in dir depends on the files of its persistent state machine.
// If it does not, the replica can rebuild them. NeedsState reports false for a directory that holds no replica, and does
// not support Config.Storage.
func NeedsState(dir string) (bool, error) {
	needed := errors.New("the latest snapshot is a marker")
	switch err := withoutMarker(dir, func(*wal.Log, *replica.Opened, *identity) error { return needed }); {
	case errors.Is(err, needed):
		return true, nil
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	default:
		return false, err
	}
}

// withoutMarker calls remove if the latest snapshot in dir is a marker, and then records that the log has none.
func withoutMarker(dir string, remove func(*wal.Log, *replica.Opened, *identity) error) (err error) {
	i, err := readIdentity(dir)
	switch {
	case err != nil:
		return fmt.Errorf("server: %s is not a data directory: %w", dir, err)
	case i.Storage != nil:
		return fmt.Errorf("server: the log of %s is in a storage of the application, which only Start can open", dir)
	case !i.Markers:
		return nil
	}
	files, err := system.At(dir).OpenLog(filepath.Join(dir, logName))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	log := wal.New(files, wal.Options{SegmentBytes: system.At(dir).SegmentBytes()})
	opened, err := log.Open()
	if err == nil && opened.State.Snapshot.IsMarker() {
		err = remove(log, &opened, i)
	}
	if err := errors.Join(err, log.Close()); err != nil {
		return refuseDamaged(err)
	}
	return i.update(func(f *identityFile) { f.Markers = false })
}

// coreOf returns a core that only interprets a stored state.
func coreOf(opened *replica.Opened, i *identity) (*core.Raft, error) {
	return core.New(core.Config{ID: i.ID, Cluster: i.Cluster, Boot: opened.Boot, ElectionTicks: 30, HeartbeatTicks: 5,
		Limits: core.DefaultLimits()}, opened.State)
}

// replaceMarker publishes a snapshot with data at the state machine's last entry.
func replaceMarker(log *wal.Log, opened *replica.Opened, i *identity, machine replica.Persistent) error {
	var options replica.Options
	options.Resume(machine)
	st := &opened.State
	if st.Applied = options.Applied; st.Applied.Index <= st.Snapshot.Index {
		return fmt.Errorf("%w: it has applied entry %d, and had synced entry %d", replica.ErrStateLost, st.Applied.Index, st.Snapshot.Index+1)
	}
	if !continues(st, st.Applied) {
		return fmt.Errorf("server: the state machine has applied entry %v, which a crash has kept out of the log in %s. "+
			"Start the replica as before, let it catch up, and shut it down first", st.Applied, i.dir)
	}
	c, err := coreOf(opened, i)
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
