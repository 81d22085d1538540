package servertest

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// A linearizability.Timed model needs the log time of each request, but a client cannot tell which entry its request has
// become: inputs repeat, replies get lost, and the service's own protocol may turn an input into any commands, or into none.
// The simulation does know which commands were applied between a request's call and its return.
//
// To let each request have the time of any of those is always right, but seldom affordable. If the model stores deadlines, two
// candidate times for each of 30 leases are a billion states. So the check has two stages:
//
//  1. The narrow search takes each write to be an entry of its own, which a clue must fit, such as a command that has the
//     write's input. Few choices remain. An order that it finds proves the history linearizable, whether or not the clue is right.
//  2. If there is no such order, the clue may be at fault, and the wide search allows every candidate time. If the whole history
//     bears the clue out (pairing.conclusive), it allows that only to the writes that may have taken a further command.

// A timedModel is a model that needs log times.
type timedModel interface {
	linearizability.Model
	linearizability.Timed
}

// A timedHistory is a history together with the log of its cluster.
type timedHistory struct {
	model timedModel
	log   *commandLog
	// direct means that the clients have called the servers themselves, so that the commands are the inputs.
	direct bool
	// placesLate makes a search first try the last commands of a window for the answered writes, instead of the first ones.
	placesLate bool
	// sparing makes a search place no two writes of unknown outcome in a row.
	sparing bool

	answered []*timedRequest // in the order of their returns
	unknown  []*timedRequest // the writes of unknown outcome, latest first
	times    []uint64        // times[n] is the log time of the state after n commands
	timers   map[string]bool // see replay
}

// A timedRequest is a request that may have taken effect.
type timedRequest struct {
	*linearizability.Operation
	window
	id linearizability.OpID
	// floats means that it needs no entry, and may have any log time up to its return. The model cannot tell which commands of
	// another protocol advance the time, so a request that does not do so itself may find that of any earlier command.
	floats bool
}

func newTimedHistory(m timedModel, h *linearizability.History, log *commandLog, direct bool) *timedHistory {
	t := &timedHistory{model: m, log: log, direct: direct, times: []uint64{0}}
	for n, e := range log.commands {
		if !direct || m.Passes(e.Data) {
			t.times = append(t.times, e.Time)
		} else {
			t.times = append(t.times, t.times[n])
		}
	}

	for id := range linearizability.OpID(h.Len()) {
		r := &timedRequest{Operation: h.Op(id), window: log.windows[id], id: id}
		if r.Outcome == linearizability.OutcomeRefused {
			continue
		}
		r.floats = !direct && (r.read || !m.Passes(r.Input))
		if r.Outcome == linearizability.OutcomeKnown {
			t.answered = append(t.answered, r)
		} else {
			t.unknown = append(t.unknown, r)
		}
	}
	slices.SortFunc(t.answered, func(a, b *timedRequest) int { return cmp.Compare(a.Return.Event, b.Return.Event) })
	slices.Reverse(t.unknown)
	return t
}

// check returns the search that has the verdict. It calls replayLog only if it needs the replies. stop is as in
// linearizability.Checker.
func (t *timedHistory) check(replayLog func() replay, stop func() bool) *timeSearch {
	p := t.bestPairing(replayLog)
	doubtful := func(r *timedRequest) bool { return p.doubtful[r] }
	narrow := t.search(p.fits, doubtful, stop)
	if narrow.exhausted {
		// An answered write may have taken the command of an unanswered one. That shows only when its deadline passes, and the search
		// tries all orders in between before it returns there.
		late := *t
		late.placesLate = true
		narrow = late.search(p.fits, doubtful, stop)
	}
	if narrow.verdict == linearizability.Ok || narrow.err != nil || t.direct {
		return narrow
	}
	if narrow.exhausted {
		s := t.searchSparingly(p, stop)
		if s.verdict == linearizability.Ok || s.err != nil {
			return s
		}
	}
	if narrow.verdict == linearizability.Illegal && p.conclusive() {
		t.timers = replayLog().timers
		divided := t.mayBeDivided(p)
		if len(divided) == 0 {
			return narrow
		}
		return t.search(p.fits, func(r *timedRequest) bool { return p.doubtful[r] || divided[r] }, stop)
	}
	return t.search(p.fits, func(*timedRequest) bool { return true }, stop)
}

// searchSparingly gives no command to a write of unknown outcome, and places one only at a dead end. A clue such as the reply does not
// tell which of those writes a command is, and a wrong guess may show only much later. The wide search allows all orders that this
// one tries, but not the reverse, so only Ok is a verdict.
func (t *timedHistory) searchSparingly(p pairing, stop func() bool) *timeSearch {
	sparing := *t
	sparing.sparing = true
	fits := func(r *timedRequest, n int) bool { return r.Output != nil && p.fits(r, n) }
	return sparing.search(fits, func(r *timedRequest) bool { return r.Output == nil || p.doubtful[r] }, stop)
}

