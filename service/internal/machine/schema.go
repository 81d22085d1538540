package machine

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Schema describes what this build stores.
func (d *Definition) Schema() *schema.Schema {
	s := &schema.Schema{Format: schema.Format, Version: d.Version, OwnCodec: !d.JSON, Commands: map[string]schema.Command{}}
	if d.hasDefaultSnapshots() {
		s.State = new(exact.Shape(d.State))
	}

	for name, op := range d.Ops {
		if op.Read {
			continue
		}
		s.Commands[name] = schema.Command{Since: op.Since, Argument: *schema.DescribeCommand(op.Argument, !d.JSON)}
	}
	return s
}

// Warnings describes the types that JSON or default snapshots keep only with a risk. Released services may have them, so
// they are no errors.
func (d *Definition) Warnings() (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(d.Ops)) {
		err := cmp.Or(values.CheckEmbedding(d.Ops[name].Argument, true), values.CheckEmbedding(d.Ops[name].Result, true))
		if err != nil && d.JSON {
			warnings = append(warnings, name+": "+err.Error())
		}
	}
	if !d.hasDefaultSnapshots() {
		return warnings
	}

	for _, part := range exact.Dependencies(d.State) {
		warnings = append(warnings, part+", so an update of that module can make snapshots and backups unreadable; keep "+
			"the data in plain fields, tag this one `json:\"-\"`, and fill it in Service.Rebuild")
	}
	if err := exact.Check(d.State); err != nil {
		warnings = append(warnings, "snapshots keep only what JSON keeps of a field, and digests ignore it: "+err.Error())
	}
	return warnings
}

func (d *Definition) hasDefaultSnapshots() bool {
	return d.Hooks(reflect.New(d.State).Interface()).Snapshot == nil
}
