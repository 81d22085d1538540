package named

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

func TestAddFindsPeersThatHaveAllMoved(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, c := w.cluster("a:1")
	w.stop(a, b, c)

	var moved []*Node[*register]
	for _, n := range []*Node[*register]{a, b, c} {
		n.config.Founders = nil
		n.config.Join = nil
		moved = append(moved, w.restart(n, "new-"+n.config.Name, n.config.Server.Dir))
	}
	awaitReason(t, moved[0], `no connection to the voters ["b" "c"]`)
	check(t, moved[0].Add(patience(t), "b", "new-b:1"))
	check(t, moved[0].Add(patience(t), "c", "new-c:1"))
	wantValue(t, "old", moved...)
}

func TestHintsAreBounded(t *testing.T) {
	var book addressBook
	for i := range hintsMax + 1 {
		book.note(fmt.Sprint("n", i), "old:1")
		book.note(fmt.Sprint("n", i), fmt.Sprint("h", i, ":1 clients"))
	}
	book.note("long", strings.Repeat("h", 255))
	if len(book.all()) != hintsMax || book.of("n0") != "" || book.of("n1") != "h1:1" || book.of("long") != "" {
		t.Errorf("the book has %q", book.all())
	}
}

func TestWipedMembersSwapAddresses(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, c := w.cluster("a:1")
	d, e := start(t, w.founder("d", "a:1")), start(t, w.founder("e", "a:1"))
	wantValue(t, "old", d, e)
	w.stop(d, e)
	wantValue(t, "old", w.restart(d, "e", t.TempDir()), w.restart(e, "d", t.TempDir()), a, b, c)
}

// returnHalfway leaves b's directory with the complete replica that was removed, and an empty one that has replaced it. It
// stops a permanently.
func returnHalfway(t *testing.T, w *network) *Node[*register] {
	a := bootstrap(t, w.config("a", "a", t.TempDir()))
	second := w.config("b", "b", t.TempDir())
	second.Join = []string{"a:1"}
	b := start(t, second)
	submit(t, b, "old")
	wantValue(t, "old", b)
	check(t, a.Remove(patience(t), "b"))
	w.stop(b)

	newMachine := b.config.NewMachine
	b.config.NewMachine = func(dir string) (*register, error) {
		if !strings.Contains(dir, replicaPrefix+"2-") {
			w.stop(a)
		}
		return newMachine(dir)
	}
	b = w.restart(b, "b", second.Server.Dir)
	for ctx := patience(t); b.describe(kindAsk).ID == 2; {
		if !ctxtime.Sleep(ctx, retryMin) {
			t.Fatal("b has not returned")
		}
	}
	w.stop(b)
	b.config.NewMachine = newMachine
	return b
}

func TestRescueOfAReturningNode(t *testing.T) {
	t.Parallel()
	for name, rescue := range map[string]func(dir string) error{
		"named": func(dir string) error {
			_, err := Rescue(dir, must(storedRescueID(dir)))
			return err
		},
		"server": func(dir string) error {
			for _, path := range must(filepath.Glob(filepath.Join(dir, replicaPrefix+"*", raftName))) {
				_, _ = server.Rescue(path, nil) // it refuses the empty one
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newNetwork(t)
			b := returnHalfway(t, w)
			dir := b.config.Server.Dir
			id := must(storedRescueID(dir))
			check(t, rescue(dir))
			b.config.Founders = []string{"b"}

			for range 2 { // the second start finds no rescue, and must keep the choice
				b = w.restart(b, "b", dir)
				wantValue(t, "old", b)
				if _, err := Rescue(dir, id); err == nil {
					t.Error("a running node was rescued")
				}
				w.stop(b)
				wantRescue(t, b, id, false)
			}
		})
	}
}

// A crowdedDisk is full, from a replica's start on, for as long as the directory of its predecessor exists.
type crowdedDisk struct {
	system.OS
	isFull func() bool
}

func (d crowdedDisk) OpenLog(path string) (system.LogDir, error) {
	dir, err := d.OS.OpenLog(path)
	return crowdedDir{dir, d.isFull}, err
}

type crowdedDir struct {
	system.LogDir
	isFull func() bool
}

func (d crowdedDir) Create(name string) (vfs.File, error) {
	if d.isFull() {
		return nil, vfs.ErrFull
	}
	return d.LogDir.Create(name)
}

