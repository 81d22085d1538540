package textfile

import "testing"

func TestDecode(t *testing.T) {
	for text, want := range map[string]string{
		"":                                   "",
		"Gjøa":                               "Gjøa",
		"\ufeffGjøa":                         "Gjøa",
		"\xff\xfeG\x00\xf8\x00=\xd8\xa2\xde": "Gø🚢",
		"\xfe\xff\x00G\x00\xf8":              "Gø",
		"\xff\xfeG":                          "\xff\xfeG",
	} {
		if got := string(Decode([]byte(text))); got != want {
			t.Errorf("Decode(%q) = %q, want %q", text, got, want)
		}
	}
}
