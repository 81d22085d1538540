package node

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

func TestTimeoutOfAReadIsNotOverload(t *testing.T) {
	for reason, want := range map[core.RefusalReason]string{core.RefusedTimeout: "timeout", core.RefusedReadsFull: "busy"} {
		if got := ErrorOf(&server.RefusedError{Reason: reason}).Code; got != want {
			t.Errorf("the refusal %q has the code %q, want %q", reason, got, want)
		}
	}
}
