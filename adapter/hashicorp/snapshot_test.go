package hashicorp_test

import (
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp"
	"github.com/seaworthy-raft/seaworthy/core"
)

// curious writes the ID of its sink as its snapshot, and keeps the reader of Restore.
type curious struct {
	journal
	source io.ReadCloser
}

func (c *curious) Snapshot() (raft.FSMSnapshot, error) { return c, nil }

func (c *curious) Persist(sink raft.SnapshotSink) error {
	_, err := io.WriteString(sink, sink.ID())
	return err
}

func (c *curious) Restore(r io.ReadCloser) error {
	c.source = r
	_, err := io.ReadAll(r)
	return err
}

func TestSinkID(t *testing.T) {
	m := &hashicorp.Machine{FSM: &curious{}}
	check := func(snapshot io.WriterTo, want string) {
		t.Helper()
		var id strings.Builder
		if _, err := snapshot.WriteTo(&id); err != nil || id.String() != want {
			t.Errorf("got %q, %v, want %q", &id, err, want)
		}
	}

	m.ApplyEntries([]core.Entry{{EntryID: core.EntryID{Term: 2, Index: 7}, Kind: core.EntryCommand, Time: 30}})
	snapshot := m.Snapshot()
	m.Apply(8, 40, nil, nil)
	check(snapshot, "2-7-300")

	must(t, m.Restore(strings.NewReader("")))
	check(m.Snapshot(), "0-0-0")
}

func TestReaderOfRestore(t *testing.T) {
	fsm := &curious{}
	must(t, (&hashicorp.Machine{FSM: fsm}).Restore(strings.NewReader("abc")))
	r, ok := fsm.source.(interface {
		Count() int64
		WrappedReadCloser() io.ReadCloser
	})
	if !ok || r.Count() != 3 || r.WrappedReadCloser() == nil {
		t.Errorf("the reader is %#v", fsm.source)
	}
}
