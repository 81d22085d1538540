package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/address"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/server"
)

// relocateInterval is the pause before each round of relocate, and the timeout of its requests.
const relocateInterval = time.Second

// relocate helps a replica that has moved, until the membership has its address and there is a leader. Package server
// manages that alone if the replica reaches a peer that accepts it. Two cases need the client API:
//
//   - A replica that has joined knows its peers only from the log. If they have moved too, the replicas at the --join
//     addresses say where.
//   - With TLS, peers refuse a certificate for an address that is not the member's. The token authorizes the update.
func (p *Process) relocate(ctx context.Context, self node.Member, join []string, logger *slog.Logger) {
	for {
		if !ctxtime.Sleep(ctx, relocateInterval) {
			return
		}
		st, err := p.Replica.Status(ctx)
		_, moving := p.Replica.Address()
		if err != nil || (st.Leader != 0 && !moving) || st.Configuration.Retired(st.ID) {
			return
		}
		addresses := slices.Clone(join)
		for _, m := range st.Configuration.Members {
			if _, at := server.SplitAddress(m.Address); m.ID != st.ID && moving && !slices.Contains(addresses, at) {
				addresses = append(addresses, at)
			}
		}
		for i, at := range addresses {
			if err := p.askForHelp(ctx, at, self, i < len(join)); err != nil {
				logger.Debug("cannot ask a replica about addresses", "at", at, "error", err)
			}
		}
	}
}

// askForHelp learns the address of one replica, if its client address was given, and asks it to update this one's.
func (p *Process) askForHelp(ctx context.Context, at string, self node.Member, given bool) error {
	c, err := p.setup.client(at)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, relocateInterval)
	defer cancel()
	text, err := c.Call(ctx, http.MethodGet, "/v1/status", nil)
	var theirs node.Status
	if err == nil {
		err = json.Unmarshal(text, &theirs)
	}
	if err != nil {
		return err
	}
	if theirs.Cluster != node.ClusterText(p.Replica.Cluster()) {
		return fmt.Errorf("it belongs to cluster %q", theirs.Cluster)
	}
	if given && theirs.Address != "" {
		p.Replica.Locate(theirs.Replica, theirs.Address)
	}
	// The history tells this cluster from another one of the same name, which may have taken over the old addresses.
	own := p.Replica.Version().History
	if _, moving := p.Replica.Address(); !moving || theirs.Leader == 0 || (own != 0 && !hasHistory(&theirs, own)) {
		return nil
	}
	body, err := json.Marshal(self)
	if err == nil {
		_, err = c.Call(ctx, http.MethodPut, fmt.Sprint("/v1/members/", self.ID), body)
	}
	return err
}

func hasHistory(s *node.Status, history uint64) bool {
	return strings.HasPrefix(s.History, fmt.Sprintf("%016x-", history))
}

// checkMove applies the rules of a first start to those addresses of a replica that differ from the membership's. given
// are the members in its settings, which may include some that have moved too, or were removed.
func checkMove(self node.Member, given []core.Member, members *core.Configuration) error {
	oldPeers, oldClients := server.SplitAddress(members.Member(self.ID).Address)
	var changed, taken []string
	if self.Address == oldPeers {
		taken = append(taken, oldPeers)
	} else {
		changed = append(changed, self.Address)
	}
	if self.Client == oldClients {
		taken = append(taken, oldClients)
	} else {
		changed = append(changed, self.Client)
	}

	for _, m := range members.Members {
		at := slices.IndexFunc(given, func(g core.Member) bool { return g.ID == m.ID })
		switch {
		case m.ID == self.ID:
		case at >= 0:
			taken = append(taken, strings.Fields(given[at].Address)...)
		case self.Address == oldPeers: // otherwise this replica may be on a machine that m has left
			taken = append(taken, strings.Fields(m.Address)...)
		}
	}
	return address.CheckNew(taken, changed...)
}