// mayBeDivided returns the writes that may have taken a further command, which the clue does not fit. That one may have the effect,
// as when a handler first stores the input and then commits it.
func (t *timedHistory) mayBeDivided(p pairing) map[*timedRequest]bool {
	requests := slices.Concat(t.answered, t.unknown)
	end := func(r *timedRequest) int {
		if r.Output == nil {
			return min(r.to+lateMax, len(p.owners))
		}
		return r.to
	}

	// A command without an owner may still be that of a write which has lost its reply, or which floats.
	explained := make([]bool, len(p.owners))
	for n, owner := range p.owners {
		explained[n] = owner != nil || t.timers[string(t.log.commands[n].Data)]
	}
	for _, r := range requests {
		ownsNone := !r.read && (r.Output == nil || r.floats)
		for n := r.from; n < end(r) && ownsNone; n++ {
			explained[n] = explained[n] || p.fits(r, n)
		}
	}

	divided := map[*timedRequest]bool{}
	for _, r := range requests {
		for n := r.from; n < end(r) && !r.floats; n++ {
			if !explained[n] && !p.fits(r, n) {
				divided[r] = true
			}
		}
	}
	return divided
}

// lateMax is how many commands may precede one that is applied after its client has given up.
const lateMax = 8

// A clue reports whether a write can be the command at position n.
type clue func(r *timedRequest, n int) bool

// bestPairing tries the clues from the strongest to the weakest.
func (t *timedHistory) bestPairing(replayLog func() replay) pairing {
	commands := t.log.commands
	if t.direct {
		return pairing{fits: func(r *timedRequest, n int) bool { return bytes.Equal(commands[n].Data, r.Input) }}
	}

	// A handler may put a header before the input.
	byInput := t.pair(func(r *timedRequest, n int) bool { return bytes.Contains(commands[n].Data, r.Input) })
	if byInput.unpaired == 0 {
		byInput.telling = true
		return byInput
	}

	replayed := replayLog()
	t.timers = replayed.timers
	byReply := t.pair(func(r *timedRequest, n int) bool {
		return r.Output == nil || (n < len(replayed.replies) && bytes.Equal(replayed.replies[n], r.Output))
	})
	byWindow := t.pair(func(*timedRequest, int) bool { return true })

	// If a write takes several commands, the one with its reply need not be the one with its effect. Some spare commands are
	// normal: retries, and an upgrade of the cluster version.
	byReply.telling = t.spareCommands(byReply.paired) <= byReply.paired/8

	// If some writes have no entry, a clue that fits most of the others still saves work.
	switch {
	case byReply.unpaired == 0:
		return byReply
	case 2*byInput.paired >= byWindow.paired:
		return byInput
	case 2*byReply.paired >= byWindow.paired:
		return byReply
	}
	return byWindow
}

// spareCommands counts the commands that neither a timer nor a write accounts for, if so many answered writes have one.
func (t *timedHistory) spareCommands(paired int) int {
	spare := -paired - len(t.unknown)
	for _, e := range t.log.commands {
		if !t.timers[string(e.Data)] {
			spare++
		}
	}
	for _, r := range t.answered {
		if r.floats && !r.read {
			spare--
		}
	}
	return spare
}

// A pairing says how well a clue explains the answered writes that do not float.
type pairing struct {
	fits             clue
	paired, unpaired int
	owners           []*timedRequest // by position; nil for a command that no answered write has taken
	// telling means that a command which fits a write has that write's effect.
	telling bool
	// doubtful has the writes that may have no entry: the unpaired ones, and those that compete for theirs with an unpaired one, or
	// with one of unknown outcome.
	doubtful map[*timedRequest]bool
}

// pair gives each write the first free command of its window that fits it.
func (t *timedHistory) pair(fits clue) pairing {
	p := pairing{fits: fits, doubtful: map[*timedRequest]bool{}}
	owners := make([]*timedRequest, len(t.log.commands))
	p.owners = owners
	for _, r := range t.answered {
		if r.floats {
			continue
		}

		var rivals []*timedRequest
		n := r.from
		for ; n < r.to && (owners[n] != nil || !fits(r, n)); n++ {
			if fits(r, n) {
				rivals = append(rivals, owners[n])
			}
		}
		if n == r.to {
			p.unpaired++
			for _, other := range append(rivals, r) {
				p.doubtful[other] = true
			}
			continue
		}

		owners[n] = r
		p.paired++
	}

	for _, r := range t.unknown {
		for n := r.from; n < min(r.to+lateMax, len(owners)); n++ {
			if owners[n] != nil && !r.floats && fits(r, n) {
				p.doubtful[owners[n]] = true
			}
		}
	}
	return p
}

// conclusive reports whether the protocol evidently turns each write into a command that the clue fits. One that answers some
// writes without a command leaves those unpaired, but a history of a few writes may not show that.
func (p *pairing) conclusive() bool {
	const pairedMin = 16
	return p.telling && p.unpaired == 0 && p.paired >= pairedMin
}
