package replica

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Rescue recovers from the permanent loss of a quorum by making voters the only voters of the cluster. It can lose
// committed writes; see core.Rescue.
//
// Stop all replicas, run Rescue on the one survivor whose log is most up to date (core.EntryID.UpToDate), and restart
// the others unchanged. Rescuing two replicas creates two diverging histories. The storage must not be in use, and must
// be opened again afterwards.
func Rescue(storage Storage, voters []core.ReplicaID) error {
	opened, err := storage.Open()
	if err != nil {
		return fmt.Errorf("replica: open storage: %w", err)
	}
	e, hs, err := core.Rescue(&opened.State, voters)
	if err != nil {
		return err
	}
	w := &Write{
		Seq:          1,
		HardStateSet: true,
		HardState:    hs,
		Entries:      []core.Entry{e},
		Mark:         core.LogMark{Term: e.Term, Index: e.Index},
	}
	if err := storage.Append(w); err != nil {
		return fmt.Errorf("replica: write: %w", err)
	}
	if err := storage.Sync(w.Seq); err != nil {
		return fmt.Errorf("replica: sync: %w", err)
	}
	return nil
}
