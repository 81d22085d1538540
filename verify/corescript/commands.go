package corescript

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/verify/model"
)

func (c *Cluster) runCommand(words []string) {
	c.mode = showAll
	switch words[0] {
	case "quietly":
		c.mode, words = showNothing, words[1:]
	case "briefly":
		c.mode, words = showState, words[1:]
	}
	if len(words) == 0 {
		fail("there is no command")
	}
	a := newArguments(words[0], words[1:])
	command, known := commands[a.command]
	if !known {
		fail("there is no command %q", a.command)
	}
	if a.command != "cluster" && c.replicas == nil {
		fail("the first command has to be cluster")
	}
	command(c, a)
	a.end()
}

var commands = map[string]func(c *Cluster, a *arguments){
	"cluster": func(c *Cluster, a *arguments) { c.found(a) },
	"watch": func(c *Cluster, a *arguments) {
		c.watch = nil
		if len(a.words) > 0 {
			c.watch = a.ids(c)
		}
	},
	"join": func(c *Cluster, a *arguments) {
		for _, id := range a.ids(c) {
			c.add(id, core.Configuration{})
		}
	},
	"jitter": func(c *Cluster, a *arguments) { c.replica(a.id()).Config.Jitter = uint32(a.count(0)) },
	"no-prevote": func(c *Cluster, a *arguments) {
		for _, h := range c.replicas {
			h.NoPreVote = true
			if h.Raft != nil {
				c.expire(h.ID(), "contact", 0)
			}
		}
	},
	"restart": func(c *Cluster, a *arguments) {
		keepMachine := a.flag("keep-machine")
		eachID(c, a, func(c *Cluster, id core.ReplicaID) { c.restart(id, keepMachine) })
	},
	"crash": func(c *Cluster, a *arguments) {
		keep := int(min(a.number("keep", 0), 1<<30))
		part, _ := a.option("torn")
		torn, ok := tornParts[part]
		if !ok {
			fail("torn=%s: the part that survives is state or log", part)
		}
		eachID(c, a, func(c *Cluster, id core.ReplicaID) { c.replica(id).Crash(keep, torn) })
	},
	"corrupt": func(c *Cluster, a *arguments) {
		unknown := a.flag("unknown")
		undo := a.flag("undo")
		h, from := c.replica(a.id()), core.Index(number(a.word("index")))
		if h.Raft != nil || !h.MayCorrupt(from) {
			fail("replica %d must be down, and have an entry at index %d after its snapshot", h.ID(), from)
		}
		if undo && !h.MayUndo(from) {
			fail("the latest truncation of replica %d was not at index %d", h.ID(), from)
		}
		h.Corrupt(model.Corruption{From: from, Unknown: unknown, Undo: undo})
		c.print("%d loses its entries from %d on", h.ID(), from)
	},

	"expire": func(c *Cluster, a *arguments) { c.expire(a.id(), a.word("timer"), core.ReplicaID(a.count(0))) },
	"tick": func(c *Cluster, a *arguments) {
		ids := c.running()
		if len(a.words) == 2 {
			ids = idList(a.word("replica"))
		}
		n := a.count(1)
		for _, id := range ids {
			c.tick(id, n)
		}
	},
	"run": func(c *Cluster, a *arguments) {
		for range a.count(1) {
			for _, id := range c.running() {
				c.tick(id, 1)
			}
			c.deliverAll()
		}
	},
	"elect": func(c *Cluster, a *arguments) { c.elect(a.id()) },

	"deadline": func(c *Cluster, a *arguments) {
		eachID(c, a, func(c *Cluster, id core.ReplicaID) { c.host.CheckDeadline(c.up(id)) })
	},

	"deliver": func(c *Cluster, a *arguments) {
		backwards, keep := a.flag("backwards"), a.flag("keep")
		taken, rest := a.filter().take(c.flight)
		if !keep {
			c.flight = rest
		}
		if backwards {
			slices.Reverse(taken)
		}
		for i := range taken {
			c.receive(&taken[i])
		}
	},
	"stabilize": func(c *Cluster, a *arguments) { c.deliverAll() },
	"drop":      func(c *Cluster, a *arguments) { _, c.flight = a.filter().take(c.flight) },
	"duplicate": func(c *Cluster, a *arguments) {
		taken, _ := a.filter().take(c.flight)
		c.flight = append(c.flight, taken...)
	},
	"hold": func(c *Cluster, a *arguments) {
		taken, rest := a.filter().take(c.flight)
		c.late, c.flight = append(c.late, taken...), rest
	},
	"release": func(c *Cluster, a *arguments) {
		taken, rest := a.filter().take(c.late)
		c.late, c.flight = rest, append(c.flight, taken...)
	},
	"flight": func(c *Cluster, a *arguments) {
		for i := range c.flight {
			c.print("%d->%d %s", c.flight[i].From, c.flight[i].To, &c.flight[i])
		}
		for i := range c.late {
			c.print("held back: %d->%d %s", c.late[i].From, c.late[i].To, &c.late[i])
		}
	},
	"cut": func(c *Cluster, a *arguments) { c.cut(a.filter()) },
	"partition": func(c *Cluster, a *arguments) {
		// Each argument is one side. Replicas that are not listed form another side.
		c.cuts = nil
		for len(a.words) > 0 {
			side := idList(a.word("side"))
			var others []core.ReplicaID
			for _, h := range c.replicas {
				if !slices.Contains(side, h.ID()) {
					others = append(others, h.ID())
				}
			}
			c.cut(filter{from: side, to: others, n: -1})
			c.cut(filter{from: others, to: side, n: -1})
		}
	},
	"heal": func(c *Cluster, a *arguments) { c.cuts = nil },

	"propose": func(c *Cluster, a *arguments) {
		id, size := a.id(), int(a.number("size", 0))
		in := core.Input{Kind: core.InputPropose}
		for len(a.words) > 0 {
			data := a.word("data")
			data += strings.Repeat(".", max(0, size-len(data)))
			in.Proposals = append(in.Proposals, core.Proposal{Tag: c.tag(data), Data: []byte(data)})
		}
		c.do(id, in, fmt.Sprintf("%d is proposed to", id))
	},
	"read": func(c *Cluster, a *arguments) {
		id := a.id()
		in := core.Input{Kind: core.InputRead, Tag: c.tag(a.label()), Lease: a.flag("lease"),
			LeaseDriftPPM: uint32(a.number("drift", 0))}
		floor := c.history.Committed()
		if a.flag("maybe-stale") {
			floor = 0
		}
		c.act(id, fmt.Sprintf("%d is to read", id), func(h *model.Node) { c.host.Read(h, in, floor) })
	},
	"overlap": func(c *Cluster, a *arguments) {
		id := a.id()
		c.do(id, core.Input{Kind: core.InputOverlapReads}, fmt.Sprintf("%d is to overlap reads", id))
	},
	"change": func(c *Cluster, a *arguments) {
		id := a.id()
		in := core.Input{Kind: core.InputChange, Tag: c.tag(a.label())}
		in.Change = a.change()
		c.do(id, in, fmt.Sprintf("%d is to change members", id))
	},
	"transfer": func(c *Cluster, a *arguments) {
		id := a.id()
		c.do(id, core.Input{Kind: core.InputTransfer, Tag: c.tag(a.label()), Target: core.ReplicaID(a.count(0))},
			fmt.Sprintf("%d is asked to transfer leadership", id))
	},
	"campaign": func(c *Cluster, a *arguments) {
		id := a.id()
		c.do(id, core.Input{Kind: core.InputCampaign, Tag: c.tag(a.label())}, fmt.Sprintf("%d is asked to campaign", id))
	},
	"resign": func(c *Cluster, a *arguments) {
		id := a.id()
		c.do(id, core.Input{Kind: core.InputResign, Tag: c.tag(a.label())}, fmt.Sprintf("%d is to resign", id))
	},

	"stall": func(c *Cluster, a *arguments) { stall(c, a, true) },
	"free":  func(c *Cluster, a *arguments) { stall(c, a, false) },
	"persist": func(c *Cluster, a *arguments) {
		h := c.replica(a.id())
		for n := a.count(len(h.Writes)); n > 0 && len(h.Writes) > 0; n-- {
			c.act(h.ID(), fmt.Sprintf("%d has written to its disk", h.ID()), c.host.Persist)
		}
	},
	"apply": func(c *Cluster, a *arguments) {
		h := c.replica(a.id())
		for n := a.count(1); n > 0 && h.Applying(); n-- {
			c.act(h.ID(), fmt.Sprintf("%d has applied a page", h.ID()), c.host.Apply)
		}
	},
	"disk-full": func(c *Cluster, a *arguments) {
		in := core.Input{Kind: core.InputDiskFull, DiskFull: !a.flag("over")}
		eachID(c, a, func(c *Cluster, id core.ReplicaID) { c.do(id, in, fmt.Sprintf("%d has measured its disk", id)) })
	},
	"snapshot": func(c *Cluster, a *arguments) { eachID(c, a, (*Cluster).takeSnapshot) },

	"status":        func(c *Cluster, a *arguments) { eachID(c, a, (*Cluster).showStatus) },
	"log":           func(c *Cluster, a *arguments) { eachID(c, a, (*Cluster).showLog) },
	"configuration": func(c *Cluster, a *arguments) { eachID(c, a, (*Cluster).showConfiguration) },
	"progress":      func(c *Cluster, a *arguments) { eachID(c, a, (*Cluster).showProgress) },
	"machine":       func(c *Cluster, a *arguments) { eachID(c, a, (*Cluster).showMachine) },
	"disk":          func(c *Cluster, a *arguments) { eachID(c, a, (*Cluster).showDisk) },
	"check":         func(c *Cluster, a *arguments) { c.check() },
}

var tornParts = map[string]model.Torn{"": model.TornNothing, "state": model.TornState, "log": model.TornLog}

func eachID(c *Cluster, a *arguments, f func(*Cluster, core.ReplicaID)) {
	for _, id := range a.ids(c) {
		f(c, id)
	}
}

// stall has the disk or the state machine of a replica wait for the script, or
// not any longer.
func stall(c *Cluster, a *arguments, on bool) {
	what := a.word("disk or machine")
	for _, id := range a.ids(c) {
		h := c.replica(id)
		switch what {
		case "disk":
			h.DiskStalled = on
		case "machine":
			h.MachineStalled = on
		default:
			fail("%s what? disk or machine", a.command)
		}
		c.act(id, fmt.Sprintf("%d has its %s back", id, what), c.host.Settle)
	}
}
