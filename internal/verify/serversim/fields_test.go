package serversim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestOnlyFieldsThatAreSetAreNoted(t *testing.T) {
	var w World
	NoteFields(&w, &core.Change{Operations: []core.Operation{}})
	if got := w.fields.String(); got != "" {
		t.Errorf("an empty change sets%s", got)
	}

	NoteFields(&w, &core.Change{Operations: []core.Operation{{}, {ID: 1}}, If: core.EntryID{Index: 1}})
	const want = " +core.Change.If; +core.Change.Operations; +core/confchange.Operation.ID;"
	if got := w.fields.String(); got != want {
		t.Errorf("got%s, want%s", got, want)
	}
}
