package hashicorp_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server"
)

// oldCluster runs a real hashicorp/raft in dir, applies the commands and takes a snapshot.
func oldCluster(t *testing.T, dir string, commands ...string) {
	c, logs := raft.DefaultConfig(), raft.NewInmemStore()
	c.LocalID, c.LogOutput = "old", io.Discard
	const timeout = 50 * time.Millisecond
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = timeout, timeout, timeout
	store, err := raft.NewFileSnapshotStore(dir, 1, io.Discard)
	must(t, err)
	address, transport := raft.NewInmemTransport("")
	r, err := raft.NewRaft(c, &journal{}, logs, logs, store, transport)
	must(t, err)
	must(t, r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "old", Address: address}}}).Error())
	<-r.LeaderCh()
	for _, command := range commands {
		must(t, r.Apply([]byte(command), 0).Error())
	}
	must(t, errors.Join(r.Snapshot().Error(), r.Shutdown().Error()))
}

// migrate imports the snapshot in oldDir, and starts the first replica of the new cluster.
func migrate(oldDir, dir string, fsm raft.FSM, listener net.Listener) (*server.Server, error) {
	config := server.Config{ID: 1, Cluster: 0x5ea, Dir: dir, Machine: &hashicorp.Machine{FSM: fsm}, Listener: listener}
	snapshots, err := raft.NewFileSnapshotStore(oldDir, 1, io.Discard)
	if err != nil {
		return nil, err
	}
	if _, err := hashicorp.Import(snapshots, config, listener.Addr().String()); err != nil {
		return nil, err
	}
	return server.Start(config)
}

func TestImportAndGrow(t *testing.T) {
	old, first, second := t.TempDir(), &journal{}, &journal{}
	oldCluster(t, old, "a", "b")
	s, err := migrate(old, t.TempDir(), first, listen(t))
	must(t, err)
	defer s.Close()
	_, err = s.Submit(t.Context(), []byte("c"))
	must(t, err)
	logs := first.copy().Logs
	b, c := logs[1], logs[2]
	if c.Index <= b.Index || c.Term <= b.Term || c.AppendedAt.Before(b.AppendedAt.Add(-time.Second)) {
		t.Errorf("%+v follows %+v", c, b)
	}

	listener := listen(t)
	joined, err := server.Start(server.Config{ID: 2, Cluster: 0x5ea, Dir: t.TempDir(), Listener: listener,
		Machine: &hashicorp.Machine{FSM: second, Read: func([]byte) []byte { return []byte(second.text()) }}})
	must(t, err)
	defer joined.Close()
	add := core.Operation{Kind: confchange.AddVoter, ID: 2, Address: listener.Addr().String()}
	_, err = s.SubmitChange(t.Context(), core.Change{Operations: []core.Operation{add}})
	must(t, err)
	want := raft.Server{Suffrage: raft.Voter, ID: "2", Address: raft.ServerAddress(add.Address)}
	eventually(t, func(ctx context.Context) error {
		r, err := joined.Read(ctx, nil, server.Linearizable)
		if servers := second.copy().Servers; string(r.Reply) != "abc" || len(servers) != 2 || servers[1] != want {
			return fmt.Errorf("the new replica has %q and the servers %v; %v", r.Reply, servers, err)
		}
		return nil
	})
}

func TestImportRefusesDamage(t *testing.T) {
	old, dir, listener := t.TempDir(), t.TempDir(), listen(t)
	defer listener.Close()
	if _, err := migrate(old, dir, &journal{}, listener); err == nil || !strings.Contains(err.Error(), "has no snapshot") {
		t.Errorf("an empty store: %v", err)
	}
	oldCluster(t, old, "a")
	names, _ := filepath.Glob(filepath.Join(old, "snapshots", "*", "state.bin"))
	must(t, os.WriteFile(names[0], []byte("{}"), 0o600))
	if _, err := migrate(old, dir, &journal{}, listener); err == nil || !strings.Contains(err.Error(), "CRC") {
		t.Errorf("a damaged snapshot: %v", err)
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("the failed imports left %v", files)
	}
}

// reversed wraps a store, and lists the oldest snapshot first.
type reversed struct{ raft.SnapshotStore }

