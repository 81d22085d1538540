package hashicorp

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// On a follower, refused proposals may overlap forever.
func TestResponsesAreForgotten(t *testing.T) {
	var r responses
	older := r.expect()
	for index := range core.Index(1000) {
		newer := r.expect()
		r.add(index+1, nil)
		r.take(older, 0)
		older = newer
	}
	if len(r.kept) != 1 {
		t.Errorf("%d responses are kept for one proposal", len(r.kept))
	}
}
