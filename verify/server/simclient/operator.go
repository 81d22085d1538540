package simclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// Operator implements serversim.Administrator with the requests that kvctl sends.
type Operator struct{ World *serversim.World }

// WithClient calls f with a Go client of one process.
func (o Operator) WithClient(p *serversim.Process, f func(*client.Client) error) error {
	config := o.World.ClientConfig(p.Cluster.Dial, serversim.ClientAddress(p.Slot))
	config.Tokens = o.World.AdminTokens
	c, err := client.New(client.Config(config))
	if err != nil {
		return err
	}
	defer c.Close()
	return f(c)
}

// Change implements serversim.Administrator.
func (o Operator) Change(ctx context.Context, p *serversim.Process, op core.Operation) error {
	c := New(o.World, p.Cluster, "the operator")
	c.transport.Tokens = o.World.AdminTokens
	defer c.Disconnect()

	// A replica continues a Redis command after its client has given up, so only changes that are never undone use those.
	// A Redis connection presents a client's token.
	final := op.Kind != confchange.Promote && op.Kind != confchange.Demote
	var outcome caller.Outcome
	var answer string
	if plan := o.World.Plan; final && !plan.Service && !plan.Secure && c.Random.IntN(3) == 0 {
		outcome, answer = caller.OfRedis(c.CallAt(ctx, p.Slot, redisChange(op)...))
	} else {
		method, path, body := httpChange(op)
		outcome, answer = caller.OfHTTP(c.Send(ctx, p.Slot, method, path, body))
	}

	switch outcome {
	case caller.Refused:
		return errors.New(answer)
	case caller.Unknown:
		return fmt.Errorf("%w: %s", server.ErrUnknown, answer)
	}
	return nil
}

// redisChange returns the command that adds or removes a member.
func redisChange(op core.Operation) []string {
	if op.Kind == confchange.Remove {
		return []string{"RAFT", "REMOVE", fmt.Sprint(op.ID)}
	}
	peers, clients := server.SplitAddress(op.Address)
	return []string{"RAFT", "ADD", fmt.Sprint(op.ID), peers, clients}
}

func httpChange(op core.Operation) (method, path, body string) {
	method, path, body = http.MethodDelete, fmt.Sprint("/v1/members/", op.ID), ""
	switch op.Kind {
	case confchange.Remove:
	case confchange.Promote:
		method, path = http.MethodPost, path+"?promote"
	case confchange.Demote:
		method, path = http.MethodPost, path+"?demote"
	default:
		peers, clients := server.SplitAddress(op.Address)
		method, path, body = http.MethodPost, "/v1/members", fmt.Sprintf(`{"id":%d,"address":%q,"client":%q}`, op.ID, peers, clients)
	}
	return method, path, body
}

// Transfer implements serversim.Administrator.
func (o Operator) Transfer(ctx context.Context, p *serversim.Process, to core.ReplicaID) error {
	return o.WithClient(p, func(c *client.Client) error {
		_, err := c.Call(ctx, http.MethodPost, fmt.Sprint("/v1/leader?to=", to), nil)
		return err
	})
}

// Backup implements serversim.Administrator.
func (o Operator) Backup(ctx context.Context, p *serversim.Process, w io.Writer) error {
	return o.WithClient(p, func(c *client.Client) error {
		_, err := c.Backup(ctx, w)
		return err
	})
}
