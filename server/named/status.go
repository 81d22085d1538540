package named

import (
	"context"
	"errors"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A Member is a node in the membership.
type Member struct {
	// Name and Address are the node's Config.Name and Config.Server.Address.
	Name, Address string
	// Voter is unset while the member catches up.
	Voter, Leader bool
	// ID identifies the member's replica in the calls and events of package server, such as SubmitTransfer. A name that
	// returns gets a new one.
	ID core.ReplicaID
}

// Status is what a node knows of its replica and its cluster.
type Status struct {
	// Replica is the status of the node's replica.
	Replica server.Status
	// Members is the latest membership that the replica knows. It is outdated if the replica lags, and empty until a new
	// replica has heard from a leader.
	Members []Member
	// Serving is set if [Node.Replica] succeeds. Otherwise Reason is that call's error message.
	Serving bool
	Reason  string
	// RescueID is the argument with which [Rescue] would recover from this node. It is empty while the node has a leader.
	RescueID string
}

// Status returns the node's status, also while it has no leader or is catching up. It contacts no other node. If the node
// has no replica, before it has joined or after its removal, Status returns the error of [Node.Replica].
func (n *Node[M]) Status(ctx context.Context) (Status, error) {
	r, why := n.serving()
	if r == nil {
		r = n.running()
	}
	if r == nil || errors.Is(why, server.ErrClosed) {
		return Status{}, why
	}

	replica, err := r.Status(ctx)
	if err != nil {
		return Status{}, err
	}
	status := Status{Replica: replica, Members: membersOf(&replica), Serving: why == nil}
	if why != nil {
		status.Reason = why.Error()
	}
	if lacksLeader(&replica) {
		status.RescueID, err = r.record.rescueID(n.config.Server.Dir, replica.Last)
	}
	return status, err
}

// Members returns the latest membership that this node knows, or the error of [Node.Replica]. It contacts no other node.
// [Node.Status] also has the members while the node does not serve.
func (n *Node[M]) Members(ctx context.Context) ([]Member, error) {
	r, err := n.serving()
	if err != nil {
		return nil, err
	}
	status, err := r.Status(ctx)
	return membersOf(&status), err
}

func membersOf(status *server.Status) []Member {
	var members []Member
	for _, m := range status.Configuration.Members {
		name, address := splitMember(m)
		members = append(members, Member{Name: name, Address: address, Voter: status.Configuration.Votes(m.ID),
			Leader: m.ID == status.Leader, ID: m.ID})
	}
	return members
}

// Leader returns the leader among [Node.Members], or server.ErrNotLeader if this node knows none.
func (n *Node[M]) Leader(ctx context.Context) (Member, error) {
	members, err := n.Members(ctx)
	if err != nil {
		return Member{}, err
	}
	if i := slices.IndexFunc(members, func(m Member) bool { return m.Leader }); i >= 0 {
		return members[i], nil
	}
	return Member{}, server.ErrNotLeader
}