func (r reversed) List() ([]*raft.SnapshotMeta, error) {
	all, err := r.SnapshotStore.List()
	slices.Reverse(all)
	return all, err
}

func TestImportNeverTakesAnOlderSnapshot(t *testing.T) {
	edit := func(dir, old, new string) error {
		text, err := os.ReadFile(filepath.Join(dir, "meta.json"))
		return errors.Join(err, os.WriteFile(filepath.Join(dir, "meta.json"), []byte(strings.Replace(string(text), old, new, 1)), 0o600))
	}
	for name, damage := range map[string]func(older, latest string) error{
		"none":            func(older, _ string) error { return os.Remove(filepath.Join(older, "state.bin")) },
		"truncated":       func(_, latest string) error { return os.Truncate(filepath.Join(latest, "meta.json"), 20) },
		"missing":         func(_, latest string) error { return os.Remove(filepath.Join(latest, "meta.json")) },
		"unknown version": func(_, latest string) error { return edit(latest, `"Version":1`, `"Version":9`) },
		"lower index":     func(_, latest string) error { return edit(latest, `"Index":200`, `"Index":20`) },
		"wrong index":     func(_, latest string) error { return edit(latest, `"Index":200`, `"Index":150`) },
		"lower term":      func(_, latest string) error { return edit(latest, `"Term":3`, `"Term":2`) },
		"higher index":    func(older, _ string) error { return edit(older, `"Index":100`, `"Index":900`) },
		"another ID":      func(older, latest string) error { return edit(latest, filepath.Base(latest), filepath.Base(older)) },
		"unfinished":      func(_, latest string) error { return os.Rename(latest, latest+".tmp") },
		"renamed":         func(_, latest string) error { return os.Rename(latest, filepath.Join(latest, "..", "x.tmp")) },
		"link": func(_, latest string) error {
			moved := filepath.Join(latest, "..", "..", "moved")
			return errors.Join(os.Rename(latest, moved), os.Symlink(moved, latest))
		},
	} {
		old := t.TempDir()
		store, err := raft.NewFileSnapshotStore(old, 2, io.Discard)
		must(t, err)
		var dirs []string
		for _, index := range []uint64{100, 200} {
			sink, err := store.Create(raft.SnapshotVersionMax, index, 3, raft.Configuration{}, 1, nil)
			must(t, err)
			must(t, sink.Close())
			dirs = append(dirs, filepath.Join(old, "snapshots", sink.ID()))
		}
		must(t, damage(dirs[0], dirs[1]))
		for _, from := range []raft.SnapshotStore{store, reversed{store}} {
			meta, err := hashicorp.Import(from, server.Config{ID: 1, Cluster: 0x5ea, Dir: t.TempDir()}, "127.0.0.1:1")
			if (err == nil) != (name == "none") || (err == nil && meta.Index != 200) {
				t.Errorf("%s, %T: imported %+v, %v", name, from, meta, err)
			}
		}
	}
}

func TestAppendedAtUsesTheServersTick(t *testing.T) {
	for _, tick := range []time.Duration{0, 2 * time.Millisecond, 30 * time.Millisecond} {
		m := &hashicorp.Machine{FSM: &journal{}}
		config := server.Config{ID: 1, Cluster: 0x5ea, Dir: t.TempDir(), Machine: m, Listener: listen(t), Tick: tick}
		snapshots := raft.NewInmemSnapshotStore()
		_, transport := raft.NewInmemTransport("")
		sink, err := snapshots.Create(raft.SnapshotVersionMax, 100, 2, raft.Configuration{}, 1, transport)
		must(t, err)
		must(t, new(journal).Persist(sink))

		began := time.Now()
		_, err = hashicorp.Import(snapshots, config, config.Listener.Addr().String())
		must(t, err)
		s, err := server.Start(config)
		must(t, err)
		_, err = s.Submit(t.Context(), []byte("a"))
		must(t, errors.Join(err, s.Close()))

		// A wrong tick moves the time by decades.
		if got := m.FSM.(*journal).copy().Logs[0].AppendedAt; got.Sub(began).Abs() > 365*24*time.Hour {
			t.Errorf("with a tick of %v, AppendedAt is %v at %v", tick, got, began)
		}
	}
}
