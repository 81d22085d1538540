package redisapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// clusterCommands administer the cluster. Their replies have the fields of the HTTP responses, in the same order.
var clusterCommands = []command{
	{name: "raft", arity: -2, summary: "Inspect and administer the cluster"},
	{name: "raft|leader", arity: 2, flags: flagNoMulti,
		summary: "Return the leader", do: report((*store.Service).Leader)},
	{name: "raft|status", arity: 2, flags: flagNoMulti,
		summary: "Return the status of this replica and its peer connections", do: report(briefStatus)},
	{name: "raft|members", arity: 2, flags: flagNoMulti,
		summary: "Return the members and their addresses", do: report((*store.Service).Members)},
	{name: "raft|add", arity: 5, flags: flagNoMulti,
		summary: "RAFT ADD id peer-address client-address: add a replica, which votes once it has caught up",
		do:      (*clientConn).addReplica},
	{name: "raft|promote", arity: 3, flags: flagNoMulti,
		summary: "Make a learner a voter", do: changeMember((*store.Service).Promote)},
	{name: "raft|demote", arity: 3, flags: flagNoMulti,
		summary: "Make a voter a learner", do: changeMember((*store.Service).Demote)},
	{name: "raft|remove", arity: 3, flags: flagNoMulti,
		summary: "Remove a replica", do: changeMember((*store.Service).Remove)},
	{name: "raft|transfer", arity: -2, flags: flagNoMulti,
		summary: "Transfer leadership to the given replica, or to the most up-to-date voter",
		do:      (*clientConn).transferLeader},
	{name: "raft|snapshot", arity: 2, flags: flagNoMulti,
		summary: "Take a snapshot and compact the log of this replica", do: (*clientConn).snapshot},
	{name: "cluster", arity: -2, flags: flagRead,
		summary: "Not supported: every replica accepts every command", do: (*clientConn).noCluster},
}

func (c *clientConn) noCluster(_ [][]byte) {
	c.out.Error("ERR This instance has cluster support disabled")
}

// administer is like respond, for a call that needs an admin token. It checks the token each time, because a connection
// may outlive it.
func administer[T any](c *clientConn, limit time.Duration, call func(context.Context, node.Caller) (T, error)) {
	if err := c.server.service.CheckAdmin([]byte(c.token)); err != nil {
		c.out.Error("NOPERM " + err.Error())
		return
	}
	respond(c, limit, call)
}

// respond replies with the outcome of a call of the service.
func respond[T any](c *clientConn, limit time.Duration, call func(context.Context, node.Caller) (T, error)) {
	ctx, cancel := context.WithTimeout(c.server.context, limit)
	defer cancel()
	answer, err := call(ctx, node.Caller{Address: c.conn.RemoteAddr().String()})
	if err != nil {
		c.out.Error(errorReply(err))
		return
	}
	text, err := json.Marshal(answer)
	if err == nil {
		in := json.NewDecoder(bytes.NewReader(text))
		in.UseNumber()
		err = replyJSON(&c.out, in)
	}
	if err != nil {
		c.out.Error("UNKNOWN the reply cannot be encoded: " + err.Error())
	}
}

// report returns a command that reports this replica's view.
func report[T any](view func(*store.Service, context.Context) (T, error)) func(*clientConn, [][]byte) {
	return func(c *clientConn, _ [][]byte) {
		respond(c, node.RequestTime, func(ctx context.Context, _ node.Caller) (T, error) { return view(c.server.service, ctx) })
	}
}

type memberChange func(*store.Service, context.Context, node.Caller, core.ReplicaID) (node.Members, error)

// changeMember returns a command that changes the member named by its argument.
func changeMember(change memberChange) func(*clientConn, [][]byte) {
	return func(c *clientConn, args [][]byte) {
		administer(c, node.RequestTime, func(ctx context.Context, by node.Caller) (node.Members, error) {
			id, err := node.ParseMemberID(string(args[2]))
			if err != nil {
				return node.Members{}, err
			}
			return change(c.server.service, ctx, by, id)
		})
	}
}

func (c *clientConn) addReplica(args [][]byte) {
	id, _ := node.ParseMemberID(string(args[2])) // the error for id 0 shows the whole form
	administer(c, node.RequestTime, func(ctx context.Context, by node.Caller) (node.Members, error) {
		return c.server.service.AddMember(ctx, by, node.Member{ID: id, Address: string(args[3]),
			Client: string(args[4])})
	})
}

func (c *clientConn) transferLeader(args [][]byte) {
	if len(args) > 3 {
		c.out.Error(wrongNumber("raft|transfer"))
		return
	}
	administer(c, node.RequestTime, func(ctx context.Context, by node.Caller) (_ node.Member, err error) {
		var to core.ReplicaID
		if len(args) == 3 {
			if to, err = node.ParseTarget(string(args[2])); err != nil {
				return node.Member{}, err
			}
		}
		return c.server.service.Transfer(ctx, by, to)
	})
}

func (c *clientConn) snapshot(_ [][]byte) {
	administer(c, node.SnapshotTime, func(ctx context.Context, _ node.Caller) (node.Saved, error) {
		return c.server.service.Snapshot(ctx)
	})
}

// replyJSON replies with the next value of a JSON text: an object becomes a map, with its fields in their order.
func replyJSON(out *resp.Reply, in *json.Decoder) error {
	token, err := in.Token()
	if err != nil {
		return err
	}
	switch t := token.(type) {
	case json.Delim:
		n := 0
		parts := resp.Reply{V3: out.V3}
		for ; in.More(); n++ {
			if err := replyJSON(&parts, in); err != nil {
				return err
			}
		}
		if t == '{' {
			out.Map(n / 2)
		} else {
			out.Array(n)
		}
		out.Bytes = append(out.Bytes, parts.Bytes...)
		_, err = in.Token() // the end
		return err
	case json.Number:
		if n, err := t.Int64(); err == nil {
			out.Int(n)
		} else {
			out.Text(t.String())
		}
	case string:
		out.Text(t)
	case nil:
		out.Null()
	default:
		out.Text(fmt.Sprint(t))
	}
	return nil
}

func briefStatus(s *store.Service, ctx context.Context) (*node.Status, error) {
	return s.Status(ctx, node.Brief)
}
