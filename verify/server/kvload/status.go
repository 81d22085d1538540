package kvload

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kvserver"
)

// httpStatus checks what a replica says about itself.
func (u *user) httpStatus(ctx context.Context, slot int) {
	r, err := u.Send(ctx, slot, http.MethodGet, "/v1/status", "")
	if err != nil || r.Status != http.StatusOK {
		return
	}
	var st kvserver.Status
	if err := json.Unmarshal([]byte(r.Body), &st); err != nil || st.Client != serversim.ClientAddress(slot) ||
		st.Applied > st.Commit || st.Commit > st.Last || st.Snapshot > st.Commit || st.QuotaBytes != u.world.Plan.QuotaBytes ||
		(st.Role == "leader" && st.Leader != st.Replica) || st.ClusterVersion > st.SupportedVersion {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s reports the status %s", serversim.ClientAddress(slot), r))
	}
}

// leader checks that Client.Leader names a replica that has led.
func (c *goClient) leader(u *user) {
	u.world.Bounded("Client.Leader", u.Timeout(), func(ctx context.Context) {
		id, err := c.Leader(ctx)
		if cluster := u.history.cluster; err == nil && serversim.Sleep(ctx, 1) && !cluster.Ended() &&
			!slices.Contains(cluster.Leaders(), core.ReplicaID(id)) {
			u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("Client.Leader has returned %d, and the leaders were %v", id, cluster.Leaders()))
		}
	})
}

// snapshot records the index that a snapshot covers. The replica was ready, so it had every earlier write.
func (c *goClient) snapshot(u *user) {
	r := &read{request: u.begin()}
	u.world.Bounded("Client.Snapshot", u.Timeout(), func(ctx context.Context) {
		if index, err := c.Snapshot(ctx); err == nil {
			r.index = max(index, 1)
			if u.world.Plan.Durable { // a marker leaves out the last entry
				r.index++
			}
			u.record(r, "")
		}
	})
}
