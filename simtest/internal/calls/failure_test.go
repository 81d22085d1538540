package calls

import (
	"strings"
	"testing"
)

func TestQuote(t *testing.T) {
	for text, want := range map[string]string{
		"":                             `""`,
		`{"a":1}`:                      "`{\"a\":1}`",
		"a\x1b[2J\n":                   `"a\x1b[2J\n"`,
		"\x82\xc2\xa3Key":              `"\x82\xc2\xa3Key"`,
		"x" + strings.Repeat("é", 100): "`x" + strings.Repeat("é", 79) + "`… (201 bytes)",
	} {
		if got := Quote([]byte(text)); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
