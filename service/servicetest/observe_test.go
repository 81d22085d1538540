package servicetest

import (
	"errors"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// A rejection is a mistake only if the command has changed the state first.
func TestRejectionThatChangesTheState(t *testing.T) {
	s := &service.Service[int]{Name: "careless"}
	service.Command(s, "add", func(sum *int, _ service.Entry, n int) (int, error) {
		*sum += n
		return 0, errors.New("no")
	})
	m := observeAlone[int](mustOpen(t, s)).judged(newTally(t, callsOf(t, s, &Options[int]{})))
	for i, argument := range []string{"0", "1"} {
		m.Apply(uint64(i+1), 0, (&machine.Call{Name: "add", Argument: []byte(argument)}).Encode(), nil)
		if (m.mistake != nil) != (argument == "1") {
			t.Errorf("after adding %s: %v", argument, m.mistake)
		}
	}
}
