package machine

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"math"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type posting struct {
	time.Time
	Amount int
}

// book is a state that commit 3456f39 accepts, but whose JSON can lose something or fail.
type book struct {
	Postings []posting
	Document json.RawMessage
	Rate     float64
}

func newBook(t *testing.T, history uint64, revised bool, b book) *Machine {
	fresh := func() State { return new(book) }
	m := must(New(&Definition{State: reflect.TypeFor[book](), Hooks: func(State) Hooks { return Hooks{} }}, fresh(), fresh, time.Millisecond))
	m.Apply(1, 1, Register(history), nil)
	if revised && string(m.Apply(2, 1, []byte{kindRevise, 1}, nil)) != "=" {
		t.Fatal("the revision is refused")
	}
	*m.State.(*book) = b
	return m
}

func snapshotOf(m *Machine) ([]byte, error) {
	var b bytes.Buffer
	_, err := m.Snapshot().WriteTo(&b)
	return b.Bytes(), err
}

// restoreAsRelease does what Restore of commit 3456f39 does with a snapshot that has one new session.
func restoreAsRelease(snapshot []byte) (b book, err error) {
	if !bytes.HasPrefix(snapshot, []byte(snapshotMagic)) {
		return b, errors.New("unknown format")
	}
	text := snapshot[prefixBytes+int(binary.LittleEndian.Uint32(snapshot[len(snapshotMagic):])):]
	return b, decodeState(text, binary.LittleEndian.Uint64(snapshot[hashOffset:]), &b)
}

const oldHistory, newHistory = 9, 10

// A snapshot keeps everything at either revision. Until the revision rises, the last release can restore it too.
func TestSnapshotsAcrossTheRevision(t *testing.T) {
	plain, lossy := book{Document: []byte("1"), Rate: 2}, book{[]posting{{time.Unix(5, 0).UTC(), 77}}, []byte(`{"a": "<"}`), 2}
	for _, history := range []uint64{oldHistory, newHistory} {
		for _, revised := range []bool{false, true} {
			for i, b := range []book{plain, lossy} {
				m, restored := newBook(t, history, revised, b), newBook(t, 1, false, book{})
				snapshot := must(snapshotOf(m))
				if err := restored.Restore(bytes.NewReader(snapshot)); err != nil || !reflect.DeepEqual(*restored.State.(*book), b) ||
					restored.Digest() != m.Digest() || restored.Revised() != revised {
					t.Errorf("history %d, revised %t: restored %+v; error: %v", history, revised, restored.State, err)
				}
				if old, err := restoreAsRelease(snapshot); (err != nil) != revised || (!revised && old.Rate != 2) {
					t.Errorf("history %d, revised %t: the release restores %+v; error: %v", history, revised, old, err)
				}
				if _, _, blank := cutBlank(snapshot); blank != ((i == 1 || history == newHistory) && !revised) {
					t.Errorf("history %d, revised %t: the snapshot is %q", history, revised, snapshot)
				}
			}
		}
	}
}

// Replicas of an inherited cluster have restored JSON at different indexes, which must raise no alarm.
func TestDigestOfAnInheritedCluster(t *testing.T) {
	replayed := book{Postings: []posting{{time.Unix(5, 0).UTC(), 77}}, Document: []byte("[1, 2]")}
	restored := must(restoreAsRelease(must(snapshotOf(newBook(t, oldHistory, false, replayed)))))
	for _, revised := range []bool{false, true} {
		for history, agree := range map[uint64]bool{oldHistory: true, newHistory: false} {
			if got := newBook(t, history, revised, replayed).Digest() == newBook(t, history, revised, restored).Digest(); got != agree {
				t.Errorf("history %d, revised %t: the digests agree: %t", history, revised, got)
			}
		}
	}
	if NewHistory()%2 != 0 {
		t.Error("a new cluster counts as inherited")
	}
}

// A state without JSON is declined while an older member may need the snapshot, and is saved afterwards.
func TestStateWithoutJSON(t *testing.T) {
	far := posting{Time: time.Unix(0, 0).In(time.FixedZone("", 24*3600))}
	for _, b := range []book{{Rate: math.NaN()}, {Postings: []posting{far}}, {Document: []byte("{")}} {
		m := newBook(t, oldHistory, false, b)
		if _, err := snapshotOf(m); !errors.Is(err, replica.ErrSnapshotDeclined) || m.Err() != nil {
			t.Errorf("%+v: %v", b, err)
		}
		m.Apply(2, 1, revise, nil)
		for _, m := range []*Machine{m, newBook(t, newHistory, false, b)} {
			restored := newBook(t, 1, false, book{})
			if err := restored.Restore(bytes.NewReader(must(snapshotOf(m)))); err != nil || !exact.Equal(restored.State, &b) {
				t.Errorf("%+v became %+v; error: %v", b, restored.State, err)
			}
		}
	}
}

// A state that has become a Snapshotter receives its earlier default snapshots as JSON.
func TestSwitchToASnapshotter(t *testing.T) {
	var got []byte
	m := must(New(&Definition{State: reflect.TypeFor[book](), Hooks: func(State) Hooks {
		return Hooks{Restore: func(r io.Reader) (err error) { got, err = io.ReadAll(r); return err }}
	}}, new(book), nil, time.Millisecond))
	err := m.Restore(bytes.NewReader(must(snapshotOf(newBook(t, newHistory, true, book{Rate: 2})))))
	if err != nil || string(got) != `{"Postings":null,"Document":null,"Rate":2}` {
		t.Errorf("Restore has read %q; error: %v", got, err)
	}
}

// These files must never be regenerated.
func TestGoldenSnapshots(t *testing.T) {
	want := book{[]posting{{time.Unix(5, 0).UTC(), 77}}, append(make([]byte, 0, 20), `{"a": "<"}`...), 2}
	for name, revised := range map[string]bool{"testdata/format2-exact.bin": false, "testdata/format3.bin": true} {
		m := newBook(t, newHistory, revised, want)
		golden, restored := must(os.ReadFile(name)), newBook(t, 1, false, book{})
		withNotes := must(os.ReadFile(strings.Replace(name, ".bin", "-notes.bin", 1)))
		if got := must(snapshotOf(m)); !bytes.Equal(got, withNotes) {
			t.Errorf("%s: got %q", name, got)
		}
		if err := restored.Restore(bytes.NewReader(golden)); err != nil || !reflect.DeepEqual(*restored.State.(*book), want) {
			t.Errorf("%s: restored %+v; error: %v", name, restored.State, err)
		}
	}
}
