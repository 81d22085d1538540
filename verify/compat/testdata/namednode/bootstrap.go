//go:build released

package main

import (
	"flag"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server/named"
)

func init() {
	bootstrap := flag.Bool("bootstrap", false, "set Config.Bootstrap of v0.10.0 instead of Founders")
	adjust = func(c *named.Config[*kv.Machine]) {
		if *bootstrap {
			c.Founders = nil
			c.Bootstrap = true
		}
	}
}
