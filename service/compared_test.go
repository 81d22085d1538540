package service_test

import (
	"strings"
	"testing"
)

func TestStatusSaysWhetherTheStateIsCompared(t *testing.T) {
	t.Parallel()
	type tally struct{ N int }
	plain := tallyBuild(1, nil, func(s *tally) { s.N++ })
	for name, test := range map[string]struct {
		build    runFunc
		interval string
		compared bool
	}{
		"the default digest": {plain, "50ms", true},
		"a digest of zero":   {tallyBuild(1, nil, func(s *ownTally) { s.N++ }), "50ms", false},
		"no comparison":      {plain, "0", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLone(t)
			l.start(test.build, "--compare-interval="+test.interval)
			eventually(t, "a result", func() bool { return strings.Contains(l.ask("GET /v1/status", ""), `"divergence"`) })

			for _, report := range []struct {
				route, text string
				want        bool
			}{
				{"GET /v1/status", `"verified"`, test.compared},
				{"GET /v1/status", `"not_compared":true`, !test.compared},
				{"GET /v1/cluster", "is not compared", !test.compared},
				{"GET /metrics", "\nseaworthy_not_compared 1", !test.compared},
			} {
				if got := l.ask(report.route, ""); strings.Contains(got, report.text) != report.want {
					t.Errorf("%s should contain %s: %t; got %s", report.route, report.text, report.want, got)
				}
			}
		})
	}
}
