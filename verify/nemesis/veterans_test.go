package nemesis

import (
	"fmt"
	"strings"
	"testing"
)

// Write 0 precedes a backup, 1 is lost in the restore, 2 is refused, and 3 to 5 are of the new history.
func TestVeteransNoticeEachViolation(t *testing.T) {
	for want, spoil := range map[string]func(*veterans, map[string]string){
		"<nil>":               func(*veterans, map[string]string) {},
		"applied 2 times":     func(_ *veterans, values map[string]string) { values[veteranKey(3)] = "2" },
		"refused: true":       func(_ *veterans, values map[string]string) { values[veteranKey(2)] = "1" },
		"version 1, and is":   func(_ *veterans, values map[string]string) { delete(values, veteranKey(0)) },
		"version 101, and is": func(_ *veterans, values map[string]string) { delete(values, veteranKey(3)) },
		"was issued after":    func(v *veterans, _ map[string]string) { v.writes[3].version = 2 },
		"skipped version 102": func(v *veterans, _ map[string]string) { v.segments[1] = []uint64{101, 103} },
		"delivered version":   func(v *veterans, _ map[string]string) { v.segments[1] = []uint64{101, 101} },
		"another history":     func(v *veterans, _ map[string]string) { v.segments[0] = []uint64{1, 2, 101} },
	} {
		v := &veterans{writes: []veteranWrite{{version: 1}, {version: 2}, {refused: true}, {version: 101}, {version: 102}, {version: 103}},
			segments: [][]uint64{{1, 2}, {101, 102, 103}}, forks: []fork{{safe: 1, epoch: 100}}}
		values := map[string]string{veteranKey(0): "1", veteranKey(3): "1", veteranKey(4): "1", veteranKey(5): "1"}
		spoil(v, values)
		if got := fmt.Sprint(v.check(values)); !strings.Contains(got, want) {
			t.Errorf("%s, want %q", got, want)
		}
	}
}
