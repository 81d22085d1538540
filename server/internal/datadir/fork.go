package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/sticky"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A restore or a recovery forks the history: entries that clients have seen may be gone. The new history therefore
// begins with a snapshot at an index that no earlier history can have reached, so that no index, and nothing that a
// state machine derives from one, is issued twice. That snapshot needs the state machine, so Restore and Rescue only
// record a plan, and the next Start carries it out.

// ForkPlan describes a fork that the next Start must make.
type ForkPlan struct {
	// After is the last entry of the old history that this directory holds, or zero if it is not known yet.
	After  core.Index       `json:"after"`
	Voters []core.ReplicaID `json:"voters"`
	// Restored is set if the state comes from a backup, and so belongs to a new cluster.
	Restored bool `json:"restored,omitempty"`
}

// Recovery is a fork that was made from a replica's own log.
type Recovery struct {
	After core.Index `json:"after"`
	Index core.Index `json:"index"`
}

// rivals reports whether neither of two recoveries descends from the other.
func (r Recovery) rivals(o Recovery) bool { return r.After < o.Index && o.After < r.Index }

// ErrRival is the result of following a recovery that rivals the one followed so far. A replica on the other side has
// committed another history at the same term, which Raft cannot repair.
var ErrRival = errors.New("the two follow different recoveries from the loss of quorum, which must be run on one " +
	"survivor only; keep the side that has a majority, and replace the other replicas under new ids")

// Follow adopts a peer's recovery before any of its data arrives, and reports whether it is news.
func (d *Dir) Follow(r Recovery) (adopted bool, err error) {
	rival := false
	err = d.Update(func(i *Identity) {
		rival = r != i.Recovery && r.rivals(i.Recovery)
		if adopted = !rival && r.Index > i.Recovery.Index; adopted {
			i.Recovery = r
		}
	})
	if rival {
		return false, ErrRival
	}
	return adopted && err == nil, err
}

// forkTerms is how many terms a fork skips: lost replicas may have led terms that this one has never seen.
const forkTerms = 1 << 16

// forkIndex returns the index at which a history continues that is known up to last.
//
// It is the Unix time in microseconds. No cluster sustains a million entries per second, so that exceeds every index of
// every earlier history, including an earlier restore of the same backup, and it stays exact as a JSON number. If the
// clock is implausible, the index leaps by a random distance instead.
func forkIndex(last core.Index, now time.Time) core.Index {
	if micros := now.UnixMicro(); micros > int64(last) && micros > 1<<50 && micros < 1<<53 {
		return core.Index(micros)
	}
	return last + 1<<34 + core.Index(rand.Uint64N(1<<40))
}

// checkRescue returns an error if no recovery can begin with st.
func (d *Dir) checkRescue(st *core.State, voters []core.ReplicaID) error {
	last, _ := endOf(st)
	if last.Index == 0 {
		return refusef("replica %d holds no data, or its snapshot or log is unreadable; put intact files back, "+
			"recover another replica, or restore a backup", d.identity.ID)
	}
	_, err := survivors(st, voters)
	return err
}

// planRescue records a recovery from st for the next start.
func (d *Dir) planRescue(st *core.State, voters []core.ReplicaID) error {
	if err := d.checkRescue(st, voters); err != nil {
		return err
	}
	last, _ := endOf(st)
	return d.plan(&ForkPlan{After: last.Index, Voters: voters})
}

// plan records a recovery for the next start. A superseded replica may then start again: what it has forgotten are
// votes, and the new history begins beyond their terms.
func (d *Dir) plan(p *ForkPlan) error {
	p.Restored = d.identity.Fork != nil && d.identity.Fork.Restored
	if err := d.Update(func(i *Identity) { i.Fork = p }); err != nil {
		return err
	}
	return d.remove(supersededName)
}

// endOf returns the last entry of a state, and its log time.
func endOf(st *core.State) (core.EntryID, uint64) {
	if n := len(st.Entries); n > 0 && st.Entries[n-1].Index > st.Snapshot.Index {
		return st.Entries[n-1].EntryID, st.Entries[n-1].Time
	}
	return st.Snapshot.EntryID, st.Snapshot.Time
}

// configurations returns those of a state, the latest first.
func configurations(st *core.State) ([]core.Configuration, error) {
	all := []core.Configuration{st.Snapshot.Configuration}
	for i := range st.Entries {
		if e := &st.Entries[i]; e.Kind == core.EntryConfiguration && e.Index > st.Snapshot.Index {
			c, err := confchange.Decode(e.Data)
			if err != nil {
				return nil, fmt.Errorf("server: configuration %v: %w", e.EntryID, err)
			}
			all = append(all, c)
		}
	}
	slices.Reverse(all)
	return all, nil
}

