package exempt

import (
	"strings"
	"testing"
)

func TestEachExemptionHasItsOwnNameAndASentence(t *testing.T) {
	var counts Counts
	for e := range Count {
		if e.String() == "" || !strings.HasSuffix(e.Undetected(), ".") {
			t.Errorf("exemption %d has the name %q, and leaves %q undetected", e, e, e.Undetected())
		}
		counts.Note(e)
	}
	if got := len(counts.ByName()); got != int(Count) {
		t.Errorf("%d exemptions have %d names", Count, got)
	}
}
