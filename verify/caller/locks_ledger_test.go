package caller

import (
	"strings"
	"testing"
)

func TestLedger(t *testing.T) {
	first := Hold{Token: 5, From: 10, Until: 20}
	for name, c := range map[string]struct {
		second Hold
		want   string
	}{
		"adjacent":          {second: Hold{Token: 6, From: 20, Until: 30}},
		"without a token":   {second: Hold{From: 21, Until: 30}},
		"answered too late": {second: Hold{Token: 1, From: 15, Until: 3}},
		"overlapping":       {second: Hold{Token: 6, From: 19, Until: 30}, want: "two clients"},
		"nested":            {second: Hold{Token: 6, From: 12, Until: 12}, want: "two clients"},
		"same token":        {second: Hold{Token: 5, From: 21, Until: 30}, want: "fencing token"},
		"earlier, higher":   {second: Hold{Token: 6, From: 1, Until: 2}, want: "fencing token"},
	} {
		var l Ledger
		l.Add(first)
		l.Add(c.second)
		if err := l.Check(); (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
