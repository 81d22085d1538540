package serviceload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim"
	"github.com/seaworthy-raft/seaworthy/server"
)

// The operator sends the requests of kvctl.
var (
	_ serversim.Administrator = (*workload)(nil)
	_ serversim.Guarded       = (*workload)(nil)
)

func (l *workload) withClient(p *serversim.Process, f func(*client.Client) error) error {
	c, err := client.New(client.Config(l.world.ClientConfig(p.Cluster.Dial, serversim.ClientAddress(p.Slot))))
	if err != nil {
		return err
	}
	defer c.Close()
	return f(c)
}

func (l *workload) Change(ctx context.Context, p *serversim.Process, op core.Operation) error {
	method, path, body := http.MethodDelete, fmt.Sprint("/v1/members/", op.ID), ""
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
	u := l.newUser(l.historyOf(p.Cluster))
	defer u.disconnect()
	switch a := u.send(ctx, p.Slot, method, path, body).claim(); a.outcome {
	case refused:
		return errors.New(a.text)
	case unknown:
		return fmt.Errorf("%w: %s", server.ErrUnknown, a.text)
	}
	return nil
}

func (l *workload) Transfer(ctx context.Context, p *serversim.Process, to core.ReplicaID) error {
	return l.withClient(p, func(c *client.Client) error {
		_, err := c.Call(ctx, http.MethodPost, fmt.Sprint("/v1/leader?to=", to), nil)
		return err
	})
}

func (l *workload) Backup(ctx context.Context, p *serversim.Process, w io.Writer) error {
	return l.withClient(p, func(c *client.Client) error {
		_, err := c.Backup(ctx, w)
		return err
	})
}

func (l *workload) Forbidden(c *serversim.Cluster) serversim.Write {
	u := l.newUser(l.historyOf(c))
	u.name = "a client without a valid token"
	argument := string(l.encode(u.newWrite().expect("unauthorized").order))
	return serversim.Write{Method: http.MethodPost, Path: "/v1/call/append", Body: argument, Redis: "CALL append '" + argument + "'"}
}
