package probe

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

type request struct {
	Parts, Empty []part
	Unset        bool
}

type part struct{ Set, Unset int }

func TestOnlyWhatIsUsedIsNoted(t *testing.T) {
	returned, other := errors.New("returned"), errors.New("other")
	DeclareError("ErrReturned", returned)
	DeclareError("ErrOther", other)
	UseError(new(error))
	UseError(new(fmt.Errorf("wrapped: %w", returned)))
	Use("Call")
	UseFields(&request{Parts: []part{{}, {Set: 1}}, Empty: []part{}})

	const dir = "internal/verify/serversim/probe."
	want := []string{"Call", "ErrReturned", dir + "part.Set", dir + "request.Parts"}
	if got := Uses(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
