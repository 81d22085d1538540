package servicetest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
)

// warnOfNilMaps notes a warning if a default snapshot would restore an empty map in the state as nil. The simulation takes nil
// for empty, and fails only if a command then panics, because commands may make the map when they need it.
func (c *calls[S]) warnOfNilMaps(state *S) {
	if _, own := any(state).(service.Snapshotter); own || c.service.Open != nil {
		return
	}

	exact.FindNilMaps(state, func(owner reflect.Type, fields []string) {
		isIgnored := func(path string) bool { return slices.Contains(fields, path[strings.LastIndex(path, ".")+1:]) }
		if slices.Contains(c.options.AcceptTypes, owner) || slices.ContainsFunc(c.options.Ignore, isIgnored) {
			return
		}
		place := strings.Join(append([]string{owner.String()}, fields...), ".")
		warning := fmt.Sprintf("the methods of %v restore the empty map %s as nil, so a write to it may panic; let Unmarshal "+
			"make the map. If commands expect nil, add reflect.TypeFor[%[1]v]() to Options.AcceptTypes", owner, place)
		c.evidence.warnings.Store(warning, true)
	})
}
