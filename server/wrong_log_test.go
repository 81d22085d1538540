package server

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// forgetPeer makes a running replica forget the directory of a peer.
func forgetPeer(s *Server, peer core.ReplicaID) error {
	return s.dir.Update(func(i *datadir.Identity) {
		i.Met = maps.Clone(i.Met)
		delete(i.Met, peer)
	})
}

// dropFromIdentity removes a field from the identity file of a stopped replica.
func (l *lab) dropFromIdentity(id core.ReplicaID, field string) {
	l.t.Helper()
	path := filepath.Join(l.dirOf(id), "replica.json")
	text, err := os.ReadFile(path)
	l.must(err)
	var fields map[string]json.RawMessage
	l.must(json.Unmarshal(text, &fields))

	delete(fields, field)
	text, err = json.Marshal(fields)
	l.must(err)
	l.must(os.WriteFile(path, text, 0o600))
}

// A peer that has not met the replica would record the wrong log's ID, and then refuse the right one.
func TestWrongLogReachesNoPeer(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*lab){
		"a new directory": func(*lab) {},
		"a directory of an earlier release": func(l *lab) {
			l.stop(1)
			l.dropFromIdentity(1, "log_id")
			l.submit(l.start(1), put("k", "v"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(l *lab) {
				leader, _ := l.startThree()
				l.submit(leader, put("k", "v"))
				prepare(l)
				l.stop(1, 2, 3)
				l.dropFromIdentity(3, "met")
				l.start(3)

				l.swap("1/log", "2/log")
				s, refusal := Start(l.config(1))
				if refusal == nil {
					time.Sleep(5 * time.Second)
					l.must(s.Close())
				}
				l.swap("1/log", "2/log")

				l.submit(l.start(1), put("k", "w"))
				if !errors.Is(refusal, ErrDirectory) {
					t.Errorf("the start with the wrong log returns %v, want ErrDirectory", refusal)
				}
			})
		})
	}
}

// An earlier release has not recorded the log's ID, and the first start after the upgrade may be the mistaken one.
func TestUnconfirmedLogIsNotRecorded(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.startThree()
		l.stop(1, 2, 3)
		l.dropFromIdentity(1, "log_id")

		l.swap("1/log", "2/log")
		l.start(1)
		time.Sleep(time.Second)
		l.stop(1)
		l.swap("1/log", "2/log")

		l.start(3)
		l.submit(l.start(1), put("k", "v"))
	})
}

func TestWrongLogIsNotRecoveredOrMoved(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.startThree()
		l.stop(1, 2, 3)
		l.swap("1/log", "2/log")

		if _, err := Rescue(l.dirOf(1), nil); !errors.Is(err, ErrDirectory) {
			t.Errorf("Rescue returns %v, want ErrDirectory", err)
		}
		ownStorage := l.hookStorage(func(core.ReplicaID) hookedStorage { return hookedStorage{} })
		wantContains(t, stopsWith(l.t, l.config(1, ownStorage)), "belongs to another data directory")

		// The remedy that the error names, for an operator who wants to keep that log.
		l.dropFromIdentity(1, "log_id")
		_, err := Rescue(l.dirOf(1), nil)
		l.must(err)
		l.submit(l.start(1), put("k", "v"))
	})
}

