package cli

import "testing"

func TestTextForATerminal(t *testing.T) {
	for _, c := range []struct{ text, printable, harmless string }{
		{`C:\Größe 1\"a".json`, `C:\Größe 1\"a".json`, `C:\Größe 1\"a".json`},
		{"a\x1b[8m\r", `"a\x1b[8m\r"`, "a\ufffd[8m\ufffd"},
		{"a\n\tb", `"a\n\tb"`, "a\n\tb"},
		{"a\x9b", `"a\x9b"`, "a\ufffd"},
		{"a\u009b", `"a\u009b"`, "a\ufffd"},
	} {
		if got := Printable(c.text); got != c.printable {
			t.Errorf("Printable(%q) = %q", c.text, got)
		}
		if got := Harmless(c.text); got != c.harmless {
			t.Errorf("Harmless(%q) = %q", c.text, got)
		}
	}
}
