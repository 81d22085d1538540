package server

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// A backup from a follower includes every acknowledged write. It can be restored as a new cluster, which others can
// join.
func TestBackup(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	l := c.heldLeader()
	for i := range 100 {
		do(t, l, kv.Command{Op: kv.OpPut, Key: fmt.Append(nil, i), Value: bytes.Repeat([]byte{byte(i)}, 1000)})
	}
	follower := c.servers[l.config.ID%3+1]
	var backup bytes.Buffer
	index, err := follower.Backup(t.Context(), &backup)
	if err != nil {
		t.Fatal(err)
	}
	do(t, l, kv.Command{Op: kv.OpPut, Key: []byte("late")})

	dir := filepath.Join(t.TempDir(), "data")
	listener := listen(t, anyPort)
	first := core.Member{ID: 7, Address: listener.Addr().String()}
	for what, try := range map[string]struct {
		cluster core.ClusterID
		bytes   []byte
		want    string
	}{
		"the same cluster": {0x5ea, backup.Bytes(), "give the new one another name"},
		"half of it":       {8, backup.Bytes()[:backup.Len()/2], "damaged, or not complete"},
		"something else":   {8, []byte("{}\n"), "not a backup file"},
		"nothing":          {8, nil, "not a backup file"},
	} {
		if _, err := Restore(dir, try.cluster, first, bytes.NewReader(try.bytes)); err == nil || !strings.Contains(err.Error(), try.want) {
			t.Errorf("%s: error %v, want %q", what, err, try.want)
		}
	}
	for at := 0; at < backup.Len(); at += backup.Len()/testsize.Pick(8, 30) + 1 {
		damaged := bytes.Clone(backup.Bytes())
		damaged[at] ^= 1
		if _, err := Restore(dir, 8, first, bytes.NewReader(damaged)); err == nil {
			t.Fatalf("a backup with another byte at %d becomes a replica", at)
		}
	}
	if got, err := Restore(dir, 8, first, bytes.NewReader(backup.Bytes())); err != nil || got != index {
		t.Fatalf("restored up to %d of %d, %v", got, index, err)
	}
	if _, err := Restore(dir, 8, first, bytes.NewReader(backup.Bytes())); err == nil {
		t.Error("a backup replaces a replica that is there")
	}

	run := func(id core.ReplicaID, dir string, l net.Listener) *Server {
		s, err := Start(Config{ID: id, Cluster: 8, Dir: dir, Machine: kv.New(kv.DefaultLimits()), Listener: l})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	restored := run(7, dir, listener)
	if r := do(t, restored, kv.Command{Op: kv.OpGet, Key: []byte("99")}); len(r.Value) != 1000 {
		t.Errorf("key 99 has %d bytes", len(r.Value))
	}
	if r := do(t, restored, kv.Command{Op: kv.OpGet, Key: []byte("late")}); r.Status != kv.StatusNotFound {
		t.Errorf("a key written later is there: %v", r.Status)
	}
	listener = listen(t, anyPort)
	other := run(8, filepath.Join(t.TempDir(), "data"), listener)
	add := core.Operation{Kind: confchange.AddVoter, ID: 8, Address: listener.Addr().String()}
	if err := restored.Change(t.Context(), core.Change{Operations: []core.Operation{add}}); err != nil {
		t.Fatal(err)
	}
	if r := do(t, other, kv.Command{Op: kv.OpGet, Key: []byte("99")}); len(r.Value) != 1000 {
		t.Errorf("key 99 has %d bytes on the replica that joined", len(r.Value))
	}
}

// After a rescue, the only survivor continues alone, with all its data.
func TestRescue(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	l := c.heldLeader()
	do(t, l, kv.Command{Op: kv.OpPut, Key: []byte("ship"), Value: []byte("Fram")})
	id := l.config.ID
	for other := range c.servers {
		_ = c.stop(other).Close()
	}
	dir := filepath.Join(c.dir, fmt.Sprint(id))
	if _, err := Rescue(dir, []core.ReplicaID{9}); err == nil {
		t.Error("a replica that is not a member becomes the only voter")
	}
	if got, err := Rescue(dir, nil); err != nil || got != id {
		t.Fatalf("replica %d, %v", got, err)
	}
	left := c.start(id, listen(t, anyPort))
	if r := do(t, left, kv.Command{Op: kv.OpGet, Key: []byte("ship")}); string(r.Value) != "Fram" {
		t.Errorf("it has %q", r.Value)
	}
}

// Subscribers receive events, and a slow one learns how many it has missed.
func TestEvents(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	l := c.leader()
	ctx, cancel := context.WithCancel(t.Context())
	events := l.Events(ctx)
	late := l.Events(ctx)
	if _, err := l.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	if e := <-events; e.Kind != EventSnapshot || e.Index == 0 {
		t.Errorf("%+v, want a snapshot", e)
	}
	for range eventsBuffered + 10 {
		l.observers.emit(Event{Kind: EventConnected})
	}
	for range eventsBuffered {
		<-late
	}
	if e := <-late; e.Kind != EventLost || e.Lost != 1 {
		t.Errorf("%+v, want the notice of a loss", e)
	}
	l.observers.emit(Event{Kind: EventConnected})
	if e := <-late; e.Lost != 10 {
		t.Errorf("%d more events lost, want 10", e.Lost)
	}
	cancel()
	for end := time.After(10 * time.Second); ; {
		select {
		case _, open := <-late:
			if !open {
				return
			}
		case <-end:
			t.Fatal("the channel stays open")
		}
	}
}
