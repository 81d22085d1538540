#!/bin/sh
# In hashicorp/raft, GetConfiguration returns the current members, but always with index 0, and Stats reports 0 as
# latest_configuration_index. The method's comment promises the index of the last change. This affects code that passes
# that index as prevIndex to make a membership change conditional: it has to take the index from the result of the
# previous change instead, as below.
#
# Seen with github.com/hashicorp/raft v1.8.0 and go1.26.8 on linux/amd64; the output was:
#
#   AddNonvoter b: index 3
#   GetConfiguration: servers [a b], index 0
#   Stats: latest_configuration_index 0
#   AddNonvoter c, with prevIndex 3: index 4
#   GetConfiguration: servers [a b c], index 0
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
	"io"
	"os"

	"github.com/hashicorp/raft"
)

type machine struct{}

func (machine) Apply(*raft.Log) any                 { return nil }
func (machine) Snapshot() (raft.FSMSnapshot, error) { return nil, raft.ErrNothingNewToSnapshot }
func (machine) Restore(io.ReadCloser) error         { return nil }

func must(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(2)
	}
}

func configuration(r *raft.Raft) uint64 {
	f := r.GetConfiguration()
	must(f.Error())
	var ids []raft.ServerID
	for _, s := range f.Configuration().Servers {
		ids = append(ids, s.ID)
	}
	fmt.Printf("GetConfiguration: servers %v, index %d\n", ids, f.Index())
	return f.Index()
}

func main() {
	conf := raft.DefaultConfig()
	conf.LocalID, conf.LogLevel = "a", "OFF"
	log, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	address, transport := raft.NewInmemTransport("")
	must(raft.BootstrapCluster(conf, log, log, snapshots, transport, raft.Configuration{Servers: []raft.Server{{ID: "a", Address: address}}}))
	r, err := raft.NewRaft(conf, machine{}, log, log, snapshots, transport)
	must(err)
	<-r.LeaderCh()

	b := r.AddNonvoter("b", "b", 0, 0)
	must(b.Error())
	fmt.Printf("AddNonvoter b: index %d\n", b.Index())
	first := configuration(r)
	stats := r.Stats()["latest_configuration_index"]
	fmt.Printf("Stats: latest_configuration_index %s\n", stats)

	c := r.AddNonvoter("c", "c", b.Index(), 0)
	must(c.Error())
	fmt.Printf("AddNonvoter c, with prevIndex %d: index %d\n", b.Index(), c.Index())
	second := configuration(r)
	must(r.Shutdown().Error())
	if b.Index() != 3 || c.Index() != 4 || first != 0 || second != 0 || stats != "0" {
		fmt.Println("this has changed")
		os.Exit(1)
	}
}
GO
go mod init finding > /dev/null 2>&1
go get github.com/hashicorp/raft@v1.8.0 > /dev/null 2>&1
go run .
