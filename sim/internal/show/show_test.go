package show

import "testing"

// A fault that lasts for microseconds is not shown with a duration of zero.
func TestShortFaultHasALength(t *testing.T) {
	for nanos, want := range map[uint64]string{0: "0.000 s", 999_999: "less than 0.001 s", 1e6: "0.001 s", 1_500e6: "1.500 s"} {
		if got := Seconds(nanos); got != want {
			t.Errorf("%d ns: %q, want %q", nanos, got, want)
		}
	}
}
