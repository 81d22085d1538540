package hosttest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Process checks one start of one replica, from [Process.Start] until the next start of that replica. It implements
// replica.Recorder. Its methods neither retain nor modify their arguments.
//
// On a nil Process, every method returns at once, and calls none of the functions that it is given.
type Process struct {
	cluster *Cluster
	member  *member // nil before Start
	id      core.ReplicaID
	boot    core.Boot
	group   core.ClusterID

	electionTicks uint32

	// raft gets the same inputs as the host's core, so out is the Ready that the host has to handle.
	raft *core.Raft
	out  core.Ready
	step uint64 // counts the inputs

	disk     disk
	messages map[uint64]int // by hash, with the write that each must wait for
	encoded  []byte         // scratch space for those hashes
	machine  machine
	requests requests
	jitter   jitter
}

// Start begins the process. Call it once, before any other method, with the arguments that core.New is about to get.
// The state must hold all that earlier starts of this replica have reported or acknowledged.
func (p *Process) Start(config *core.Config, state *core.State) {
	if p == nil {
		return
	}
	c := p.cluster
	c.mu.Lock()
	defer c.unlock()
	if p.member != nil {
		panic("hosttest: Start was called twice; get a new Process from Cluster.Process for each start")
	}

	previous := p.join(config)
	found := imageOf(state)
	p.note(topicDisk, "starts with %v", found)

	own := *state
	own.Entries = cloneEntries(state.Entries)
	if state.Evicted != nil {
		evicted := *state.Evicted
		evicted.Configuration.Data = bytes.Clone(evicted.Configuration.Data)
		own.Evicted = &evicted
	}
	raft, err := core.New(*config, own)
	if err != nil {
		p.fail(canStartAgain, "core.New refuses to start: %v", err)
		return
	}

	if previous != nil {
		p.checkRestart(previous, found)
	}
	p.raft = raft
	p.messages = map[uint64]int{}
	p.disk.start(state, found)
	p.startMachine(state.Applied)
	p.requests = newRequests()
	p.jitter = jitter{last: config.Jitter, patience: config.ElectionTicks}
}

// join makes p the latest start of its replica. It returns the previous start if that has run, and otherwise nil.
func (p *Process) join(config *core.Config) (previous *Process) {
	c := p.cluster
	p.id = config.ID
	p.boot = config.Boot
	p.group = config.Cluster
	p.electionTicks = config.ElectionTicks

	if c.replicas[p.id] == nil {
		c.replicas[p.id] = &member{starts: map[core.Boot]*Process{}}
	}
	p.member = c.replicas[p.id]
	previous = p.member.latest
	p.member.latest = p
	p.member.starts[p.boot] = p

	if previous == nil || previous.raft == nil {
		return nil
	}
	if p.boot <= previous.boot {
		p.fail(bootIncreases, "the previous start had boot number %d", previous.boot)
	}
	return previous
}

// Input announces an input. Call it before every Step, on the goroutine that steps the core.
func (p *Process) Input(in *core.Input) {
	if p == nil {
		return
	}
	defer p.cluster.unlock()
	if !p.lock() {
		return
	}

	p.step++
	p.checkDurabilityReports(in)
	p.checkAppliedReport(in.Applied)
	p.awaitReport(in)
	p.checkJitter(in)
	if in.Kind == core.InputMessage && in.Message != nil {
		p.checkArrival(in.Message)
	}
	p.noteRequests(in)

	own := cloneInput(in)
	err := p.raft.Step(&own, &p.out)
	// HaltFetch is the right response to a damaged disk, and not a mistake of the host.
	if errors.Is(err, core.ErrHalted) && p.raft.Halted() != core.HaltFetch {
		p.fail(noHalt, "the core halts, because %v", p.raft.Halted())
	}

	p.cluster.compare(p)
	p.noteWrite()
	p.noteMessages()
	p.noteWork()
	p.noteOutcomes()
	if in.Kind == core.InputSnapshotTaken {
		p.noteSnapshot(&in.Snapshot)
	}
	p.jitter.wanted = p.jitter.wanted || p.out.WantJitter
}

// lock locks the cluster, and reports whether p is still being checked. The caller must unlock it in either case.
func (p *Process) lock() bool {
	p.cluster.mu.Lock()
	if p.member == nil {
		panic("hosttest: call Process.Start first")
	}
	return p.raft != nil && !p.cluster.stopped
}

// superseded reports whether the replica has started again. The goroutines of a stopped host may run a little longer.
// Their messages can still arrive, so the checker follows them, but it does not judge them.
func (p *Process) superseded() bool { return p.member.latest != p }

// note records an event, which a later violation may show.
func (p *Process) note(t topic, format string, args ...any) {
	if !p.superseded() {
		p.member.events[t].add(event{boot: p.boot, step: p.step, format: format, args: args})
	}
}

// fail records a violation, unless it is not the first, or its rule is off.
func (p *Process) fail(r *rule, format string, args ...any) {
	if !p.cluster.off[r] && !p.superseded() {
		p.cluster.raise(p.describe(r, fmt.Sprintf(format, args...)))
	}
}

// describe returns the violation for a mistake of the current step, with the events that precede it.
func (p *Process) describe(r *rule, mistake string) *violation {
	text := fmt.Sprintf("replica %d, boot %d, step %d: %s.\n", p.id, p.boot, p.step, mistake)
	earlier := &p.member.events[r.topic]
	if earlier.count > 0 {
		text += fmt.Sprintf("Earlier, at replica %d:\n%v", p.id, earlier)
	}
	return &violation{rule: r, text: text + "Remedy: " + r.remedy}
}

// cloneInput copies the memory that a core retains. If the host reuses that memory, its core then departs from the
// checker's, and the next write or message shows it.
func cloneInput(in *core.Input) core.Input {
	own := *in
	switch {
	case in.Kind == core.InputPropose:
		own.Proposals = slices.Clone(in.Proposals)
		for i := range own.Proposals {
			own.Proposals[i].Data = bytes.Clone(own.Proposals[i].Data)
		}
	case in.Kind == core.InputMessage && in.Message != nil:
		m := *in.Message
		m.AppendEntries.Entries = cloneEntries(m.AppendEntries.Entries)
		own.Message = &m
	case in.Kind == core.InputFetched:
		own.Fetched.Entries = cloneEntries(in.Fetched.Entries)
	}
	return own
}

func cloneEntries(entries []core.Entry) []core.Entry {
	own := slices.Clone(entries)
	for i := range own {
		own[i].Data = bytes.Clone(own[i].Data)
	}
	return own
}
