package server

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// mover updates this replica's address in the membership, after the replica has started at a new one.
type mover struct {
	id      core.ReplicaID
	address string // Config.Address
	logger  *slog.Logger
	dir     *datadir.Dir

	lifetime  *lifetime
	published *published
	caller    *caller
	forwarder *forwarder

	moving atomic.Bool // the membership does not have the address yet
}

// moveRetry is the interval between attempts to update this replica's address.
const moveRetry = 200 * time.Millisecond

// move returns once the membership has the address, or the replica is removed or closed.
func (v *mover) move() {
	defer v.moving.Store(false)
	id, own := v.id, v.address
	for v.lifetime.context.Err() == nil && !v.published.membership().retired(id) {
		// After the barrier the local membership is current, and not one that a later move has replaced.
		if v.caller.barrier(v.lifetime.context) == nil {
			m := v.published.membership()
			if m.latest.Member(id).Address == own && m.committed.Member(id).Address == own &&
				v.dir.Update(func(i *datadir.Identity) { i.Address = own }) == nil {
				v.logger.Info("the membership has this replica's address", "address", own)
				return
			}
			update := core.Operation{Kind: confchange.Update, ID: id, Address: own, Priority: m.latest.Member(id).Priority}
			// The change may wait for another one, and must not undo a new priority.
			change := core.Change{Operations: []core.Operation{update}, If: m.latest.EntryID, IfSet: true}
			if _, err := v.forwarder.submitChange(v.lifetime.context, change); err != nil {
				v.logger.Debug("cannot update this replica's address yet", "error", err)
			}
		}
		ctxtime.Sleep(v.lifetime.context, moveRetry)
	}
}
