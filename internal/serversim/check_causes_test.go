package serversim

import (
	"errors"
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/server"
)

func TestCausesNeedTheirOwnFacts(t *testing.T) {
	for _, c := range []struct {
		name  string
		facts func(r *damage.Record, disk, process damage.Subject)
		cause cause.Cause
		want  bool
	}{
		{"an I/O error", func(_ *damage.Record, _, p damage.Subject) { p.Note(damage.IOError) }, Halted, true},
		{"an I/O error", func(_ *damage.Record, _, p damage.Subject) { p.Note(damage.IOError) }, DirectoryRefused, false},
		{"a full disk", func(_ *damage.Record, _, p damage.Subject) { p.Note(damage.NoSpace) }, Halted, false},
		{"another process's error", func(_ *damage.Record, d, _ damage.Subject) { d.NewProcess().Note(damage.IOError) },
			Halted, false},
		{"a removal", func(_ *damage.Record, _, p damage.Subject) { p.Note(damage.Removed) }, cause.IDRetired, true},
		{"a wipe", func(_ *damage.Record, d, _ damage.Subject) { d.Note(damage.Wiped) }, cause.IDRetired, false},
		{"a copy", func(_ *damage.Record, d, _ damage.Subject) { d.Note(damage.Copied) }, HostDeclines, true},
		{"garbled bytes", func(r *damage.Record, _, _ damage.Subject) { r.Network().Note(damage.Garbled) }, MalformedFrame, true},
		{"garbled bytes before a calm", func(r *damage.Record, _, _ damage.Subject) {
			r.Network().Note(damage.Garbled)
			r.Calm()
		}, MalformedFrame, false},
		{"replaced files", func(_ *damage.Record, d, _ damage.Subject) { d.Begin(damage.Replaced) }, DirectoryRefused, true},
		{"accepted files", func(_ *damage.Record, d, _ damage.Subject) { d.Begin(damage.Replaced)() },
			DirectoryRefused, false},
	} {
		var r damage.Record
		disk := r.NewDisk()
		p := &Process{Damage: disk.NewProcess()}
		if p.Permits(c.cause) {
			t.Errorf("an empty record permits %q", c.cause)
		}
		c.facts(&r, disk, p.Damage)
		if got := p.Permits(c.cause); got != c.want {
			t.Errorf("%s permits %q: %t", c.name, c.cause, got)
		}
	}
}

func TestCauseOf(t *testing.T) {
	refusal := fmt.Errorf("%w: why", server.ErrDirectory)
	for _, c := range []struct {
		err     error
		started bool
		want    cause.Cause
	}{
		{cause.ReplicaFailed.Mark(cause.IDRetired.Mark(refusal)), true, cause.IDRetired},
		{cause.ReplicaFailed.Mark(refusal), true, DirectoryRefused},
		{errors.New(refusal.Error()), true, Halted},
		{errors.New("other"), false, StartFailed},
	} {
		if got := CauseOf(c.err, c.started); got != c.want {
			t.Errorf("%v: got %q, want %q", c.err, got, c.want)
		}
	}
}
