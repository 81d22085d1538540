package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/journal"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// lab is a cluster on an in-memory network with a simulated clock. Replica n listens at the address "n".
type lab struct {
	t       *testing.T
	net     *pipes
	dir     string
	servers map[core.ReplicaID]*Server
	journal *journal.Journal // or nil
}

func inLab(t *testing.T, f func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lab{t, &pipes{listeners: map[string]*pipeListener{}}, testsize.TempDir(t), map[core.ReplicaID]*Server{}, nil}
		t.Cleanup(system.Mount(l.dir, steadySystem{}))
		defer func() {
			for id := range l.servers {
				l.stop(id)
			}
		}()
		f(l)
	})
}

func founders(ids ...core.ReplicaID) (all []core.Member) {
	for _, id := range ids {
		all = append(all, core.Member{ID: id, Address: fmt.Sprint(id)})
	}
	return all
}

func (l *lab) dirOf(id core.ReplicaID) string { return filepath.Join(l.dir, fmt.Sprint(id)) }

// config returns that of a replica among the founders 1, 2 and 3, after the changes.
func (l *lab) config(id core.ReplicaID, changes ...func(*Config)) Config {
	address := fmt.Sprint(id)
	c := Config{ID: id, Cluster: 1, Dir: l.dirOf(id), Founding: founders(1, 2, 3), Machine: kv.New(kv.DefaultLimits()),
		Listener: l.net.listen(address), Dial: l.net.dial(address), Logger: slog.New(slog.NewTextHandler(l.t.Output(), nil))}
	c.env.Journal = l.journal
	for _, change := range changes {
		change(&c)
	}
	return c
}

func foundedBy(ids ...core.ReplicaID) func(*Config) {
	return func(c *Config) { c.Founding = founders(ids...) }
}

func (l *lab) start(id core.ReplicaID, changes ...func(*Config)) *Server {
	l.t.Helper()
	s, err := Start(l.config(id, changes...))
	l.must(err)
	l.servers[id] = s
	return s
}

// startThree starts the founders, and returns the leader and a follower once the cluster has settled.
func (l *lab) startThree(changes ...func(*Config)) (leader, follower *Server) {
	for id := range core.ReplicaID(3) {
		l.start(id+1, changes...)
	}
	time.Sleep(5 * time.Second)
	leader = leads(l.t, []*Server{l.servers[1], l.servers[2], l.servers[3]})
	return leader, l.servers[leader.config.ID%3+1]
}

func (l *lab) stop(ids ...core.ReplicaID) {
	for _, id := range ids {
		l.must(l.servers[id].Close())
		delete(l.servers, id)
	}
}

func (l *lab) wipe(ids ...core.ReplicaID) {
	l.stop(ids...)
	for _, id := range ids {
		l.must(os.RemoveAll(l.dirOf(id)))
	}
}

func (l *lab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(l.t.Context(), d)
	l.t.Cleanup(cancel)
	return ctx
}

// submit has any replica apply a command.
func (l *lab) submit(s *Server, c kv.Command) (r kv.Reply) {
	l.t.Helper()
	result, err := s.Submit(l.within(time.Minute), kv.AppendCommand(nil, &c))
	l.must(err)
	l.must(kv.DecodeReply(result.Reply, &r))
	return r
}

func (l *lab) get(s *Server, key string) string {
	l.t.Helper()
	return string(do(l.t, s, kv.Command{Op: kv.OpGet, Key: []byte(key)}).Value)
}

func put(key, value string) kv.Command {
	return kv.Command{Op: kv.OpPut, Key: []byte(key), Value: []byte(value)}
}

var incrementN = kv.Command{Op: kv.OpIncrement, Key: []byte("n"), Delta: 1}

// stopsWith starts a replica that must stop without having served a write, and returns why.
func stopsWith(t *testing.T, c Config) string {
	t.Helper()
	s, err := Start(c)
	if err == nil {
		defer s.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := s.Submit(ctx, kv.AppendCommand(nil, &incrementN)); !errors.Is(err, ErrClosed) {
			t.Fatalf("a write ends with %v, want ErrClosed", err)
		}
		<-s.Done()
		err = s.Err()
	}
	if !errors.Is(err, ErrDirectory) {
		t.Fatalf("the replica stops with %v, want ErrDirectory", err)
	}
	return err.Error()
}

// steadySystem keeps the jitter of the real clocks out of simulated time.
type steadySystem struct{ testsize.Machine }

func (steadySystem) ClockOffset() time.Duration { return 0 }
