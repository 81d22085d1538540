package machine

import (
	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
)

// Schema describes what this build stores.
func (d *Definition) Schema() *schema.Schema {
	s := &schema.Schema{Format: schema.Format, Version: d.Version, OwnCodec: !d.JSON, Commands: map[string]schema.Command{}}
	if d.hasDefaultSnapshots() {
		s.State = new(exact.Shape(d.State))
	}

	describe := schema.DescribeArgument
	if !d.JSON {
		describe = schema.DescribeEncoded
	}
	for name, op := range d.Ops {
		if op.Read {
			continue
		}
		command := schema.Command{Since: op.Since, Argument: describe(op.Argument)}
		if d.JSON {
			command.Fields = op.Fields
		}
		s.Commands[name] = command
	}
	return s
}

// Warnings describes the parts of the state that default snapshots keep only with a risk.
func (d *Definition) Warnings() (warnings []string) {
	if !d.hasDefaultSnapshots() {
		return nil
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

func (d *Definition) hasDefaultSnapshots() bool { return d.Hooks(d.Zero()).Snapshot == nil }
