package explore

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Bound is a kind of event whose number a scope limits. The limit is for a whole path, not for each replica.
type Bound uint8

const (
	Terms Bound = iota
	PreVotes
	Commands
	Reads
	ExtraRounds
	Heartbeats
	Timeouts
	Ticks
	Restarts
	Corruptions
	Snapshots
	Transfers
	Resignations
	Changes
	Overlaps
	boundsEnd
)

// BoundMax is the largest value of a bound.
const BoundMax = 15

// Bounds holds the value of each bound.
type Bounds [boundsEnd]int

var boundTexts = [boundsEnd]struct{ name, about string }{
	Terms:        {"terms", "new terms after the start"},
	PreVotes:     {"prevotes", "pre-vote rounds; with 0, a replica campaigns at once and ignores leader stickiness"},
	Commands:     {"commands", "proposed commands"},
	Reads:        {"reads", "linearizable reads, at any replica"},
	ExtraRounds:  {"extra-rounds", "ReadIndex rounds of a leader beyond one for each read; duplicated requests cause them"},
	Heartbeats:   {"heartbeats", "expired heartbeat and retransmission timers"},
	Timeouts:     {"timeouts", "expired timers of a silent peer, a transfer or a forwarded read"},
	Ticks:        {"ticks", "ticks of all clocks together; only then do timers keep real time, and leases count"},
	Restarts:     {"restarts", "power losses, each followed by a restart"},
	Corruptions:  {"corruptions", "restarts after the end of a durable log has become unreadable"},
	Snapshots:    {"snapshots", "snapshots taken"},
	Transfers:    {"transfers", "leadership transfers to a named replica"},
	Resignations: {"resignations", "resignations of a leader"},
	Changes:      {"changes", "membership changes that are accepted"},
	Overlaps:     {"overlaps", "ReadIndex rounds and requests that begin while another is in flight"},
}

// String returns the name of the bound, as in flags and in JSON.
func (b Bound) String() string { return boundTexts[b].name }

// About says what the bound counts.
func (b Bound) About() string { return boundTexts[b].about }

// Scope is a finite part of the core's behaviour: a state to begin in, and bounds on what happens after it. Within them
// the network is arbitrary.
type Scope struct {
	Name  string
	About string
	// Start is a script in the language of core/testdata. The search begins where it ends. The messages that it leaves
	// in flight or holds back may arrive, its cuts last, and the disks and state machines that it stalls are late.
	Start  string
	Bounds Bounds

	Candidates   []core.ReplicaID // whose election timeouts may expire; empty: every replica's
	LateDisks    []core.ReplicaID // whose writes become durable at any later time, in order; others do at once
	LateMachines []core.ReplicaID // whose state machines apply entries at any later time
	Changes      []string         // the membership changes to choose from, such as "add-voter=4 remove=1"
	KeepMachines bool             // a state machine may also survive a restart
	KeepStale    bool             // stale messages are not merged

	// Marks lists the coverage marks that a standing scope must reach.
	Marks []string
}

// Check returns an error if the bounds are invalid. Run checks the rest.
func (s *Scope) Check() error {
	for b, n := range s.Bounds {
		if n < 0 || n > BoundMax {
			return fmt.Errorf("%s is %d, but must be from 0 to %d", Bound(b), n, BoundMax)
		}
	}
	switch b := &s.Bounds; {
	case b[Ticks] > 0 && b[Heartbeats]+b[Timeouts] > 0:
		return fmt.Errorf("scope %s: with ticks, timers expire by themselves; set heartbeats and timeouts to 0, or ticks", s.Name)
	case b[Changes] > 0 && len(s.Changes) == 0:
		return fmt.Errorf("scope %s allows changes, but has none to choose from; name one, such as remove=1", s.Name)
	case !clusterCommand.MatchString(s.Start):
		return errors.New("the start is not a script: it has no cluster command")
	}
	return nil
}

var clusterCommand = regexp.MustCompile(`(?m)^(\s*(?:quietly |briefly )?cluster)\b( +\d+)?`)

// SetReplicas changes the number of voters with which the start founds its cluster.
func (s *Scope) SetReplicas(n int) {
	s.Start = clusterCommand.ReplaceAllString(s.Start, fmt.Sprintf("$1 %d", n))
}

// script returns the start, followed by the commands that set the cluster up for the search.
func (s *Scope) script() string {
	text := strings.TrimSpace(strings.ReplaceAll(s.Start, "\r\n", "\n")) + "\n\n# The search begins here.\nrelease\n"
	if s.Bounds[PreVotes]+s.Bounds[Ticks] == 0 {
		text += "no-prevote\n"
	}
	if len(s.LateDisks) > 0 {
		text += "stall disk " + idList(s.LateDisks) + "\n"
	}
	if len(s.LateMachines) > 0 {
		text += "stall machine " + idList(s.LateMachines) + "\n"
	}
	return text
}

func idList(ids []core.ReplicaID) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ",")
}