func TestReturningNodeFreesSpace(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a := bootstrap(t, w.config("a", "a", t.TempDir()))
	second := w.config("b", "b", t.TempDir())
	b := start(t, second)
	check(t, a.Add(patience(t), "b", "b:1"))
	old := b.describe(kindAsk)
	check(t, a.Remove(patience(t), "b"))

	large := strings.Repeat("x", 40<<10)
	for range 8 { // several segments
		submit(t, a, large)
	}
	isFull := func() bool {
		_, err := os.Stat(record{Cluster: old.Cluster, ID: old.ID}.path(second.Server.Dir, raftName))
		return err == nil && b.describe(kindAsk).ID > old.ID
	}
	defer system.Mount(record{Cluster: old.Cluster, ID: old.ID + 1}.path(second.Server.Dir, raftName), crowdedDisk{isFull: isFull})()
	check(t, a.Add(patience(t), "b", "b:1"))
	wantValue(t, large, b)
}

func awaitLeadership(t *testing.T, changes <-chan bool, want bool) {
	t.Helper()
	for ctx := patience(t); ; {
		select {
		case leads := <-changes:
			if leads == want {
				return
			}
		case <-ctx.Done():
			t.Fatalf("the channel has not reported %v", want)
		}
	}
}

func TestLeadershipOutlivesAReplica(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	ctx := patience(t)
	a, b := bootstrap(t, w.config("a", "a", t.TempDir())), start(t, w.config("b", "b", t.TempDir()))
	changes := b.Leadership()

	for range 2 {
		check(t, a.Add(ctx, "b", "b:1"))
		retry(t, a, func(ctx context.Context, s *server.Server) error {
			members := must(a.Members(ctx))
			at := slices.IndexFunc(members, func(m Member) bool { return m.Name == "b" })
			_, err := s.SubmitTransfer(ctx, members[at].ID)
			return err
		})
		awaitLeadership(t, changes, true)

		check(t, a.Remove(ctx, "b"))
		awaitLeadership(t, changes, false)
		awaitReason(t, b, "removed")
		_, _, served := b.Replica()
		_, listed := b.Status(ctx)
		if !errors.Is(served, ErrRemoved) || !errors.Is(listed, ErrRemoved) || !errors.Is(served, server.ErrNotLeader) {
			t.Errorf("a removed node says %v and %v", served, listed)
		}
	}

	awaitLeadership(t, a.Leadership(), true) // it has not been read since the first election
	w.stop(a)
	awaitLeadership(t, a.Leadership(), false)
}

// A program that exits on ErrRemoved would otherwise never return.
func TestRestartedNodeIsNotRemoved(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, _ := w.cluster("a:1")
	w.stop(b)
	check(t, a.Remove(patience(t), "b"))

	b = w.restart(b, "b", b.config.Server.Dir)
	for ctx := patience(t); ; {
		_, _, err := b.Replica()
		if err == nil {
			return
		}
		if errors.Is(err, ErrRemoved) || !ctxtime.Sleep(ctx, retryMin) {
			t.Fatal(err)
		}
	}
}

func TestStatusWithoutALeader(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, c := w.cluster("a:1")
	if status := must(a.Status(t.Context())); !status.Serving || status.Reason != "" {
		t.Errorf("a member has the status %+v", status)
	}
	w.stop(a, b, c)
	if _, err := a.Status(t.Context()); !errors.Is(err, server.ErrClosed) {
		t.Errorf("a closed node: %v", err)
	}

	a = w.restart(a, "a", a.config.Server.Dir)
	status, err := a.Status(t.Context())
	want := []Member{{"a", "a:1", true, false, 1}, {"b", "b:1", true, false, 2}, {"c", "c:1", true, false, 3}}
	if err != nil || !slices.Equal(status.Members, want) || status.Serving || !strings.Contains(status.Reason, "waiting for a leader") {
		t.Errorf("got %+v and %v", status, err)
	}
}

func TestShutdownAfterLeaving(t *testing.T) {
	t.Parallel()
	var clusters sync.WaitGroup
	for range 3 { // the error needs a race, which the leader mostly loses
		a, b, c := newNetwork(t).cluster("a:1")
		leader := must(a.Leader(t.Context()))
		n := map[string]*Node[*register]{"a": a, "b": b, "c": c}[leader.Name]
		ctx := patience(t)
		clusters.Go(func() {
			err := errors.Join(n.Remove(ctx, leader.Name), n.Shutdown(ctx))
			if err != nil {
				t.Error(err)
			}
		})
	}
	clusters.Wait()
}
