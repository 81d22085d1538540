package main

import (
	"fmt"
	"time"
)

// setup is a kind of cluster, and the loads that it gets one after another.
type setup struct {
	Apart   bool // each replica has a process of its own
	Network network
	Shape   shape
	Loads   []load
}

// openLoopRate is a rate of small writes per second that every library sustains on two cores.
const openLoopRate = 50_000

// distantRoundsMax keeps a run short. The figures across distance vary little.
const distantRoundsMax = 3

func setups() []setup {
	all := []setup{
		{Shape: smallCommands, Loads: []load{
			{Clients: 1}, {Clients: 256}, {Clients: 1024}, {Clients: 256, Async: true}, {Clients: 1024, Async: true},
			{Clients: 1024, Async: true, Rate: openLoopRate}, {Clients: 1, Read: true}, {Clients: 256, Read: true}}},
		{Shape: largeCommands, Loads: []load{{Clients: 256}}},
		{Shape: hugeCommands, Loads: []load{{Clients: 256}}},
		{Shape: smallCommands, Apart: true, Loads: []load{
			{Clients: 1, Async: true}, {Clients: 256, Async: true}, {Clients: 1024, Async: true},
			{Clients: 1, Async: true, Read: true}, {Clients: 256, Async: true, Read: true}}},
	}
	far := network{RoundTrip: 50 * time.Millisecond}
	for _, n := range []network{{RoundTrip: time.Millisecond}, {RoundTrip: 10 * time.Millisecond}, far, {10 * time.Millisecond, 200}} {
		hugeRate := 2000
		if n.Megabits > 0 {
			hugeRate = 500
		}
		all = append(all,
			setup{Network: n, Shape: smallCommands, Loads: []load{
				{Clients: inFlightMax, Async: true, Rate: 5000}, {Clients: 256, Read: true}, {Operation: failover}}},
			setup{Network: n, Shape: hugeCommands, Loads: []load{{Clients: inFlightMax, Async: true, Rate: hugeRate}}},
			setup{Network: n, Shape: hugeCommands, Loads: []load{{Operation: joinFromLog}, {Operation: joinFromSnapshot}}})
	}
	return append(all, setup{Network: far, Shape: hugeState, Loads: []load{{Operation: joinFromSnapshot},
		{Operation: joinFromSnapshot, Clients: inFlightMax, Async: true, Rate: 10 << 20 / hugeState.CommandBytes}}})
}

func (s *setup) distant() bool { return s.Network != network{} }

// title names a load of a setup.
func (s *setup) title(l load) string {
	what, where, who := "writes", "one process", ", "+thousands(l.Clients)+" clients"
	switch {
	case l.Operation == joinFromLog:
		what = fmt.Sprintf("join from %d MiB of log", backlogBytes>>20)
	case l.Operation == joinFromSnapshot:
		what = fmt.Sprintf("join from a snapshot of %d MiB", s.Shape.CommandBytes*s.Shape.Keys>>20)
	case l.Operation != "":
		what = string(l.Operation)
	case l.Read:
		what = "reads"
	case s.Shape != smallCommands:
		what = fmt.Sprintf("%d KiB writes", s.Shape.CommandBytes>>10)
	}
	switch {
	case l.Clients == 0:
		who = ""
	case l.Operation != "":
		who = fmt.Sprintf(", under %d MiB/s of writes", l.Rate*s.Shape.CommandBytes>>20)
	case l.Rate > 0:
		who = ", open loop at " + thousands(l.Rate) + "/s"
	case l.Clients == 1:
		who = ", 1 client"
	case l.Async && !s.Apart:
		who += ", asynchronous"
	}
	if s.Apart {
		where = "three processes"
	} else if s.distant() {
		where = s.Network.String()
	}
	return what + ", " + where + who
}
