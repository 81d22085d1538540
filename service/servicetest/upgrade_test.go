package servicetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service"
)

func counter[S any](version uint32, command string, field func(*S) *int) *service.Service[S] {
	s := &service.Service[S]{Name: "counter", Version: version}
	service.Command(s, command, func(state *S, _ service.Entry, _ struct{}) (int, error) {
		*field(state)++
		return *field(state), nil
	})
	return s
}

func expectSuccessor[S any](t *testing.T, command string, field func(*S) *int, want string) {
	t.Helper()
	old, next := counter(1, "add", func(s *struct{ Count int }) *int { return &s.Count }), counter(2, command, field)
	err := checkSuccessor(mustOpen(t, old), mustOpen(t, next), callsOf(t, next, nil).command)
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestRenamesAreFound(t *testing.T) {
	type tagged struct {
		Total int `json:"Count"`
	}
	expectSuccessor(t, "add", func(s *tagged) *int { return &s.Total }, "<nil>")
	expectSuccessor(t, "increment", func(s *tagged) *int { return &s.Total }, `lacks the command "add"`)
	expectSuccessor(t, "add", func(s *struct{ Total int }) *int { return &s.Total }, `unknown field "Count"`)
}

// A correct upgrade passes also if the old build is not the first, and so begins below its own version.
func TestSecondUpgrade(t *testing.T) {
	self := func(n *int) *int { return n }
	next := counter(3, "add", self)
	service.Command(next, "set", func(n *int, _ service.Entry, to int) (int, error) {
		*n = to
		return to, nil
	}).Since(3)
	Upgrade(t, counter(2, "add", self), next, Options[int]{Seeds: 5})
}
