package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Repaired is the answer to a repair.
type Repaired struct {
	Replica core.ReplicaID `json:"replica"`
	// Verified is the checkpoint at which the new state has agreed with a majority.
	Verified core.Index `json:"verified"`
}

// Repair replaces this replica's state with the leader's; see server.Server.Repair. id must be this replica's, so that
// a load balancer or an outdated address cannot direct the request at another one.
func (s *Node) Repair(ctx context.Context, by Caller, id core.ReplicaID) (Repaired, error) {
	st, err := s.Server.Status(ctx)
	if err != nil {
		return Repaired{}, err
	}
	if st.ID != id {
		return Repaired{}, NewError("refused", fmt.Sprintf("this is replica %d; send the request to replica %d itself", st.ID, id))
	}
	err = s.Server.Repair(ctx)
	s.Logger.Info("a client repairs this replica", "client", by.Address, "error", err)
	if err == nil {
		return Repaired{id, s.Server.Divergence().Verified}, nil
	}
	e := *ErrorOf(err)
	if errors.Is(err, server.ErrRepair) {
		e = *NewError("refused", err.Error())
	}
	e.Applied = Unknown // the snapshot may have arrived
	return Repaired{}, &e
}
