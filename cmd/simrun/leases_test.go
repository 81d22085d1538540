package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
)

// This is testdata/script/leases.txtar with only the smallest and the largest drift.
func TestLeasesOutput(t *testing.T) {
	testsize.Slow(t)
	x := campaign.DefaultLeases()
	x.Seeds, x.Drifts = 1, []uint64{0, 2_000_000}
	for json, want := range map[bool]string{
		false: `^\| clocks faster by \| stated bound of 10 % \|.*\n.*\n` +
			`\| 0 % \| holds \| [1-9][0-9]* \| 1 \| 0 \| 0 \| 0 \|\n` +
			`\| 200 % \| does not hold \| [1-9][0-9]* \| 1 \| [01] \| [01] \| 0 \|\n$`,
		true: `^\{"type":"drift","drift_ppm":0,"within":true,"runs":1,"lease_reads":[1-9][0-9]*,"broken":0,"stale":0,"read_index":0\}\n` +
			`\{"type":"drift","drift_ppm":2000000,"within":false,.*\n` +
			`\{"type":"summary","bound_ppm":100000,"drifts":2,"wanted":2,"wrong":0,"interrupted":false,"exit_code":0\}\n$`,
	} {
		var out strings.Builder
		p := program{stdout: &out, stderr: io.Discard, json: json}
		if err := p.breakLeases(x); err != nil || p.code != 0 || !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("json=%t: exit code %d, error %v, output:\n%s", json, p.code, err, &out)
		}
	}
}