// survivors returns the configuration of voters. Each must be a member in some configuration of the state: the last
// one may be uncommitted, or the result of a mistaken recovery.
func survivors(st *core.State, voters []core.ReplicaID) (core.Configuration, error) {
	all, err := configurations(st)
	if err != nil {
		return core.Configuration{}, err
	}

	c := core.Configuration{Voters: slices.Compact(slices.Sorted(slices.Values(voters))), Highest: all[0].HighestID()}
	for _, id := range c.Voters {
		at := slices.IndexFunc(all, func(c core.Configuration) bool { return c.Has(id) })
		if at < 0 {
			return c, fmt.Errorf("server: replica %d is not a member", id)
		}
		if m := all[at].Member(id); m.Address != "" || m.Priority != 0 {
			c.Members = append(c.Members, m)
		}
	}
	return c, c.Check()
}

// Machine is the state machine that Fork moves into a new history.
type Machine struct {
	State replica.StateMachine
	// Options says where State resumes.
	Options replica.Options
	// Tick is the unit of log time.
	Tick time.Duration
	// Check is called before each change of State is committed. Its error prevents the fork.
	Check func() error
	// History is the ID that a restored cluster gets; see replica.Forker.
	History uint64
}

// Fork executes the identity's fork plan, and returns the last entry that the state machine has applied afterwards. If an
// interrupted startup had already written the snapshot, that is m.Options.Applied.
func (d *Dir) Fork(o *StorageOptions, m *Machine) (applied core.EntryID, err error) {
	applied = m.Options.Applied
	storage, err := d.Storage(o)
	if err != nil {
		return applied, err
	}
	var st *core.State
	log, err := openStorage(storage)
	if err == nil {
		st, err = log.outline(applied.Index)
	}
	if err == nil && d.identity.Fork.After == 0 {
		err = d.planRescue(st, d.identity.Fork.Voters)
	}
	if err != nil {
		return applied, errors.Join(err, storage.Close())
	}
	plan := d.identity.Fork
	w := replica.Write{HardStateSet: true}
	at := st.Snapshot
	if at.Index <= plan.After {
		at, err = m.forkSnapshot(log, st, plan, d.identity.Cluster)
		w.PublishSet, w.Publish, w.Reset, w.ResetTo, applied = true, at, true, at, at.EntryID
		if !st.Snapshot.IsZero() {
			w.Released = []core.Snapshot{st.Snapshot}
		}
	}
	if err == nil {
		w.Mark = core.LogMark{Term: at.Term, Index: at.Index}
		w.HardState = core.HardState{Term: at.Term, Commit: at.Index}
		err = log.write(&w)
	}
	if err := errors.Join(err, storage.Close()); err != nil {
		return applied, err
	}
	o.Logger.Warn("a new history begins; sessions and watch positions of the old one are void",
		"after", plan.After, "index", at.Index, "voters", plan.Voters)
	return applied, d.Update(func(i *Identity) {
		i.Fork = nil
		if !plan.Restored {
			i.Recovery = Recovery{After: plan.After, Index: at.Index}
		}
	})
}

// forkSnapshot brings the state machine to the end of the log, and saves it as the beginning of a new history.
func (m *Machine) forkSnapshot(log *openLog, st *core.State, plan *ForkPlan, cluster core.ClusterID) (core.Snapshot, error) {
	last, _ := endOf(st)
	if last.Index < plan.After {
		return core.Snapshot{}, refusef("the log has lost entries since the restore or recovery: it ends at %d instead of %d. "+
			"Repeat that procedure", last.Index, plan.After)
	}

	members, err := survivors(st, plan.Voters)
	if err != nil {
		return core.Snapshot{}, err
	}
	if plan.Restored {
		members.Highest = 0 // a new cluster has retired no ID
	}
	members.EntryID, err = m.forkState(log, st, plan, cluster)
	if err != nil {
		return core.Snapshot{}, err
	}
	at := core.Snapshot{EntryID: members.EntryID, Digest: forkDigest(st, members.Index),
		Time: m.forkTime(st), Configuration: members}
	err = saveState(log, &at, m.State)
	return at, err
}

func forkDigest(st *core.State, at core.Index) uint64 {
	return digest.Word(st.Snapshot.Digest, uint64(at))
}

