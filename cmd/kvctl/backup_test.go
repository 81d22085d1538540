package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kvserver"
)

func TestCheckBackup(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	file := filepath.Join(t.TempDir(), "monday")
	c.ok("put ship Fram", anything)
	c.want("", 0, anything, "backup", file)
	if err := c.servers[0].Close(); err != nil {
		t.Fatal(err)
	}
	c.want("", 0, `.*monday is intact: cluster `+kvserver.ClusterText(1)+` up to entry \d+, \d+ bytes of state\n`, "check-backup", file)
	backup, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c.want(string(backup), 0, `{"file":"-","cluster":"\w+","index":\d+,"state_bytes":\d+}\n`, "check-backup", "-", "--json")
	c.want(string(backup[:len(backup)-1]), exitFailed, `kvctl: -: .*damaged, or not complete\n`, "check-backup", "-")
	c.want("text\n", exitFailed, `kvctl: -: .*not a backup file.*\n`, "check-backup", "-")
	c.want("", exitFailed, `kvctl: .*\n`, "check-backup", file+".absent")
}
