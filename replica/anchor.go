package replica

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Anchored is a Persistent state machine that also stores which log its state comes from. A replica can then recognize
// the files of another cluster, or of a copy of its own that has since taken other writes. Without an anchor it has only
// the index and the term to go by, which different histories can share.
type Anchored interface {
	Persistent

	// SetAnchor is called just before each Commit. Both numbers must be stored atomically with that Commit.
	SetAnchor(cluster, digest uint64)

	// Anchor returns the numbers that were stored with the Commit that the state comes from, or zeros if there are none.
	// It is called at startup.
	Anchor() (cluster, digest uint64)
}

// ErrForeignState means that a Persistent state machine holds a state that does not come from this replica's log.
var ErrForeignState = errors.New("replica: the state machine and the log belong to different histories")

// Anchor identifies a log: its cluster, and the chain digest of its last entry. The zero Anchor is unknown.
type Anchor struct {
	Cluster core.ClusterID
	Digest  uint64
}

// Commit calls sm.Commit for a batch that ends with last, and first sets the anchor if sm is Anchored. Task.Run does
// that itself; Commit is for a host that changes the state while no replica runs.
func Commit(sm Persistent, last core.EntryID, anchor Anchor) error {
	if a, ok := sm.(Anchored); ok {
		a.SetAnchor(uint64(anchor.Cluster), anchor.Digest)
	}
	if err := sm.Commit(uint64(last.Index), uint64(last.Term)); err != nil {
		return err
	}
	return Failure(sm)
}

// CheckState returns an error that matches ErrForeignState if the stored log of a cluster's replica contradicts
// o.Applied or o.Anchor. New calls it. A state that is ahead of the log passes; see Replica.Confirmed.
func (o *Options) CheckState(cluster core.ClusterID, st *core.State) error {
	own, at := position{o.Applied, o.Anchor}, &st.Snapshot
	switch {
	case !o.Persistent || own.Index == 0 || (own.Index < at.Index && !at.IsMarker()): // a restore replaces the state
		return nil
	case own.anchor != Anchor{} && own.anchor.Cluster != cluster:
		return fmt.Errorf("%w: the state comes from another cluster", ErrForeignState)
	case own.Index == at.Index:
		return own.check(at.EntryID, at.Digest)
	case st.Evicted != nil && own.Index == st.Base.Index: // for earlier ones, see performFetched
		return own.check(st.Base, st.BaseDigest)
	}
	for i := range st.Entries {
		// An uncommitted entry of another term may be one that the state's entry has replaced.
		if e := &st.Entries[i]; e.Index == own.Index && (e.Term == own.Term || e.Index <= st.HardState.Commit) {
			return own.check(e.EntryID, e.Digest)
		}
	}
	return nil
}

// position is the last entry of a Persistent state machine.
type position struct {
	core.EntryID
	anchor Anchor
}

// check compares the position with an entry that is committed or has the same EntryID. Entries at other indexes pass.
func (p position) check(id core.EntryID, digest uint64) error {
	switch {
	case p.Index != id.Index:
	case p.EntryID != id:
		return fmt.Errorf("%w: the state has applied entry %v, but the cluster has committed %v", ErrForeignState, p.EntryID, id)
	case p.anchor != Anchor{} && p.anchor.Digest != digest:
		return fmt.Errorf("%w: the state has applied other commands up to entry %v than the log has", ErrForeignState, id)
	}
	return nil
}

// checkCommitted compares the position with an index that covers everything committed before this replica started. A
// state machine applies only committed entries, so it cannot be further.
func (p position) checkCommitted(index core.Index) error {
	if p.Index <= index {
		return nil
	}
	return fmt.Errorf("%w: the state has applied entry %v, but the cluster had committed no more than %d entries",
		ErrForeignState, p.EntryID, index)
}

// Confirmed reports whether the log has vouched for the state. It is false only while a Persistent state machine is ahead
// of the log, or while its last entry is being read back after a start. The host must not serve stale reads meanwhile: if
// the state turns out to come from another history, the replica halts with ErrForeignState.
func (r *Replica) Confirmed() bool {
	return (r.persistence.ahead.Index == 0 && !r.persistence.evicted) || r.confirmed
}
