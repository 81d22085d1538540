package model

import (
	"reflect"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// cluster is three nodes whose Readys a test can tamper with, as a bug in the core would.
type cluster struct {
	Host
	nodes   []*Node
	history History
	flight  []core.Message
	tamper  func(n *Node, out *core.Ready)
}

func (c *cluster) Claimed(claim *Claim)         { c.history.Record(claim, c.nodes) }
func (c *cluster) Sent(messages []core.Message) { c.flight = append(c.flight, messages...) }
func (c *cluster) Applied(*Node, bool)          {}
func (c *cluster) Answered(*Node, uint64)       {}

func (c *cluster) Stepped(n *Node, _ *core.Status, out *core.Ready) {
	if c.tamper != nil {
		c.tamper(n, out)
	}
}

func newCluster() *cluster {
	c := &cluster{nodes: make([]*Node, 3)}
	c.Observer = c
	for i := range c.nodes {
		c.nodes[i] = blank(core.ReplicaID(i + 1))
	}
	for _, n := range c.nodes {
		c.Start(n, false)
	}
	return c
}

func blank(id core.ReplicaID) *Node {
	n := NewNode(core.Config{ID: id, Cluster: 1, ElectionTicks: 10, HeartbeatTicks: 1, Limits: core.DefaultLimits()},
		core.Configuration{Voters: []core.ReplicaID{1, 2, 3}})
	n.NoPreVote = true
	return n
}

// wipe restarts a replica with an empty disk, which Raft cannot survive.
func (c *cluster) wipe(id core.ReplicaID) {
	c.nodes[id-1] = blank(id)
	c.Start(c.nodes[id-1], false)
}

// deliver delivers the messages among these replicas until there are none, and drops all others.
func (c *cluster) deliver(among ...core.ReplicaID) {
	for ; len(c.flight) > 0; c.flight = c.flight[1:] {
		if m := c.flight[0]; slices.Contains(among, m.From) && slices.Contains(among, m.To) {
			c.Do(c.nodes[m.To-1], core.Input{Kind: core.InputMessage, Message: &m})
		}
	}
}

func (c *cluster) campaign(id core.ReplicaID, among ...core.ReplicaID) {
	c.Expire(c.nodes[id-1], core.TimerElection, 0)
	c.deliver(append(among, id)...)
}

// tamperWith changes every message of one kind.
func (c *cluster) tamperWith(kind core.MessageKind, change func(*core.Message)) {
	c.tamper = func(_ *Node, out *core.Ready) {
		for _, messages := range [][]core.Message{out.Messages, out.Held} {
			for i := range messages {
				if messages[i].Kind == kind {
					change(&messages[i])
				}
			}
		}
	}
}

func (c *cluster) propose(id core.ReplicaID, data string) {
	c.Do(c.nodes[id-1], core.Input{Kind: core.InputPropose, Proposals: []core.Proposal{{Tag: 1, Data: []byte(data)}}})
}

func TestPropertiesFire(t *testing.T) {
	heartbeat := func(c *cluster, to core.ReplicaID) {
		c.Expire(c.nodes[0], core.TimerHeartbeat, 0)
		c.deliver(1, to)
	}
	other := Position{core.EntryID{Term: 9, Index: 1}, 9}
	// Each begins after replica 1 has been elected, and has committed its no-op, with replica 2.
	for want, f := range map[*Property]func(c *cluster){
		nil:                func(c *cluster) { c.propose(1, "a"); c.deliver(1, 2, 3); c.campaign(2, 1, 3) },
		electionSafety:     func(c *cluster) { c.wipe(2); c.campaign(3, 2) },
		leaderCompleteness: func(c *cluster) { c.wipe(2); c.campaign(3); c.campaign(3, 2) },
		stateMachineSafety: func(c *cluster) { c.history.committed[0].Position = other; heartbeat(c, 2) },
		logMatching:        func(c *cluster) { c.nodes[1].log.Entries[0].Digest++; c.propose(1, "a") },
		leaderAppendOnly: func(c *cluster) {
			c.tamper = func(_ *Node, out *core.Ready) { out.WriteSet, out.Truncate = true, 1 }
			heartbeat(c, 2)
		},
		durableBeforeSent: func(c *cluster) {
			c.tamper = func(_ *Node, out *core.Ready) { out.Messages, out.Held = append(out.Messages, out.Held...), nil }
			c.propose(1, "a")
			c.deliver(1, 2)
		},
		durableBeforeElected: func(c *cluster) {
			c.campaign(2)
			c.Do(c.nodes[1], core.Input{Kind: core.InputMessage, Message: &core.Message{Kind: core.KindRequestVoteResponse,
				Cluster: 1, From: 3, To: 2, Boot: 1, Term: 2, RequestVoteResponse: core.RequestVoteResponse{For: 2, Granted: true}}})
		},
		durableBeforeCommitted: func(c *cluster) {
			c.propose(1, "a")
			c.Do(c.nodes[0], core.Input{Kind: core.InputMessage, Message: &core.Message{Kind: core.KindAppendEntriesResponse,
				Cluster: 1, From: 3, To: 1, Boot: 1, Term: 1, AppendEntriesResponse: core.AppendEntriesResponse{Match: 2}}})
		},
		readsCurrent: func(c *cluster) { c.Read(c.nodes[0], core.Input{Kind: core.InputRead, Tag: 1}, 2); c.deliver(1, 2) },
		noPanic:      func(c *cluster) { _ = c.nodes[0].Raft.Step(nil, &core.Ready{}) },
		termRule: func(c *cluster) {
			c.tamperWith(core.KindRequestVoteResponse, func(m *core.Message) { m.Term-- })
			c.campaign(2, 3)
		},
		voteRule: func(c *cluster) {
			c.tamperWith(core.KindRequestVoteResponse, func(m *core.Message) { m.RequestVoteResponse.Granted = true })
			c.campaign(3, 2)
		},
		appendRule: func(c *cluster) {
			c.tamperWith(core.KindAppendEntriesResponse, func(m *core.Message) { m.AppendEntriesResponse.Match++ })
			heartbeat(c, 2)
		},
		staleRule: func(c *cluster) {
			c.campaign(2)
			c.tamperWith(core.KindAppendEntriesResponse, func(m *core.Message) { m.AppendEntriesResponse.Round++ })
			heartbeat(c, 2)
		},
		quorumRule: func(c *cluster) { c.nodes[0].Config.ElectionTicks = 0; heartbeat(c, 2) },
		membershipRule: func(c *cluster) {
			c.nodes[0].log.baseConfiguration.Voters = []core.ReplicaID{1, 2}
			heartbeat(c, 2)
		},
		transferRule: func(c *cluster) {
			c.tamperWith(core.KindTimeoutNow, func(m *core.Message) { m.To = 3 })
			c.Do(c.nodes[0], core.Input{Kind: core.InputTransfer, Tag: 1, Target: 2})
		},
		inputsAccepted: func(c *cluster) {
			c.tamperWith(core.KindAppendEntries, func(m *core.Message) { m.Cluster++ })
			heartbeat(c, 2)
		},
		restartable: func(c *cluster) {
			n := c.nodes[1]
			n.Crash(0, TornNothing)
			n.Disk.HardState.Commit = 5
			c.Start(n, false)
		},
		hostContract: func(c *cluster) {
			c.tamper = func(_ *Node, out *core.Ready) { out.Accepted = nil }
			c.propose(1, "a")
		},
	} {
		c := newCluster()
		c.campaign(1, 2)
		var got *Property
		v := Catch(func() { f(c) })
		if v != nil {
			got = v.Property
		}
		if got != want {
			t.Errorf("want a violation of %v, got %v", want, v)
		}
	}
}

func TestCatchPassesOtherPanicsOn(t *testing.T) {
	defer func() {
		if p := recover(); p != "mine" {
			t.Errorf("recovered %v", p)
		}
	}()
	t.Errorf("caught %v", Catch(func() { panic("mine") }))
}

func TestClonesAreIndependent(t *testing.T) {
	c, h := newCluster(), Hasher{Rename: sameID, Ticks: true, Restarts: true}
	c.campaign(1, 2, 3)
	c.nodes[0].DiskStalled = true
	c.propose(1, "a")
	original := c.nodes[0]
	before := h.Node(original)
	c.nodes[0] = original.Clone()
	if h.Node(c.nodes[0]) != before {
		t.Fatal("a clone has a different fingerprint")
	}
	c.deliver(1, 2, 3)
	c.Snapshot(c.nodes[0])
	c.campaign(2, 1, 3)
	for len(c.nodes[0].Writes) > 0 {
		c.Persist(c.nodes[0])
	}
	if h.Node(original) != before || h.Node(c.nodes[0]) == before {
		t.Error("the original has changed with its clone, or the clone has not changed")
	}
}

// A field that is added to a message must be added to its fingerprint.
func TestFingerprintCoversTheWholeMessage(t *testing.T) {
	h := Hasher{Rename: sameID}
	for kind := core.KindRequestVote; kind <= core.KindTimeoutNow; kind++ {
		m := core.Message{Kind: kind, From: 1, To: 2, InstallSnapshot: &core.InstallSnapshot{}}
		before := h.Message(&m)
		var vary func(v reflect.Value, name string)
		vary = func(v reflect.Value, name string) {
			old := reflect.ValueOf(v.Interface())
			switch {
			case name == "Configuration" || name == "Time": // they follow from the snapshot's digest
				return
			case v.Kind() == reflect.Struct:
				for field, value := range v.Fields() {
					vary(value, field.Name)
				}
				return
			case v.Kind() == reflect.Bool:
				v.SetBool(true)
			case v.CanUint():
				v.SetUint(v.Uint() + 1)
			default:
				return
			}
			if h.Message(&m) == before {
				t.Errorf("the fingerprint of %v ignores %s", kind, name)
			}
			v.Set(old)
		}
		for _, name := range []string{"Cluster", "From", "To", "Boot", "Term", kind.String()} {
			vary(reflect.Indirect(reflect.ValueOf(&m).Elem().FieldByName(name)), name)
		}
	}
}
