package server

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/seaworthy-raft/seaworthy/core"
)

// notebook appends each command to a text, and replies with all of it. Its snapshot holds its lock until it is written.
type notebook struct {
	lock      chan struct{}
	text      string
	last      core.Entry
	snapshots int
}

func newNotebook() *notebook { return &notebook{lock: make(chan struct{}, 1)} }

func (n *notebook) ApplyEntries(entries []core.Entry) (replies [][]byte) {
	n.lock <- struct{}{}
	defer func() { <-n.lock }()
	for _, e := range entries {
		if e.Kind == core.EntryCommand {
			n.text, n.last = n.text+string(e.Data), e
		}
		replies = append(replies, []byte(n.text))
	}
	return replies
}

func (n *notebook) Apply(_, _ uint64, _, _ []byte) []byte { panic("Apply of an EntryApplier") }
func (n *notebook) Query(_, reply []byte) []byte          { return append(reply, n.text...) }
func (n *notebook) Digest() uint64                        { return 0 }

func (n *notebook) Snapshot() io.WriterTo {
	n.lock <- struct{}{}
	n.snapshots++
	return n
}

func (n *notebook) WriteTo(w io.Writer) (int64, error) {
	defer func() { <-n.lock }()
	return strings.NewReader(n.text).WriteTo(w)
}

func (n *notebook) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	n.text = string(text)
	return err
}

func TestImport(t *testing.T) {
	inLab(t, func(l *lab) {
		dir, first, last := l.dirOf(1), founders(1)[0], core.EntryID{Term: 7, Index: 900}
		for _, bad := range []core.EntryID{{}, {Term: 1}, {Index: 1}, {Term: 1, Index: 1 << 60}} {
			if err := Import(dir, 1, first, bad, 0, strings.NewReader("old")); err == nil {
				t.Errorf("a snapshot of entry %v was imported", bad)
			}
		}
		broken := errors.New("broken")
		if err := Import(dir, 1, first, last, 0, iotest.ErrReader(broken)); !errors.Is(err, broken) {
			t.Errorf("the import of a broken stream returned %v", err)
		}
		if files, _ := os.ReadDir(dir); len(files) > 0 {
			t.Errorf("failed imports left %v", files)
		}
		l.must(Import(dir, 1, first, last, 5000, strings.NewReader("old ")))
		n := newNotebook()
		s := l.start(1, foundedBy(), func(c *Config) { c.Machine = n })
		r, err := s.Submit(l.t.Context(), []byte("new"))
		l.stop(1)
		if err != nil || string(r.Reply) != "old new" || n.last.Index <= 900 || n.last.Term <= 7 || n.last.Time < 5000 {
			t.Errorf("the reply is %q, %v, from entry %v at time %d", r.Reply, err, n.last.EntryID, n.last.Time)
		}
	})
}

// A snapshot must be written even while an Apply that was queued before it waits for the snapshot's lock.
func TestSnapshotMayHoldALock(t *testing.T) {
	inLab(t, func(l *lab) {
		n := newNotebook()
		s := l.start(1, foundedBy(1), func(c *Config) { c.Machine, c.SnapshotBytes = n, 64 })
		const writers, each = 8, 25
		done := make(chan error)
		for range writers {
			go func() {
				var err error
				for i := 0; i < each && err == nil; i++ {
					_, err = s.Submit(l.t.Context(), []byte("x"))
				}
				done <- err
			}()
		}
		for range writers {
			l.must(<-done)
		}
		r, err := s.Read(l.t.Context(), nil, Linearizable)
		l.must(err)
		l.stop(1)
		if len(r.Reply) != writers*each || n.snapshots == 0 {
			t.Errorf("%d commands were applied, with %d snapshots", len(r.Reply), n.snapshots)
		}
	})
}
