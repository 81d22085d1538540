package cli

import "testing"

func TestSize(t *testing.T) {
	for text, want := range map[string]string{"0": "0", "1025": "1025", "64MiB": "64MiB", "1.5 gib": "1536MiB", "2kB": "2000",
		"": "", "-1": "", "ten": "", "9EiB": ""} {
		var s Size
		if err := s.Set(text); (err != nil) != (want == "") || (err == nil && s.String() != want) {
			t.Errorf("%q gives %s, %v; want %q", text, &s, err, want)
		}
	}
}
