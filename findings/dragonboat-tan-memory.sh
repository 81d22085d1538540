#!/bin/sh
# dragonboat's log plugin "tan" allocates about 2 GiB for each NodeHost at startup, before there is any entry, and keeps
# that memory. The default log, on pebble, takes a few MiB, although a plain file log might be expected to need less
# than a key-value store. This matters when running several hosts in one process, or when comparing garbage collection:
# with so much live memory, Go's collector hardly ever runs.
#
# Seen with github.com/lni/dragonboat/v4 v4.0.0-20250723143628-076c7f6497dc and go1.26.8 on linux/amd64; the output was:
#
#   default: 4 MiB live after the start
#   tan: 2050 MiB live after the start
#
# Exits with 0 if the behavior is unchanged. Needs go and the network. Writes only to a temporary directory.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
cat > main.go <<'GO'
package main

import (
	"fmt"
	"os"
	"runtime"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
)

func live() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc >> 20
}

func main() {
	for _, name := range []string{"config", "dragonboat", "logdb", "pebblekv", "raft", "raftpb", "registry", "rsm", "server", "settings", "tan", "transport"} {
		logger.GetLogger(name).SetLevel(logger.CRITICAL)
	}
	took := map[string]uint64{}
	for i, c := range []struct {
		name string
		log  config.LogDBFactory
	}{{"default", nil}, {"tan", tan.Factory}} {
		before := live()
		h, err := dragonboat.NewNodeHost(config.NodeHostConfig{NodeHostDir: c.name, RaftAddress: fmt.Sprintf("127.0.0.1:%d", 27411+i),
			RTTMillisecond: 10, Expert: config.ExpertConfig{LogDBFactory: c.log}})
		if err != nil {
			fmt.Println(err)
			os.Exit(2)
		}
		took[c.name] = live() - before
		fmt.Printf("%s: %d MiB live after the start\n", c.name, took[c.name])
		h.Close()
	}
	if took["tan"] < 1024 || took["default"] > 256 {
		fmt.Println("this has changed")
		os.Exit(1)
	}
}
GO
go mod init finding > /dev/null 2>&1
go get github.com/lni/dragonboat/v4@v4.0.0-20250723143628-076c7f6497dc > /dev/null 2>&1
go run .
