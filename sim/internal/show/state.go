package show

import (
	"fmt"
	"regexp"
	"strings"
)

var address = regexp.MustCompile(`0x[0-9a-f]{8,}`)

// State prints a state machine without the pointer values in it, which differ from run to run.
func State(m any) string { return address.ReplaceAllString(fmt.Sprintf("%+v", m), "(pointer)") }

// Difference returns an excerpt of each text around the first position at which they differ.
func Difference(a, b string) (string, string) {
	at := 0
	for at < min(len(a), len(b)) && a[at] == b[at] {
		at++
	}
	part := func(text string) string {
		from, to := max(0, at-40), min(len(text), at+60)
		for from > 0 && text[from-1] != ' ' {
			from--
		}
		part := strings.ToValidUTF8(text[from:to], "")
		if from > 0 {
			part = "… " + part
		}
		if to < len(text) {
			part += " …"
		}
		return part
	}
	return part(a), part(b)
}
