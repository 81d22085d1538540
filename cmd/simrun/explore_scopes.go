package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
	"github.com/seaworthy-raft/seaworthy/verify/corescript"
	"github.com/seaworthy-raft/seaworthy/verify/explore"
)

// scriptKiBMax bounds the script of --from.
const scriptKiBMax = 16 << 10

// scopeFlags holds the flags of simrun explore that select and shape scopes.
type scopeFlags struct {
	large                               bool
	from                                string
	replicas                            int
	bounds                              explore.Bounds
	changes                             []string
	candidates, lateDisks, lateMachines []uint
	keepMachines                        bool
}

func (s *scopeFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&s.large, "large", false, "search the large versions of the standing scopes")
	f.StringVar(&s.from, "from", "", "begin where the script in this `file` ends; see core/testdata/README.md")
	f.IntVar(&s.replicas, "replicas", 0, "`number` of voters that found the cluster")
	for b := range s.bounds {
		f.IntVar(&s.bounds[b], explore.Bound(b).String(), 0, "at most `n` "+explore.Bound(b).About())
	}
	f.StringArrayVar(&s.changes, "change", nil, "a membership `change` to choose from, such as 'add-voter=4 remove=1'; may be repeated")
	f.UintSliceVar(&s.candidates, "candidates", nil, "`ids` of the only replicas whose election timeouts expire, such as 1,2")
	f.UintSliceVar(&s.lateDisks, "late-disks", nil, "`ids` of replicas whose writes become durable at any later time")
	f.UintSliceVar(&s.lateMachines, "late-machines", nil, "`ids` of replicas whose state machines apply entries at any later time")
	f.BoolVar(&s.keepMachines, "keep-machines", false, "a state machine may also survive a restart")
	for _, name := range []string{"candidates", "late-disks", "late-machines"} {
		f.Lookup(name).DefValue = "" // instead of "[]" in the help
	}
}

// changed reports whether any flag shapes the scopes.
func (s *scopeFlags) changed(cmd *cobra.Command) bool {
	names := []string{"from", "replicas", "change", "candidates", "late-disks", "late-machines", "keep-machines"}
	for b := range s.bounds {
		names = append(names, explore.Bound(b).String())
	}
	return slices.ContainsFunc(names, cmd.Flags().Changed)
}

// scopes returns the scopes that the arguments and the flags describe.
func (s *scopeFlags) scopes(cmd *cobra.Command, names []string) ([]explore.Scope, error) {
	standing := explore.Standing(s.large)
	var scopes []explore.Scope
	for i, name := range names {
		j := slices.IndexFunc(standing, func(s explore.Scope) bool { return s.Name == name })
		if j < 0 {
			return nil, fmt.Errorf("there is no scope %q; simrun explore --list shows them, and --from takes a script", name)
		}
		if !slices.Contains(names[:i], name) {
			scopes = append(scopes, standing[j])
		}
	}
	switch {
	case len(names) > 0:
	case !s.changed(cmd):
		return standing, nil
	case s.large:
		return nil, errors.New("--large with other bounds needs the names of the scopes to change")
	default:
		scopes = []explore.Scope{{Name: "custom", About: "defined by flags", Start: "cluster 3", Bounds: explore.Bounds{explore.Terms: 1}}}
	}
	for i := range scopes {
		if err := s.shape(cmd, &scopes[i]); err != nil {
			return nil, err
		}
	}
	return scopes, nil
}

// shape applies the flags that were given.
func (s *scopeFlags) shape(cmd *cobra.Command, scope *explore.Scope) error {
	given := cmd.Flags().Changed
	if given("from") {
		text, err := textfile.Read(s.from, scriptKiBMax)
		if err != nil {
			return fmt.Errorf("--from: %w", err)
		}
		scope.Start = string(text)
	}
	if given("replicas") {
		if s.replicas < 1 || s.replicas > explore.ReplicasMax {
			return fmt.Errorf("--replicas %d: must be from 1 to %d", s.replicas, explore.ReplicasMax)
		}
		scope.SetReplicas(s.replicas)
	}
	for b, n := range s.bounds {
		if given(explore.Bound(b).String()) {
			scope.Bounds[b] = n
		}
	}
	if given("change") {
		scope.Changes = s.changes
		joinAdded(scope)
		if !given("changes") {
			scope.Bounds[explore.Changes] = max(1, scope.Bounds[explore.Changes])
		}
	}
	set := func(name string, to *[]core.ReplicaID, ids []uint) {
		if given(name) {
			*to = nil
			for _, id := range ids {
				*to = append(*to, core.ReplicaID(id))
			}
		}
	}
	set("candidates", &scope.Candidates, s.candidates)
	set("late-disks", &scope.LateDisks, s.lateDisks)
	set("late-machines", &scope.LateMachines, s.lateMachines)
	if given("keep-machines") {
		scope.KeepMachines = s.keepMachines
	}
	return scope.Check()
}

// joinAdded starts the replicas that the scope's changes add and its start lacks. Without them, such a change would
// never complete, and the search would be exhausted without having checked it. The search itself reports a start or a
// change that is invalid.
func joinAdded(scope *explore.Scope) {
	var cluster corescript.Cluster
	for _, b := range corescript.Parse(strings.ReplaceAll(scope.Start, "\r\n", "\n")) {
		if _, err := cluster.Run(&b); err != nil {
			return
		}
	}
	present := map[core.ReplicaID]bool{0: true} // the core refuses to add replica 0
	for _, n := range cluster.Nodes() {
		present[n.ID()] = true
	}
	for _, text := range scope.Changes {
		change, _ := corescript.ParseChange(text)
		for _, op := range change.Operations {
			if (op.Kind == confchange.AddVoter || op.Kind == confchange.AddLearner) && !present[op.ID] {
				present[op.ID] = true
				scope.Start += fmt.Sprintf("\n\njoin %d", op.ID)
			}
		}
	}
}