// forkState moves the state machine into the new history, and returns the first entry of that.
func (m *Machine) forkState(log *openLog, st *core.State, plan *ForkPlan, cluster core.ClusterID) (core.EntryID, error) {
	machine, applied := m.State, m.Options.Applied
	last, _ := endOf(st)
	from := applied
	if err := m.Options.CheckState(cluster, st); err != nil && plan.Restored && !st.Snapshot.IsMarker() {
		from = core.EntryID{} // the backup replaces what the old cluster has left
	} else if err != nil {
		return applied, err
	}
	if staysAhead(st, applied) && applied.Term >= max(st.HardState.Term, last.Term)+forkTerms {
		return applied, nil // an interrupted startup has committed the fork
	}
	if err := m.replay(log, st, from, cluster); err != nil {
		return applied, err
	}
	if err := m.Check(); err != nil {
		return applied, err
	}
	at := core.EntryID{Term: max(st.HardState.Term, last.Term, applied.Term) + forkTerms,
		Index: forkIndex(max(plan.After, applied.Index), time.Now())}
	if f, ok := machine.(replica.Forker); ok {
		history := uint64(0)
		if plan.Restored {
			history = m.History
		}
		f.Fork(uint64(at.Index), history)
	}
	if err := replica.Failure(machine); err != nil || !m.Options.Persistent {
		return at, err
	}
	return at, replica.Commit(machine.(replica.Persistent), at, replica.Anchor{Cluster: cluster, Digest: forkDigest(st, at.Index)})
}

// continues reports whether a state machine that has applied the given entry can continue with the log.
func continues(st *core.State, applied core.EntryID) bool {
	return applied == st.Snapshot.EntryID || (applied.Index > st.Snapshot.Index &&
		slices.ContainsFunc(st.Entries, func(e core.Entry) bool { return e.EntryID == applied }))
}

// staysAhead reports whether a state machine has applied entries that the log lacks, and has no snapshot to go back to.
// Its state is then the best that is left: those entries were committed.
func staysAhead(st *core.State, applied core.EntryID) bool {
	return applied.Index > st.Snapshot.Index && !continues(st, applied) && (st.Snapshot.IsMarker() || st.Snapshot.IsZero())
}

// aheadMax is by how much log time a state machine is assumed to be ahead of the log, unless it knows its own.
const aheadMax = time.Minute

// forkTime returns the log time at which the new history begins. It must not precede any that the state machine has seen.
func (m *Machine) forkTime(st *core.State) uint64 {
	_, logTime := endOf(st)
	if !staysAhead(st, m.Options.Applied) {
		return logTime
	}
	if timed, ok := m.State.(interface{ Time() uint64 }); ok {
		return max(logTime, timed.Time())
	}
	return logTime + uint64(aheadMax/m.Tick)
}

// replay brings a state machine that has applied the given entry to the end of the log, committed or not.
func (m *Machine) replay(log *openLog, st *core.State, applied core.EntryID, cluster core.ClusterID) error {
	machine := m.State
	switch {
	case continues(st, applied):
	case staysAhead(st, applied):
		return nil
	case st.Snapshot.IsMarker():
		return fmt.Errorf("%w: it has applied entry %d, and had synced entry %d", replica.ErrStateLost, applied.Index, st.Snapshot.Index)
	default:
		r, err := log.OpenSnapshot(&st.Snapshot)
		if err != nil {
			return err
		}
		err = errors.Join(sticky.ReadWhole(r, st.Snapshot.Size, machine.Restore), r.Close())
		if err != nil {
			return fmt.Errorf("server: restore snapshot %v: %w", st.Snapshot.EntryID, err)
		}
		applied = st.Snapshot.EntryID
	}
	var pending uint64
	applier, _ := machine.(replica.EntryApplier)
	for e, err := range log.entries(applied.Index) {
		switch {
		case err != nil:
			return err
		case applier != nil:
			applier.ApplyEntries([]core.Entry{e})
		case e.Kind == core.EntryCommand:
			machine.Apply(uint64(e.Index), e.Time, e.Data, nil)
		}

		// A persistent state machine may hold its changes in memory until Commit.
		pending += e.Bytes()
		if !m.Options.Persistent || pending < pageBytes || e.Index > st.HardState.Commit {
			continue
		}
		pending = 0
		err = cmp.Or(replica.Failure(machine), m.Check())
		if err == nil {
			err = replica.Commit(machine.(replica.Persistent), e.EntryID, replica.Anchor{Cluster: cluster, Digest: e.Digest})
		}
		if err != nil {
			return err
		}
	}
	return replica.Failure(machine)
}
