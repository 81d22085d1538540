package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/client"
)

// caughtUp is the outcome of a barrier at one address.
type caughtUp struct {
	At      string `json:"at"`
	Replica uint64 `json:"replica"`
	Applied uint64 `json:"applied"`
	err     error
}

func (p *program) barrier() *cobra.Command {
	all := false
	cmd := &cobra.Command{
		Use:   "barrier",
		Short: "Wait until a replica has applied every acknowledged write",
		Long: `barrier waits until one of the replicas in --at has applied every write that was
acknowledged before the command began, and prints its applied index. From then on, even
stale reads at that replica see those writes. A barrier needs a quorum, and writes nothing.`,
		Example: `  kvctl barrier --at 10.0.0.4:8000 --timeout 5m   # wait for a restarted replica
  kvctl barrier --all`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := p.withTimeout(cmd)
			defer cancel()
			outcomes := make([]caughtUp, len(p.config.Addresses))
			var waiting sync.WaitGroup
			for i, at := range p.config.Addresses {
				waiting.Go(func() {
					outcomes[i] = p.barrierAt(ctx, at)
					if outcomes[i].err == nil && !all {
						cancel()
					}
				})
			}
			waiting.Wait()
			var failed []error
			for _, o := range outcomes {
				if o.err != nil {
					failed = append(failed, fmt.Errorf("%s: %w", o.At, o.err))
					continue
				}
				err := p.print(o, fmt.Sprintf("replica %d at %s has applied entry %d", o.Replica, o.At, o.Applied))
				if err != nil || !all {
					return err
				}
			}
			return errors.Join(failed...)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "wait for every replica in --at")
	return cmd
}

func (p *program) barrierAt(ctx context.Context, at string) (o caughtUp) {
	o.At = at
	c, err := p.clientOf(at)
	if err != nil {
		return caughtUp{At: at, err: err}
	}
	defer c.Close()
	var status []byte
	_, o.err = c.Call(ctx, http.MethodGet, "/readyz?exclude=fitness", nil)
	if o.err == nil {
		status, o.err = c.Call(ctx, http.MethodGet, "/v1/status", nil)
	}
	if o.err == nil {
		o.err = json.Unmarshal(status, &o)
	}
	return o
}

// clientOf returns a new client for one address.
func (p *program) clientOf(at string) (*client.Client, error) {
	config := p.config
	config.Addresses = []string{at}
	return client.New(config)
}
