package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/server"
)

// replica is the status that a replica reports.
type replica struct {
	Replica uint64 `json:"replica"`
	Role    string `json:"role"`
	Term    uint64 `json:"term"`
	Leader  uint64 `json:"leader"`
	Commit  uint64 `json:"commit"`
	Applied uint64 `json:"applied"`
	Error   string `json:"error"`
	Cluster string `json:"cluster"`
	History string `json:"history"`
	Build   string `json:"build"`
	Version uint32 `json:"cluster_version"`
	// Supported is the highest version of the replica's build.
	Supported uint32 `json:"supported_version"`

	Divergence     server.Divergence   `json:"divergence"`
	AdminToken     bool                `json:"admin_token"`
	Unfit          string              `json:"unfit"`
	RefusingWrites time.Duration       `json:"refusing_writes_ns"`
	Peers          []server.LinkStatus `json:"peers"`
}

func (p *program) status() *cobra.Command {
	watch := false
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the role and progress of each replica",
		Long: `status shows the role, term, log position and version of each member. It fails if the
addresses in --at, or those of the members, lead to more than one cluster, or if the
states of some replicas differ.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for {
				err := p.showStatus(cmd)
				if !watch {
					return err
				}
				if err != nil {
					fmt.Fprintln(cmd.ErrOrStderr(), err) // it may be temporary
				}
				select {
				case <-cmd.Context().Done():
					return nil
				case <-time.After(time.Second):
				}
			}
		},
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "repeat every second, until Ctrl-C")
	return cmd
}

func (p *program) showStatus(cmd *cobra.Command) error {
	ctx, cancel := p.withTimeout(cmd)
	defer cancel()
	answer, err := p.client.Call(ctx, http.MethodGet, "/v1/cluster", nil)
	if err != nil {
		return err
	}
	var all struct{ Replicas []replica }
	if err := json.Unmarshal(answer, &all); err != nil {
		return err
	}
	if p.json {
		_, err = p.out.Write(answer)
	} else {
		err = p.printStatus(all.Replicas)
		printNotes(cmd.ErrOrStderr(), all.Replicas)
	}
	return cmp.Or(err, p.checkOneCluster(ctx, all.Replicas), checkStates(all.Replicas))
}

func (p *program) printStatus(all []replica) error {
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "replica\trole\tterm\tcommitted\tapplied\tversion\tbuild")
	for _, r := range all {
		if r.Error != "" {
			fmt.Fprintf(w, "%d\tno answer\t-\t-\t-\t-\t-\n", r.Replica)
			continue
		}
		if r.diverged() {
			r.Role += " (diverged)"
		}
		fmt.Fprintf(w, "%d\t%s\t%d\t%d\t%d\t%d\t%s\n", r.Replica, r.Role, r.Term, r.Commit, r.Applied, max(r.Version, 1), cmp.Or(r.Build, "-"))
	}
	return w.Flush()
}

func (r replica) diverged() bool { return r.Divergence.Stopped || r.Divergence.Damaged }

// printNotes explains what the table does not make obvious.
func printNotes(w io.Writer, all []replica) {
	answering := slices.DeleteFunc(slices.Clone(all), func(r replica) bool { return r.Error != "" })
	if !slices.ContainsFunc(answering, func(r replica) bool { return r.Role == "leader" }) {
		fmt.Fprintf(w, "warning: %d of %d replicas answer, and none of them leads; writes need a majority of the voters\n",
			len(answering), len(all))
	}
	for _, r := range answering {
		if r.Unfit != "" && !r.Divergence.Stopped {
			fmt.Fprintf(w, "warning: replica %d cannot do its work: %q\n", r.Replica, r.Unfit)
		}
		if r.RefusingWrites > 0 {
			fmt.Fprintf(w, "warning: replica %d has been refusing writes for %v; its log says why\n", r.Replica,
				r.RefusingWrites.Round(time.Second))
		}
		if !r.AdminToken && slices.ContainsFunc(answering, func(o replica) bool { return o.AdminToken }) {
			fmt.Fprintf(w, "warning: replica %d has no --admin-token-file, so every client can administer the cluster\n", r.Replica)
		}
		for _, k := range r.Peers {
			if k.ElectionTicksWanted > 0 {
				fmt.Fprintf(w, "warning: the round trip from replica %d to %d is %v; set --election-ticks %d on all replicas\n",
					r.Replica, k.Peer, k.RoundTrip.Round(time.Millisecond), k.ElectionTicksWanted)
			}
		}
	}
	if slices.ContainsFunc(answering, func(r replica) bool { return r.Supported != answering[0].Supported }) {
		var builds []string
		for _, r := range answering {
			builds = append(builds, fmt.Sprintf("replica %d supports version %d", r.Replica, max(r.Supported, 1)))
		}
		fmt.Fprintf(w, "an upgrade is in progress: %s\n", strings.Join(builds, ", "))
	}
}

// checkStates returns an error that says what to do if the states of some replicas differ. A dispute counts only if no
// replica has a verdict, because some may not have seen all digests yet.
func checkStates(all []replica) error {
	var errs []error
	var disputing []string
	for _, r := range all {
		if r.diverged() {
			errs = append(errs, fmt.Errorf("the state of replica %d has diverged; run 'kvctl repair %[1]d'", r.Replica))
		} else if len(r.Divergence.Disputed) > 0 {
			disputing = append(disputing, fmt.Sprint(r.Replica))
		}
	}
	if errs == nil && disputing != nil {
		return fmt.Errorf("states differ and none has a majority, as seen by replica %s; see 'kvctl repair --help'",
			strings.Join(disputing, ", "))
	}
	return errors.Join(errs...)
}

// probeTime is how long status waits for one address.
const probeTime = 1500 * time.Millisecond

// checkOneCluster returns an error if the members, and the replicas at the addresses in --at, are not of one cluster.
func (p *program) checkOneCluster(ctx context.Context, seen []replica) error {
	var mu sync.Mutex
	var ready []string
	var probes sync.WaitGroup
	for _, at := range p.config.Addresses {
		probes.Go(func() {
			r, isReady := p.probe(ctx, at)
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, r)
			if isReady {
				ready = append(ready, at)
			}
		})
	}
	probes.Wait()
	for i := range seen {
		for j := range i {
			if inDifferentClusters(&seen[j], &seen[i]) {
				return twoClusters(&seen[j], &seen[i])
			}
		}
	}
	if len(ready) < 2 {
		return nil
	}
	// Clusters may share a name and have no history id. But in one cluster, the commit index after a barrier never
	// falls.
	var before replica
	for _, at := range append(ready, ready[0]) {
		if r, isReady := p.probe(ctx, at); isReady {
			if r.Commit < before.Commit || (before.History != "" && r.History == "") {
				return twoClusters(&before, &r)
			}
			before = r
		}
	}
	return nil
}

// inDifferentClusters reports whether two statuses prove that the replicas belong to different clusters.
func inDifferentClusters(a, b *replica) bool {
	differs := func(x, y string) bool { return x != "" && y != "" && x != y }
	idA, _, _ := strings.Cut(a.History, "-")
	idB, _, _ := strings.Cut(b.History, "-")
	rivals := a.Term == b.Term && a.Leader != 0 && b.Leader != 0 && a.Leader != b.Leader
	return differs(a.Cluster, b.Cluster) || differs(idA, idB) || rivals
}

func twoClusters(a, b *replica) error {
	describe := func(r *replica) string {
		return fmt.Sprintf("replica %d (cluster %q, history %q, leader %d, committed %d)", r.Replica, r.Cluster, r.History, r.Leader, r.Commit)
	}
	return fmt.Errorf("two clusters answer: %s and %s; check the addresses, and stop the replicas that do not belong", describe(a), describe(b))
}

// probe returns the status of the replica at one address, zero if there is none, and whether a barrier has preceded it.
func (p *program) probe(ctx context.Context, at string) (r replica, ready bool) {
	c, err := p.clientOf(at)
	if err != nil {
		return r, false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	status := func() bool {
		text, err := c.Call(ctx, http.MethodGet, "/v1/status", nil)
		return err == nil && json.Unmarshal(text, &r) == nil
	}
	if !status() {
		return replica{}, false
	}
	_, err = c.Call(ctx, http.MethodGet, "/readyz?exclude=fitness", nil)
	ready = err == nil && status()
	return r, ready
}
