package serversim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

func TestEveryRowHasAFunction(t *testing.T) {
	for _, row := range plan.Table {
		if (row.Weight > 0 || row.ShortOnly) && actions[row.Kind] == nil {
			t.Errorf("%s has no function in actions.go", row.Kind)
		}
	}
}
