package serversim

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"strconv"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cause"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/server"
)

// declaredCauses returns the values of the constants of type Cause in a file.
func declaredCauses(t *testing.T, name string) (all []cause.Cause) {
	file, err := parser.ParseFile(gotoken.NewFileSet(), name, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || spec.Type == nil || len(spec.Values) != 1 {
			continue
		}
		if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Kind == gotoken.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
			all = append(all, cause.Cause(text))
		}
	}
	return all
}

func TestEveryCauseHasARow(t *testing.T) {
	causes := append(declaredCauses(t, "../../cause/cause.go"), declaredCauses(t, "check_causes.go")...)
	for _, c := range causes {
		if len(permitted[c]) == 0 && c != cause.ReplicaFailed { // CauseOf never returns that
			t.Errorf("no fact permits %q; add a row to check_causes.go", c)
		}
	}
	if len(permitted) != len(causes)-1 {
		t.Errorf("%d causes have %d rows", len(causes), len(permitted))
	}
}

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
		{"load", func(_ *damage.Record, d, _ damage.Subject) { d.Note(damage.Saturated) }, DiskStalled, true},
		{"load elsewhere", func(r *damage.Record, _, _ damage.Subject) { r.NewDisk().Note(damage.Saturated) },
			DiskStalled, false},
		{"a removal", func(_ *damage.Record, _, p damage.Subject) { p.Note(damage.Removed) }, cause.IDRetired, true},
		{"a wipe", func(_ *damage.Record, d, _ damage.Subject) { d.Note(damage.Wiped) }, cause.IDRetired, false},
		{"a copy", func(_ *damage.Record, d, _ damage.Subject) { d.Note(damage.Copied) }, HostDeclines, true},
		{"a cut", func(r *damage.Record, _, _ damage.Subject) { r.Network().Note(damage.NetworkFault) }, Election, true},
		{"a cut before a calm", func(r *damage.Record, _, _ damage.Subject) {
			r.Network().Note(damage.NetworkFault)
			r.Calm()
		}, Election, false},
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

func TestCauseOfAnswer(t *testing.T) {
	for err, want := range map[error]cause.Cause{
		nil:               "",
		server.ErrUnknown: UnknownOutcome,
		&server.RefusedError{Reason: core.RefusedHalted}:      Closed,
		&server.RefusedError{Reason: core.RefusedNoLeader}:    NoLeader,
		&server.RefusedError{Reason: core.RefusedDiskStalled}: StalledLeader,
		&server.RefusedError{Reason: core.RefusedNotLeader}:   "",
	} {
		if got := causeOfAnswer(err); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}
