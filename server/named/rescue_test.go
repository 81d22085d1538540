package named

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
)

func awaitRescueID(t *testing.T, n *Node[*register]) string {
	t.Helper()
	for ctx := patience(t); ; {
		status, err := n.Status(ctx)
		if status.RescueID != "" {
			return status.RescueID
		}
		if !ctxtime.Sleep(ctx, retryMin) {
			t.Fatalf("%s has no rescue ID: %v", n.config.Name, err)
		}
	}
}

func wantRescue(t *testing.T, stopped *Node[*register], id string, want bool) {
	t.Helper()
	got, err := Rescue(stopped.config.Server.Dir, id)
	if got != want || err != nil {
		t.Fatalf("rescuing %s with %s: got %v and %v, want %v", stopped.config.Name, id, got, err, want)
	}
}

// The ID stays in the settings of all nodes, through a restart of each and a second loss.
func TestRepeatedRescue(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, c := w.cluster("a:1", "b:1", "c:1")
	var ids []string
	for _, value := range []string{"first", "second"} {
		submit(t, a, value)
		wantValue(t, value, a)
		w.stop(b, c)
		id := awaitRescueID(t, a)
		w.stop(a)
		for _, used := range ids {
			wantRescue(t, a, used, false)
		}
		ids = append(ids, id)

		wantRescue(t, b, id, false)
		wantRescue(t, a, id, true)
		wantRescue(t, a, id, true) // the process has ended before Start
		a, b, c = w.restart(a, "a", a.config.Server.Dir), w.restart(b, "b", t.TempDir()), w.restart(c, "c", t.TempDir())
		wantValue(t, value, a, b, c)

		w.stop(a)
		submit(t, b, "without a")
		wantRescue(t, a, id, false)
		a = w.restart(a, "a", a.config.Server.Dir)
		wantValue(t, "without a", a, b, c)
	}
}

// The start that carries out a rescue writes a snapshot, and only then notes in the identity file that it is done.
func TestRescueIsRepeatedAfterACrash(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, c := w.cluster("a:1")
	wantValue(t, "old", a)
	w.stop(b, c)
	id := awaitRescueID(t, a)
	w.stop(a)
	wantRescue(t, a, id, true)

	dir := a.config.Server.Dir
	identity := filepath.Join(a.record.path(dir, raftName), "replica.json")
	planned := must(os.ReadFile(identity))
	w.stop(w.restart(a, "a", dir))
	check(t, os.WriteFile(identity, planned, 0o600))

	wantRescue(t, a, id, false)
	wantValue(t, "old", w.restart(a, "a", dir))
}

func TestRescueIDEndsWhenTheQuorumReturns(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, c := w.cluster("a:1")
	w.stop(a, b, c)

	var logged syncBuffer
	config := a.config
	config.Server = w.config("a", "a", a.config.Server.Dir).Server
	config.Server.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	a = start(t, config)
	id := awaitRescueID(t, a)
	awaitLog(t, &logged, "rescue_id="+id) // although the others are only silent

	wantValue(t, "old", a, w.restart(b, "b", b.config.Server.Dir))
	w.stop(a)
	wantRescue(t, a, id, false)
}

func TestRescuedNodeMustBeAFounder(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, c := w.cluster("a:1")
	d := start(t, w.founder("d", "a:1"))
	wantValue(t, "old", d)
	w.stop(a, b, c)
	id := awaitRescueID(t, d)
	w.stop(d)
	wantRescue(t, d, id, true)

	for _, founders := range [][]string{{"a", "b", "c"}, {"a"}, nil} {
		config := w.config("d", "d", d.config.Server.Dir)
		config.Founders = founders
		n, err := Start(config)
		if err == nil {
			w.stop(n)
		}
		if err == nil || !strings.Contains(err.Error(), `Add "d" to Config.Founders of every node`) {
			t.Fatalf("with the founders %q: %v", founders, err)
		}
	}

	// The emptied founders now wait for the survivor, however late it comes.
	for _, n := range []*Node[*register]{a, b, c, d} {
		n.config.Founders = []string{"a", "b", "c", "d"}
	}
	a, b, c = w.restart(a, "a", t.TempDir()), w.restart(b, "b", t.TempDir()), w.restart(c, "c", t.TempDir())
	awaitReason(t, a, `waits for the founders ["d"]`)
	wantValue(t, "old", w.restart(d, "d", d.config.Server.Dir), a, b, c)
}

func TestRescueOfOtherDirectories(t *testing.T) {
	t.Parallel()
	member := bootstrap(t, newConfig("a", t.TempDir()))
	check(t, member.Close())
	dir := member.config.Server.Dir
	id := must(storedRescueID(dir))

	missing := filepath.Join(t.TempDir(), "missing")
	rescued, err := Rescue(missing, id)
	if _, created := os.Stat(missing); rescued || err != nil || !errors.Is(created, fs.ErrNotExist) {
		t.Errorf("a missing directory: %v and %v; afterwards: %v", rescued, err, created)
	}
	waiting := start(t, newConfig("a", t.TempDir()))
	check(t, waiting.Close())
	wantRescue(t, waiting, id, false)
	wantRescue(t, member, "9"+id, false)

	for _, malformed := range []string{"", "true", id + " ", id[:len(id)-1]} {
		rescued, err := Rescue(dir, malformed)
		if rescued || err == nil || !strings.HasSuffix(err.Error(), "with the ID "+id) {
			t.Errorf("the ID %q: %v and %v", malformed, rescued, err)
		}
	}
	wantRescue(t, member, id, true)
}