// Recovery would cut the other replica's log, because it does not find the snapshot that the log names.
func TestRefusalOfWrongLogChangesNoFile(t *testing.T) {
	t.Parallel()
	start := func(l *lab, changes ...func(*Config)) error {
		s, err := Start(l.config(1, append(changes, foundedBy(1))...))
		if err == nil {
			l.must(s.Close())
		}
		return err
	}
	for name, use := range map[string]func(*lab) error{
		"a start":                  func(l *lab) error { return start(l) },
		"a new snapshot directory": func(l *lab) error { return start(l, snapshotsIn(l.path("1/new"))) },
		"a start with a journal": func(l *lab) error {
			l.withJournal()
			return start(l)
		},
		"a move to a storage": func(l *lab) error {
			return start(l, l.hookStorage(func(core.ReplicaID) hookedStorage { return hookedStorage{} }))
		},
		"a refetch": func(l *lab) error { return Refetch(l.dirOf(1)) },
		"a recovery": func(l *lab) error {
			_, err := Rescue(l.dirOf(1), nil)
			return err
		},
		"a scan": func(l *lab) error { return Offline{Dir: l.dirOf(1)}.Scan(func(Contents) error { return nil }) },
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(l *lab) {
				l.snapshotOnce("", "1")
				other := l.start(2, foundedBy(2), snapshotsIn(l.path("snapshots")))
				l.submit(other, incrementN)
				_, err := other.Snapshot(l.t.Context())
				l.must(err)
				l.submit(other, incrementN)
				l.stop(2)

				l.swap("1/log", "2/log")
				before := l.files(l.dirOf(1))
				err = use(l)
				if !errors.Is(err, ErrDirectory) || !strings.Contains(err.Error(), "belongs to another data directory") {
					l.t.Errorf("it returns %v, want a refusal of the log", err)
				}
				if !maps.Equal(l.files(l.dirOf(1)), before) {
					l.t.Fatal("it has changed files")
				}

				l.swap("1/log", "2/log")
				other = l.start(2, foundedBy(2), snapshotsIn(l.path("snapshots")))
				if n := l.get(other, "n"); n != "2" {
					l.t.Errorf("the log's owner has n = %q, want 2", n)
				}
			})
		})
	}
}

// A log whose ID cannot be read for a moment is neither refused permanently, nor taken for the replica's own.
func TestLogWithUnreadableIDIsLeftAlone(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.startThree()
		l.stop(1, 2, 3)
		var failOnce atomic.Bool
		t.Cleanup(system.Mount(l.dirOf(1), failingOpens{fail: func(name string) bool {
			return name == "vote-0" && failOnce.Swap(false)
		}}))

		l.swap("1/log", "2/log")
		before := l.files(l.dirOf(1))
		failOnce.Store(true)
		if _, err := Start(l.config(1)); err == nil || errors.Is(err, ErrDirectory) {
			t.Errorf("Start returns %v, want an error that is not permanent", err)
		}
		if !maps.Equal(l.files(l.dirOf(1)), before) {
			t.Error("Start has changed files")
		}

		l.swap("1/log", "2/log")
		l.start(2)
		l.submit(l.start(1), put("k", "v"))
	})
}

// A sole voter commits with the log of any other sole voter that has its ID, so a commit does not confirm the log.
func TestSoleVoterDoesNotRecordUnconfirmedLog(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.submit(l.start(1, foundedBy(1), func(c *Config) {
			c.Cluster = 2
			c.Dir = l.path("other")
		}), put("k", "other"))
		l.stop(1)
		l.submit(l.start(1, foundedBy(1)), put("k", "own"))
		l.stop(1)
		l.dropFromIdentity(1, "log_id")

		for _, want := range []string{"other", "own"} {
			l.swap("1/log", "other/log")
			s := l.start(1, foundedBy(1))
			l.submit(s, incrementN)
			if got := l.get(s, "k"); got != want {
				t.Errorf("k is %q, want %q", got, want)
			}
			l.stop(1)
		}
	})
}

// unwritableSystem is a machine that cannot replace a file while broken is set.
type unwritableSystem struct {
	steadySystem
	broken *atomic.Bool
}

func (s unwritableSystem) ReplaceFile(path string, content []byte) error {
	if s.broken.Load() {
		return syscall.EIO
	}
	return s.steadySystem.ReplaceFile(path, content)
}

func TestWipedMemberIsKnownToOneThatCouldNotRecordIt(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		broken := new(atomic.Bool)
		t.Cleanup(system.Mount(l.dirOf(4), unwritableSystem{broken: broken}))
		l.startLedBy1()
		l.stop(3)
		l.join(l.servers[1], 4)

		// Replica 4 hears of replica 3's directory, but cannot write that down.
		l.must(forgetPeer(l.servers[4], 3))
		broken.Store(true)
		l.stop(2)
		l.start(2)
		time.Sleep(5 * time.Second)
		broken.Store(false)
		l.stop(1, 2)

		unmounted := l.start(3, func(c *Config) { c.Dir = l.path("empty") })
		time.Sleep(5 * time.Second)
		if !errors.Is(unmounted.Err(), ErrDirectory) {
			t.Errorf("on an empty directory, the replica's error is %v, want ErrDirectory", unmounted.Err())
		}
		_ = unmounted.Close() // it returns the same error

		own := l.start(3)
		time.Sleep(5 * time.Second)
		l.must(own.Err())
	})
}
