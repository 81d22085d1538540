package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The log itself exposes most foreign states; see replica.Anchored. The directory adds two things that matter for a state
// without an anchor: the history ID that its own state had, and a mark for a state that was exposed only while the
// replica ran. That mark shares the file of the mark for divergence, so that earlier builds quarantine the state too:
//
//	foreign index term
const foreignWord = "foreign"

const foreignAdvice = "Put this replica's own files of the state machine back. If they are gone, get the state from the " +
	"other replicas (the command refetch, or server.Refetch); if none has it, restore a backup"

// parseForeign returns the entry that a mark names, or nil if the text is not that of a foreign state.
func parseForeign(text []byte) *core.EntryID {
	var at core.EntryID
	if _, err := fmt.Sscanf(string(text), foreignWord+" %d %d", &at.Index, &at.Term); err != nil {
		return nil
	}
	return &at
}

// MarkForeign records that the state machine's files belong to another history, which rules out a recovery. If at is not
// zero, CheckState refuses a state at that entry from now on. A mark for divergence stays as it is.
func (d *Dir) MarkForeign(at core.EntryID) error {
	if d.diverged != 0 {
		return nil
	}
	return d.replace(divergedName, fmt.Appendln(nil, foreignWord, uint64(at.Index), uint64(at.Term)))
}

// ClearForeign removes the mark, once another state has been accepted.
func (d *Dir) ClearForeign() error {
	if d.foreign == nil {
		return nil
	}
	return d.MarkDiverged(0)
}

// CheckState returns an error that matches replica.ErrForeignState if the directory knows that a persistent state machine,
// which has applied the given entry, is not its own.
func (d *Dir) CheckState(machine replica.StateMachine, applied core.EntryID) error {
	if applied.Index == 0 {
		return nil
	}
	if d.foreign != nil && *d.foreign == applied {
		return fmt.Errorf("%w: the cluster has contradicted the state at entry %v before (to check it again, delete %s)",
			replica.ErrForeignState, applied, d.name(divergedName))
	}
	versioned, ok := machine.(replica.Versioned)
	if !ok {
		return nil
	}
	text, err := system.At(d.path).ReadFile(d.name(historyName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	own, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 16, 64) // a damaged file proves nothing
	if history, _ := versioned.History(); own != 0 && history != 0 && history != own {
		return fmt.Errorf("%w: the state has the history ID %016x, and %s says %016x", replica.ErrForeignState, history,
			d.name(historyName), own)
	}
	return nil
}

// RecordHistory stores the replica.Versioned history ID of a state that the log has confirmed.
func (d *Dir) RecordHistory(history uint64) error {
	return d.replace(historyName, fmt.Appendf(nil, "%016x\n", history))
}
