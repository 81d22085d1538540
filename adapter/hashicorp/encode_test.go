package hashicorp

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestEncodeMayReuseItsBuffer(t *testing.T) {
	var buffer []byte
	m := &Machine{FSM: &raft.MockFSM{}, Encode: func(response any) []byte {
		buffer = fmt.Append(buffer[:0], response)
		return buffer
	}}
	for _, want := range []string{"[1 2]", "[3 4]"} {
		replies := m.ApplyEntries([]core.Entry{{Kind: core.EntryCommand}, {Kind: core.EntryCommand}})
		if got := fmt.Sprintf("%s", replies); got != want {
			t.Errorf("the replies are %s, want %s", got, want)
		}
	}
}
