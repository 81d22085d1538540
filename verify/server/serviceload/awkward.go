package serviceload

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Awkward holds values that JSON changes, and in some states values that it cannot write. They follow from the ledger's
// position, so each change can check that the last ones have survived. Only default snapshots have to keep them.
type Awkward struct {
	Posting      posting
	Document     json.RawMessage
	Text         string
	Ratio        float64
	List         []int `json:",omitempty"`
	First, Again *Position
	Fickle       fickle
}

type posting struct {
	time.Time
	amount uint64
}

// awkwardAt keeps to what has JSON until the entries have dates, because a library without them may need the snapshots.
func awkwardAt(r *Receipt) (a Awkward) {
	at := r.Position
	if at.Count == 0 {
		return a
	}
	a = Awkward{Posting: posting{time.Unix(int64(at.Count), 1).In(time.FixedZone("odd", 17)), at.Chain}, Text: "\xff",
		Document: fmt.Appendf(nil, `{"a" : "<%d"}`, at.Count), Ratio: math.Copysign(0, -1), First: &at, Again: &at}
	if at.Chain%2 == 0 {
		a.List = []int{}
	}
	if at.Chain%3 == 0 && !r.Entry.Date.IsZero() {
		a.Ratio, a.Posting.Time = math.NaN(), a.Posting.AddDate(10_000, 0, 0)
	}
	return a
}

func (a *Awkward) String() string {
	return fmt.Sprintf("%v %d %q %q %v %#v %v %t", a.Posting.Time, a.Posting.amount, a.Document, a.Text, a.Ratio, a.List, a.First,
		a.First == a.Again)
}

func (l *Ledger) checkAwkward() error {
	if want := awkwardAt(&l.Receipt); l.Awkward.String() != want.String() {
		return fmt.Errorf("the state at %v has %v, and not %v", l.Receipt.Position, &l.Awkward, &want)
	}
	return nil
}

func (l *workload) hasDefaultSnapshots() bool { return !l.ownSnapshots && !l.world.Plan.Durable }

// fickle is always written as the same text, except that it fails while its replica is told to fail a snapshot.
type fickle struct{ tap *tap }

var errFickle = errors.New("this snapshot was told to fail")

func (f fickle) MarshalText() ([]byte, error) {
	if f.tap != nil && f.tap.failing {
		return nil, errFickle
	}
	return []byte("fickle"), nil
}

func (*fickle) UnmarshalText([]byte) error { return nil }

// machine has the methods of a service's state machine, except for those of its library's revision.
type machine interface {
	replica.Versioned
	replica.Forker
	replica.Timed
	replica.Fallible
	replica.Anchored
	replica.Scrubber
	server.Sized
}

type revisions interface {
	Revisions() (current, supported uint32)
	RevisionCommand(revision uint32) []byte
	RevisionOf(command []byte) uint32
}

// build makes some snapshots fail, which must halt nobody. An old one also stands for a library without revisions: it
// announces none, and must never meet what a revision brings.
type build struct {
	machine
	tap    *tap
	random *rand.Rand
	failed bool      // the last snapshot
	hidden revisions // if it is old
}

func (t *tap) wrap(m replica.StateMachine) replica.StateMachine {
	w := t.load.world
	b := &build{machine: m.(machine), tap: t, random: w.NewRandom()}
	if t.process.OldVersion() != 0 && w.Plan.Seed%2 == 0 {
		b.hidden = m.(revisions)
		return b
	}
	return struct {
		*build
		revisions
	}{b, m.(revisions)}
}

// Apply implements replica.StateMachine.
func (b *build) Apply(index, now uint64, command, reply []byte) []byte {
	if b.hidden != nil && b.hidden.RevisionOf(command) != 0 {
		b.tap.load.world.Fail(plan.Refusals, fmt.Sprintf("%v has been given a revision that its library lacks", b.tap.process))
	}
	return b.machine.Apply(index, now, command, reply)
}

// Restore implements replica.StateMachine.
func (b *build) Restore(r io.Reader) error {
	var content bytes.Buffer
	err := b.machine.Restore(io.TeeReader(r, &content))
	if b.hidden != nil && err == nil && content.Len() > 0 &&
		(!bytes.HasPrefix(content.Bytes(), []byte("SWSV\x02")) || !bytes.HasSuffix(bytes.TrimSpace(content.Bytes()), []byte("}"))) {
		b.tap.load.world.Fail(plan.Refusals, fmt.Sprintf("%v has been given a snapshot that its library cannot read", b.tap.process))
	}
	return err
}

// Snapshot implements replica.StateMachine.
func (b *build) Snapshot() io.WriterTo {
	b.failed = !b.failed && b.random.IntN(8) == 0 && !b.tap.load.world.NeedsCalm()
	if b.failed {
		b.tap.process.Damage.Note(damage.MachineFailed)
	}
	b.tap.failing = b.failed
	defer func() { b.tap.failing = false }()
	return b.machine.Snapshot()
}
