package simtest

import (
	"strings"
	"testing"
)

// Package reboot tests what PowerLoss does with valid names.
func TestAcceptRisksIsChecked(t *testing.T) {
	for _, c := range []struct {
		names []string
		want  string
	}{
		{nil, ""},
		{[]string{"posix"}, ""},
		{[]string{"posix", "after-kill", "first-open", "kill", "kill"}, ""},
		{[]string{"posix", "POSIX"}, `has "POSIX", but the subtests of PowerLoss are ext4, kill, posix, after-kill, first-open`},
		{[]string{""}, `has ""`},
		{[]string{"posix", "after-kill", "first-open", "kill", "ext4"}, "nothing would be tested"},
	} {
		err := checkAcceptRisks(c.names)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%q: got %v, want %q", c.names, err, c.want)
		}
	}
}
