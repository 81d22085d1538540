package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

func (p *program) repair() *cobra.Command {
	return &cobra.Command{
		Use:   "repair ID",
		Short: "Replace the state of a diverged replica with the leader's",
		Long: `repair makes a replica discard its state and take a new snapshot from the leader. It
returns once that state agrees with the majority's, however long that takes; Ctrl-C
abandons it. The replica stays a member. The other voters must form a quorum meanwhile.

If no state has a majority, the replicas refuse requests. Start any voter that is down.
Otherwise save each state with 'kvctl --at ADDRESS backup FILE', transfer leadership to
the replica that you trust, and repair the others one by one. Of two voters, remove
the other one instead.`,
		Example: `  kvctl status
  kvctl repair 2`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return cli.Usagef("%q is not a replica id: want a number", args[0])
			}
			ctx, cancel := p.withTimeout(cmd)
			defer cancel()
			at, err := p.addressOf(ctx, id)
			if err != nil {
				return err
			}
			config := failover.Config(p.config)
			config.Addresses = []string{at} // it may come from the cluster, and must be as safe for the token as --at
			c, err := failover.New(config)
			if err != nil {
				return err
			}
			defer c.Close()
			if isTerminal(cmd.ErrOrStderr()) {
				fmt.Fprintf(cmd.ErrOrStderr(), "replica %d is taking a snapshot from the leader\n", id)
			}
			answer, err := c.Await(cmd.Context(), at, http.MethodPost, fmt.Sprintf("/v1/members/%d/repair", id))
			if err != nil {
				return err
			}
			return p.print(json.RawMessage(answer), fmt.Sprintf("replica %d is repaired", id))
		},
	}
}

// addressOf returns the address in --at where a replica answers, or else its client address as a member.
func (p *program) addressOf(ctx context.Context, id uint64) (string, error) {
	text, err := p.client.Call(ctx, http.MethodGet, "/v1/members", nil)
	var all kvapi.Members
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		return "", err
	}
	for _, m := range all.Members {
		if uint64(m.ID) != id {
			continue
		}
		for _, at := range p.config.Addresses {
			if r, _ := p.probe(ctx, at); r.Replica == m.ID {
				return at, nil
			}
		}
		return m.Client, nil
	}
	return "", fmt.Errorf("replica %d is not a member; 'kvctl members' lists them", id)
}
