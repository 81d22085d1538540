package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
)

func TestBarrier(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.ok("put ship Fram", anything)
	written, err := c.servers[0].Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	out := c.ok("barrier --all", `(replica [123] at \S+ has applied entry \d+\n){3}`)
	for i, line := range strings.Split(strings.TrimSpace(out), "\n") {
		var applied uint64
		_, err := fmt.Sscanf(line, fmt.Sprintf("replica %d at %s has applied entry %%d", i+1, c.members[i].Client), &applied)
		if err != nil || applied < uint64(written) {
			t.Errorf("%s: %v; want at least entry %d", line, err, written)
		}
	}

	testleader.Release(t, c.servers)
	if err := c.servers[0].Close(); err != nil {
		t.Fatal(err)
	}
	c.ok("barrier --json", `{"at":"\S+","replica":[23],"applied":\d+}\n`)
	c.want("", exitUnavailable, anything+"kvctl: "+c.members[0].Client+": "+anything, "barrier", "--all", "--timeout", "300ms")
	if err := c.servers[1].Close(); err != nil {
		t.Fatal(err)
	}
	c.want("", exitUnavailable, "kvctl: "+anything, "barrier", "--timeout", "300ms") // replica 3 answers, but has no quorum
}
