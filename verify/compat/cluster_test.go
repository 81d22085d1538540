package compat

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/server"
)

type member struct {
	ID      core.ReplicaID
	Address string
}

// An engine opens the store of the replica in a data directory.
type engine func(t *testing.T, dir string) *kv.Machine

func inMemory(*testing.T, string) *kv.Machine { return kv.New(kv.DefaultLimits()) }

// onBolt resumes from the file of kvd --engine bbolt.
func onBolt(t *testing.T, dir string) *kv.Machine {
	skipUnlessLittleEndian(t)
	e, err := bolt.OpenDurable(filepath.Join(dir, "keys.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	m, err := kv.Resume(kv.DefaultLimits(), e)
	if err != nil {
		t.Fatal(err)
	}
	if index, _, _ := m.Applied(); index == 0 {
		t.Fatalf("%s resumes from an empty state", dir)
	}
	return m
}

// substitutes maps recorded addresses to new listeners.
type substitutes map[string]net.Listener

func listenFor(t *testing.T, addresses []string) substitutes {
	listeners := substitutes{}
	for _, address := range addresses {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners[address] = l
	}
	return listeners
}

func (s substitutes) dial(ctx context.Context, address string) (net.Conn, error) {
	l := s[address]
	if l == nil {
		return nil, fmt.Errorf("%s is not a member", address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
}

// startCluster starts the members on their data directories.
func startCluster(t *testing.T, f fixture, members []member, open engine) []*server.Server {
	var addresses []string
	for _, m := range members {
		addresses = append(addresses, m.Address)
	}
	listeners := listenFor(t, addresses)

	var replicas []*server.Server
	for _, m := range members {
		dir := fmt.Sprint("replica-", m.ID)
		copied := f.extract(t, dir)
		s, err := server.Start(server.Config{
			ID:       m.ID,
			Cluster:  decode[struct{ Cluster core.ClusterID }](t, f, dir+"/replica.json")[0].Cluster,
			Dir:      copied,
			Machine:  open(t, copied),
			Listener: listeners[m.Address],
			Dial:     listeners.dial,
		})
		if err != nil {
			t.Fatalf("%s: %v", dir, err)
		}
		t.Cleanup(func() {
			if err := s.Close(); err != nil {
				t.Errorf("%s: %v", dir, err)
			}
		})
		replicas = append(replicas, s)
	}
	return replicas
}

// checkRunning ends the test if a replica has stopped, as it does when it cannot load its snapshot.
func checkRunning(t *testing.T, s *server.Server) {
	t.Helper()
	select {
	case <-s.Done():
		t.Fatalf("a replica has stopped: %v", s.Err())
	default:
	}
}

// propose commits a command through the leader. The command must be safe to retry.
func propose(t *testing.T, replicas []*server.Server, c kv.Command) (reply kv.Reply) {
	t.Helper()
	attempt := 0
	retry(t, func(ctx context.Context) error {
		attempt++
		s := replicas[attempt%len(replicas)]
		checkRunning(t, s)
		result, err := s.Propose(ctx, kv.AppendCommand(nil, &c))
		if err != nil {
			return err
		}
		return kv.DecodeReply(result.Reply, &reply)
	})
	return reply
}

// scan reads all keys from the state machine of one replica.
func scan(t *testing.T, s *server.Server) (reply kv.Reply) {
	t.Helper()
	retry(t, func(ctx context.Context) error {
		checkRunning(t, s)
		result, err := s.Read(ctx, kv.AppendCommand(nil, &kv.Command{Op: kv.OpScan}), server.Linearizable)
		if err != nil {
			return err
		}
		return kv.DecodeReply(result.Reply, &reply)
	})
	return reply
}

func TestDataDirectories(t *testing.T) {
	forEachRelease(t, ".", func(t *testing.T, f fixture) { checkCluster(t, f, inMemory) })
	forEachRelease(t, "bbolt", func(t *testing.T, f fixture) { checkCluster(t, f, onBolt) })
}

// checkCluster starts the recorded cluster, and compares its keys, sessions and members with the release's answers.
func checkCluster(t *testing.T, f fixture, open engine) {
	type session struct {
		Session uint64
		Key     string
		Reply   struct {
			Version uint64
			Number  int64
		}
	}
	members := decode[struct{ Members []member }](t, f, "members.json")[0].Members
	var voters []core.ReplicaID
	for _, m := range members {
		voters = append(voters, m.ID)
	}
	replicas := startCluster(t, f, members, open)

	// Each session has applied this increment already. Retrying it returns the cached reply and changes no key.
	sessions := decode[session](t, f, "sessions.jsonl")
	increment := func(s session, serial uint64) kv.Reply {
		return propose(t, replicas,
			kv.Command{Op: kv.OpIncrement, Key: []byte(s.Key), Delta: 5, Session: s.Session, Serial: serial})
	}
	for _, s := range sessions {
		got := increment(s, 1)
		if got.Status != kv.StatusOK || got.Number != s.Reply.Number || got.Version != s.Reply.Version {
			t.Errorf("retry in session %d: got %+v, want the cached reply %+v", s.Session, got, s.Reply)
		}
	}

	var newest uint64
	for _, s := range replicas {
		keys := scan(t, s)
		f.checkKeys(t, keys)
		for _, item := range keys.Items {
			newest = max(newest, item.Version)
		}
		status, err := s.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := status.Configuration.Voters; !slices.Equal(got, voters) {
			t.Errorf("replica %d has the voters %v, want %v", status.ID, got, voters)
		}
	}

	// The sessions accept new commands, and versions continue after the recorded ones.
	for _, s := range sessions {
		if got := increment(s, 2); got.Status != kv.StatusOK || got.Number != 110 || got.Version <= newest {
			t.Errorf("next command in session %d: got %+v, want 110 at a version above %d", s.Session, got, newest)
		}
	}
}
