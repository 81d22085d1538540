package main

import (
	"flag"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server/named"
)

func init() {
	founders := flag.Bool("founders", false, "use Founders and ClusterName instead of Bootstrap")
	upgrade = func(c *named.Config[*kv.Machine]) {
		if *founders {
			c.Bootstrap = false
			c.Founders = []string{"n1", "n2", "n3"}
			c.ClusterName = "production"
		}
	}
}
