package kvload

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

// The workload implements serversim.Administrator with the requests that kvctl sends.

func (l *workload) withClient(p *serversim.Process, f func(*client.Client) error) error {
	c, err := l.newClient([]string{serversim.ClientAddress(p.Slot)}, p.Cluster.Dial)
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
	u := &user{workload: l, history: l.historyOf(p.Cluster), random: l.world.NewRandom()}
	defer u.disconnect()
	switch o, answer := claim(u.send(ctx, p.Slot, method, path, body)); o {
	case refused:
		return errors.New(answer)
	case unknown:
		return fmt.Errorf("%w: %s", server.ErrUnknown, answer)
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
