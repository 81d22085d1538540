package servicetest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
)

// checkNilMaps returns an error if a default snapshot would restore an empty map in the state as nil. The simulation
// finds all else that a type's methods do not give back, but it takes nil for empty.
func (c *calls[S]) checkNilMaps(state *S) (err error) {
	if _, own := any(state).(service.Snapshotter); own || c.service.Open != nil {
		return nil
	}

	exact.FindNilMaps(state, func(owner reflect.Type, fields []string) {
		isIgnored := func(path string) bool { return slices.Contains(fields, path[strings.LastIndex(path, ".")+1:]) }
		if slices.Contains(c.options.AcceptTypes, owner) || slices.ContainsFunc(c.options.Ignore, isIgnored) {
			return
		}
		place := strings.Join(append([]string{owner.String()}, fields...), ".")
		err = fmt.Errorf("the methods of %v restore the empty map %s as nil, so a write to it would panic; let Unmarshal "+
			"make the map. If commands expect nil, add reflect.TypeFor[%[1]v]() to Options.AcceptTypes", owner, place)
	})
	return err
}
