package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/core/ids"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

// call sends a request, and decodes the response into v. With --json it prints the response instead.
func (p *program) call(cmd *cobra.Command, method, path string, body, v any) error {
	var b []byte
	if body != nil {
		var err error
		if b, err = json.Marshal(body); err != nil {
			return err
		}
	}
	ctx, cancel := p.withTimeout(cmd)
	defer cancel()
	if method == http.MethodPost || method == http.MethodPut { // it is sent only once, so first find a replica that responds
		if _, err := p.client.Call(ctx, http.MethodGet, "/livez", nil); err != nil {
			return err
		}
	}
	answer, err := p.client.Call(ctx, method, path, b)
	if err != nil {
		return err
	}
	if p.json {
		_, err := p.out.Write(answer)
		return err
	}
	return json.Unmarshal(answer, v)
}

func (p *program) members() *cobra.Command {
	members := &cobra.Command{
		Use:   "members",
		Short: "List or change the members of the cluster",
		Example: `  kvctl members
  kvctl members add 4 10.0.0.4:7000 10.0.0.4:8000
  kvctl members update 4 10.0.1.4:7000 10.0.1.4:8000
  kvctl members remove 2`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return p.listMembers(cmd, http.MethodGet, "/v1/members", nil)
		},
	}
	learner := false
	add := &cobra.Command{
		Use:   "add ID PEERS CLIENTS",
		Short: "Add a replica, given its peer address and client address",
		Long: `add adds a replica to the cluster. It starts as a learner, and becomes a voter once it
has caught up. Start the replica before or after this command, with the new id and an
empty data directory.`,
		Args: cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			m, err := parseMember(args)
			if err != nil {
				return err
			}
			m.Kind = "voter"
			if learner {
				m.Kind = "learner"
			}
			return p.listMembers(cmd, http.MethodPost, "/v1/members", m)
		},
	}
	add.Flags().BoolVar(&learner, "learner", false, "keep it a learner, which replicates the log but does not vote")
	members.AddCommand(add, &cobra.Command{
		Use:   "update ID PEERS CLIENTS",
		Short: "Change the peer address and client address of a member",
		Long: `update changes the addresses at which peers and clients find a member. A replica that
restarts with new addresses in its own --member flag makes this change itself; use
the command if the replica's flags stay the same, for example behind a new proxy.`,
		Args: cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			m, err := parseMember(args)
			if err != nil {
				return err
			}
			return p.listMembers(cmd, http.MethodPut, fmt.Sprint("/v1/members/", m.ID), m)
		},
	})
	for _, c := range []struct{ verb, method, query, short string }{
		{"remove", http.MethodDelete, "", "Remove a replica permanently; its id cannot be reused"},
		{"promote", http.MethodPost, "?promote", "Make a learner a voter once it has caught up"},
		{"demote", http.MethodPost, "?demote", "Make a voter a learner"},
	} {
		members.AddCommand(&cobra.Command{
			Use:   c.verb + " ID",
			Short: c.short,
			Args:  cobra.ExactArgs(1),
			RunE: func(cmd *cobra.Command, args []string) error {
				return p.listMembers(cmd, c.method, "/v1/members/"+url.PathEscape(args[0])+c.query, nil)
			},
		})
	}
	return members
}

// parseMember parses the arguments ID PEERS CLIENTS.
func parseMember(args []string) (kvapi.Member, error) {
	id, err := strconv.ParseUint(args[0], 10, 64)
	if err != nil {
		return kvapi.Member{}, cli.Usage(fmt.Errorf("%q is not a replica id: want a number", args[0]))
	}
	return kvapi.Member{ID: ids.ReplicaID(id), Address: args[1], Client: args[2]}, nil
}

// listMembers sends a request whose response lists the members, and prints them.
func (p *program) listMembers(cmd *cobra.Command, method, path string, body any) error {
	var all kvapi.Members
	if err := p.call(cmd, method, path, body, &all); err != nil || p.json {
		return err
	}
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "replica\tkind\tpeer address\tclient address")
	for _, m := range all.Members {
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\n", m.ID, m.Kind, cli.Printable(m.Address), cli.Printable(m.Client))
	}
	return w.Flush()
}

func (p *program) transfer() *cobra.Command {
	return &cobra.Command{
		Use:   "transfer [ID]",
		Short: "Transfer leadership to replica ID, or to the most up-to-date voter",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/v1/leader"
			if len(args) == 1 {
				path += "?to=" + url.QueryEscape(args[0])
			}
			var m kvapi.Member
			if err := p.call(cmd, http.MethodPost, path, nil, &m); err != nil || p.json {
				return err
			}
			_, err := fmt.Fprintf(p.out, "replica %d leads\n", m.ID)
			return err
		},
	}
}
