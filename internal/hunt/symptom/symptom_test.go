package symptom

import "testing"

func TestCrashesAreToldApartByCause(t *testing.T) {
	causes := [][]string{
		{"a has crashed: panic: the log is corrupt\n    p.must at p.go:9", "b has crashed: panic: the log is corrupt\n    p.must at p.go:9\n    p.f"},
		{"a has crashed: panic: the index is missing\n    p.must at p.go:9"},
		{"a has crashed: panic: index out of range [5] with length 3\n    p.f at p.go:20",
			"a has crashed: panic: index out of range [-1] with length 10\n    p.f at p.go:20"},
		{"a has crashed: panic: index out of range [5] with length 3\n    p.f at p.go:21"},
		{"the main function of a returns: open boot2/a/000001.log: key \"x\" has the checksum 0x1f",
			"after the faults, the main function of db returns: open boot17/db/000009.log: key \"y\" has the checksum 0xa0\n\nmore"},
		{"after the faults, the main function of a returns: invalid database"},
		{"a has exited with code 1\nits last output was: 10:00:01 no manifest", "b has exited with code 1\nits last output was: 10:00:27 no manifest"},
		{"a has exited with code 1\nits last output was: 10:00:01 no lock"},
	}
	seen := map[string]bool{}
	for _, crashes := range causes {
		first := Of(crashes[0])
		if seen[first] {
			t.Errorf("%q has the symptom of another cause", crashes[0])
		}
		seen[first] = true
		if last := Of(crashes[len(crashes)-1]); last != first {
			t.Errorf("one cause has the symptoms %q and %q", first, last)
		}
	}
}
