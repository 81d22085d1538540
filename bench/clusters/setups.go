package main

import (
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/report"
)

// setup is a kind of cluster, and the loads that it gets one after another.
type setup struct {
	Apart   bool // each replica has a process of its own
	TLS     bool // the replicas use mutual TLS
	Network network
	Shape   shape
	Loads   []load
	Once    bool // only the first round measures it, because a join can take half a minute
}

// snapshotsMin is how many snapshots each replica takes during the warm-up, and again during a sustained load.
const snapshotsMin = 3

func setups() []setup {
	sustained := load{Clients: 256, Sustained: true}
	// Every library sustains the rates of the open loops on two cores, so their latencies can be compared.
	openLoop := func(rate int) load { return load{Clients: inFlightMax, Async: true, Rate: rate, Sustained: true} }

	// The numbers of commands between snapshots are roughly those that seaworthy has under the same load.
	all := []setup{
		{Shape: smallCommands.withSnapshotsEvery(2000), Loads: []load{{Clients: 1, Sustained: true}}},
		{Shape: smallCommands, Loads: []load{sustained}},
		{Shape: smallCommands.withSnapshotsEvery(30_000), Loads: []load{openLoop(20_000)}},
		{Shape: largeCommands, Loads: []load{sustained}},
		{Shape: largeCommands.withSnapshotsEvery(25_000), Loads: []load{openLoop(10_000)}},
		{Shape: hugeCommands, Loads: []load{sustained, openLoop(1500)}},
	}

	unsaved := setup{Shape: smallCommands.withoutSnapshots(), Loads: []load{{Clients: 1}}}
	for _, clients := range []int{16, 256, 1024, inFlightMax} {
		unsaved.Loads = append(unsaved.Loads, load{Clients: clients, Async: true})
	}
	unsaved.Loads = append(unsaved.Loads, load{Clients: 1, Read: true}, load{Clients: 256, Read: true},
		load{Clients: 256, Read: true, AtFollower: true})
	all = append(all, unsaved,
		setup{Shape: smallCommands, TLS: true, Loads: []load{{Clients: 1}, {Clients: 256}}},
		setup{Shape: smallCommands, Apart: true, Loads: []load{
			{Clients: 1, Async: true}, {Clients: 256, Async: true}, {Clients: 256, Async: true, Read: true}}})

	for _, n := range []network{{RoundTrip: 10 * time.Millisecond, Megabits: 200}, far} {
		hugeRate := 1500
		if n.Megabits > 0 {
			hugeRate = 500
		}
		all = append(all,
			setup{Network: n, Shape: smallCommands.withSnapshotsEvery(7500), Loads: []load{openLoop(5000), {Clients: 256, Read: true},
				{Clients: 256, Read: true, AtFollower: true}, {Operation: failover}}},
			setup{Network: n, Shape: hugeCommands.withSnapshotsEvery(3000), Loads: []load{openLoop(hugeRate)}},
			setup{Network: n, Shape: hugeCommands, Loads: []load{{Operation: joinFromLog}}, Once: true})
	}

	joinUnderWrites := openLoop(10 << 20 / hugeState.CommandBytes)
	joinUnderWrites.Operation = joinFromSnapshot
	joinUnderWrites.Sustained = false
	return append(all,
		setup{Network: far, Shape: hugeState, Loads: []load{{Operation: joinFromSnapshot}}},
		setup{Network: far, Shape: hugeState, Loads: []load{joinUnderWrites}, Once: true})
}

// far is the longest distance that is measured.
var far = network{RoundTrip: 50 * time.Millisecond}

func (s *setup) distant() bool { return s.Network != network{} }

// span is how many snapshots a measurement holds. A tail can be compared only if all libraries have several, or none.
type span string

const (
	spansSeveral span = "several"
	spansNone    span = "no"
	spansAny     span = "any" // its tail is not reported
)

func (s *setup) span(l load) span {
	switch {
	case l.Sustained:
		return spansSeveral
	case !s.Shape.takesSnapshots():
		return spansNone
	}
	return spansAny
}

func (s span) holdsFor(f figures) bool {
	switch s {
	case spansSeveral:
		return f.SnapshotsMin >= snapshotsMin
	case spansNone:
		return f.SnapshotsMax == 0
	}
	return true
}

// title names a load of a setup.
func (s *setup) title(l load) string {
	what := "writes"
	switch {
	case l.Operation == joinFromLog:
		what = fmt.Sprintf("join from %d MiB of log", s.Shape.backlogBytes()>>20)
	case l.Operation == joinFromSnapshot:
		what = fmt.Sprintf("join from a snapshot of %d MiB", s.Shape.CommandBytes*s.Shape.Keys>>20)
	case l.Operation != "":
		what = string(l.Operation)
	case l.AtFollower:
		what = "reads at a follower"
	case l.Read:
		what = "reads"
	case !s.Shape.isSmall():
		what = fmt.Sprintf("%d KiB writes", s.Shape.CommandBytes>>10)
	}

	where := "one process"
	switch {
	case s.Apart:
		where = "three processes"
	case s.TLS:
		where = "one process, TLS"
	case s.distant():
		where = s.Network.String()
	}

	who := ", " + report.Thousands(l.Clients) + " clients"
	switch {
	case l.Clients == 0:
		who = ""
	case l.Operation != "":
		who = fmt.Sprintf(", under %d MiB/s of writes", l.Rate*s.Shape.CommandBytes>>20)
	case l.Rate > 0:
		who = ", open loop at " + report.Thousands(l.Rate) + "/s"
	case l.Clients == 1:
		who = ", 1 client"
	case l.Async && !s.Apart:
		who += ", asynchronous"
	}
	if !s.Shape.takesSnapshots() && !l.Read {
		who += ", no snapshots"
	}
	return what + ", " + where + who
}
