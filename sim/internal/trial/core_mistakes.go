package trial

import (
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
)

// tryReport gives a core an impossible input from its host. The core must halt, say why, and refuse both waiting and
// later requests.
func tryReport(r *core.Raft, d *Rand) error {
	type mistake struct {
		in   core.Input
		want core.HaltReason
	}
	st := r.Status()
	persisted := func(p core.Persisted) mistake {
		return mistake{core.Input{Kind: core.InputPersisted, Persisted: p}, core.HaltPersisted}
	}
	all := []mistake{
		{core.Input{}, core.HaltUnknownInput}, {core.Input{Kind: core.InputMessage}, core.HaltUnknownInput},
		{core.Input{Kind: core.InputApplied, Applied: st.Applying + 1}, core.HaltApplied},
		persisted(core.Persisted{Term: st.Term + 1}), persisted(core.Persisted{Term: st.Term, Vote: st.Vote + 1}),
		persisted(core.Persisted{Log: core.LogMark{Term: st.Term + 1}}),
	}
	if s, ok := r.SnapshotAt(st.Applied); ok && s.Index >= st.Snapshot.Index {
		taken := func(want core.HaltReason) *core.Snapshot {
			all = append(all, mistake{core.Input{Kind: core.InputSnapshotTaken, Snapshot: s}, want})
			return &all[len(all)-1].in.Snapshot
		}
		taken(core.HaltSnapshotIndex).Index++
		taken(core.HaltSnapshotTerm).Term++
		taken(core.HaltSnapshotDigest).Digest++
		taken(core.HaltSnapshotTime).Time++
		taken(core.HaltSnapshotConfiguration).Configuration.Highest++
	}
	m, c := &all[d.Index(len(all))], r.Clone()
	var out core.Ready
	if err := c.Step(&m.in, &out); !errors.Is(err, core.ErrHalted) || c.Halted() != m.want ||
		c.Status().ReadsWaiting > 0 {
		return fmt.Errorf("%v, and the core answers %v with the status %+v", m.want, err, c.Status())
	}
	in := core.Input{Kind: core.InputPropose + core.InputKind(d.below(uint64(core.InputResign-core.InputPropose)+1)),
		Tag: 7, Proposals: []core.Proposal{{Tag: 7}}}
	if err := c.Step(&in, &out); !errors.Is(err, core.ErrHalted) || len(out.Refusals) != 1 ||
		out.Refusals[0].Tag != 7 || out.Refusals[0].Reason != core.RefusedHalted {
		return fmt.Errorf("a core that has halted answers an input of kind %d with %v and the refusals %+v",
			in.Kind, err, out.Refusals)
	}
	return nil
}

// tryNew starts a core from a state that contradicts itself, and checks that core.New returns the right error.
func tryNew(right core.Config, disk *replica.Memory, d *Rand) error {
	opened, err := disk.Clone().Open()
	if err != nil {
		return err
	}
	right.Boot = opened.Boot
	var c core.Config
	var st core.State
	try := func(want error, mistakes ...func()) error {
		c, st = right, opened.State
		st.Entries = slices.Clone(st.Entries)
		mistakes[d.Index(len(mistakes))]()
		if _, err := core.New(c, st); !errors.Is(err, want) {
			return fmt.Errorf("a core is started with %+v and %s, and the error is %v; want %v",
				c, simdisk.StateText(&st), err, want)
		}
		return nil
	}
	s := &st.Snapshot
	// next returns a function that appends an entry with one mistake and a matching digest.
	next := func(mistake func(*core.Entry)) func() {
		return func() {
			last := core.Entry{EntryID: st.Base, Digest: st.BaseDigest, Time: st.BaseTime}
			if n := len(st.Entries); n > 0 {
				last = st.Entries[n-1]
			}
			e := core.Entry{EntryID: core.EntryID{Term: last.Term + 1, Index: last.Index + 1}, Kind: core.EntryCommand,
				Time: last.Time}
			mistake(&e)
			e.Digest ^= e.Chain(last.Digest)
			st.Entries = append(st.Entries, e)
		}
	}
	return errors.Join(
		try(core.ErrState, func() { st.HardState.Term = 1 << 63 }, func() { s.Configuration.Voters = []core.ReplicaID{c.ID, c.ID} },
			func() {
				s.Configuration = core.Configuration{EntryID: core.EntryID{Index: s.Index + 1},
					Voters: []core.ReplicaID{c.ID}}
			},
			func() { st = core.State{}; s.Configuration.Voters = []core.ReplicaID{c.ID + 1} },
			next(func(e *core.Entry) { e.Index++ }), next(func(e *core.Entry) { e.Digest = 1 }), next(func(e *core.Entry) { e.Time = 1 << 63 }),
			next(func(e *core.Entry) { e.Kind = core.EntryConfiguration }), next(func(*core.Entry) { s.Term++ })),
		try(core.ErrLostLog, func() { st.HardState.Commit, st.HardState.Missing = simdisk.LogEnd(&st).Index+1, core.EntryID{} }))
}
