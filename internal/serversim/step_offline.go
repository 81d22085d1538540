package serversim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// offline runs an operator's command on the data directory of a node that is down. Crashes and power losses of the
// node strike the command. faulted reports whether any fault has.
func (n *Node) offline(command func(*Process) error) (faulted bool, err error) {
	var p *Process
	n.cluster.world.locked(func() { p = n.boot() })
	defer system.Mount(p.Config.Dir, p.System)()
	defer p.terminate()
	defer p.Kill(false)
	defer p.exit()
	defer context.AfterFunc(p.terminated, func() { p.Kill(false) })()
	err = command(p)
	return p.System.Faulted() || !p.Alive(), err
}

// Command repeats an offline command until no fault interferes, and reports whether it was accepted. One that is refused
// must leave the files as they are, except for the log, which counts the times that it is opened.
func (n *Node) Command(what string, command func(*Process) error) (accepted bool) {
	w, disk := n.cluster.world, n.CurrentDisk()
	defer n.maybeInterrupt()()
	w.Await(fmt.Sprint(what, " at ", n), func(context.Context) error {
		files := disk.Files()
		faulted, err := n.offline(command)
		w.Logf("operator: %s at %v: %v", what, n, err)
		if accepted = err == nil; faulted && !accepted {
			return err
		}
		if after := disk.Files(); !accepted && !maps.EqualFunc(files, after, bytes.Equal) {
			w.Fail(plan.Refusals, fmt.Sprintf("%s at %v was refused (%v), but has changed the files from %s to %s", what, n, err, files, after))
		}
		return nil
	})
	return accepted
}

// maybeInterrupt sometimes makes some of the node's next disk operations fail, or cuts its power, until cancel is called.
// Offline commands and the first start of a new history are too brief for planned faults to strike them.
func (n *Node) maybeInterrupt() (cancel func()) {
	w, disk := n.cluster.world, n.CurrentDisk()
	switch w.IntN(5) {
	case 0:
		return n.losePowerSoon()
	case 1, 2:
		return w.injector.Begin(hardware.Failure{Disk: disk, Err: syscall.EIO, Extent: hardware.OtherSites, Odds: 4})
	}
	return func() {}
}

func rescueWith(voters ...core.ReplicaID) func(*Process) error {
	return func(p *Process) error {
		_, err := server.Rescue(p.Dir(), voters)
		return err
	}
}

func (n *Node) MustRefuse(what string, command func(*Process) error) {
	if n.Command(what, command) {
		n.cluster.world.Fail(plan.Refusals, fmt.Sprintf("%v has accepted %s", n, what))
	}
}

// commandAtStopped stops a member, runs an offline command there, and starts it again.
func (s *Step) commandAtStopped() {
	c, n := s.cluster, s.Node
	w := c.world
	defer w.disturb(n.Slot)()
	if !w.Await("convergence before an offline command", c.Converged) {
		return
	}
	if w.IntN(2) == 0 {
		n.attempt((*Replica).TakeSnapshot)
	}
	start := n.Down(Ending(w.IntN(3)))
	// A state machine's own files may be removed once a command has said that the log does not need them.
	var spare bool
	switch {
	case s.Is("mistaken"):
		n.MustRefuse("a recovery without itself", rescueWith(n.id+1))
		n.MustRefuse("a recovery with a stranger", rescueWith(n.id, n.id+100))
		n.MustRefuse("an import", func(p *Process) error { return ImportInto(p.Dir(), n) })
	case s.Is("refetch"):
		if len(c.Members()) != 2 { // the other of two voters could not be elected alone
			spare = n.Command("a refetch", func(p *Process) error { return server.Refetch(p.Dir()) })
		}
	case s.Is("detach"):
		spare = n.Command("a detach", detach)
	case s.Is("needs-state"):
		spare = !n.needsState()
	}
	if spare {
		n.CurrentDisk().SetState(nil)
	}
	start()
	w.Await(fmt.Sprint("the return of ", n), n.isDurable)
}

func (n *Node) needsState() (needed bool) {
	return !n.Command("the question whether the log needs the state", func(p *Process) (err error) {
		needed, err = server.NeedsState(p.Dir())
		return err
	}) || needed
}

func ImportInto(dir string, n *Node) error {
	return server.Import(dir, n.cluster.id+100, n.member(), core.EntryID{Term: 1, Index: 1}, 0, strings.NewReader("state"))
}

func detach(p *Process) error {
	m, _ := p.world.workload.Launch(p)
	if persistent, ok := m.(replica.Persistent); ok && p.launchErr == nil {
		return server.Detach(p.Dir(), persistent)
	}
	return errors.Join(p.launchErr, errors.New("there is no state with its own disk"))
}

// refetch discards the state of a member that refuses to start with it.
func (n *Node) refetch() {
	defer n.Down(Kill)()
	if !n.Command("a refetch", func(p *Process) error { return server.Refetch(p.Dir()) }) {
		n.cluster.world.Fail(plan.Recovery, fmt.Sprintf("%v refuses both its state and a refetch", n))
	}
	n.CurrentDisk().SetState(nil)
}

// isDurable returns nil if the node is up to date, and has synced what it has applied.
func (n *Node) isDurable(ctx context.Context) error {
	return n.whileServing(func(ctx context.Context, p *Process) error {
		if err := p.checkedBarrier(ctx); err != nil {
			return err
		}
		before, err := p.Server.Status(ctx)
		for st := before; err == nil && st.Persisted < before.Applied && Sleep(ctx, p.world.Plan.SyncTime+1); {
			st, err = p.Server.Status(ctx)
		}
		return errors.Join(err, ctx.Err())
	})(ctx)
}

// commandsAtRunning runs every offline command, and a second start, on the data directory of a running replica. Each
// must be refused before it writes anything.
func (s *Step) commandsAtRunning() {
	w, n := s.world, s.Node
	running := s.replica()
	if running == nil {
		return
	}
	for _, c := range []struct {
		what    string
		command func(dir string) error
	}{
		{"a refetch", server.Refetch},
		{"a detach", func(dir string) error { return server.Detach(dir, emptyMachine{}) }},
		{"a recovery", func(dir string) error {
			_, err := server.Rescue(dir, nil)
			return err
		}},
		{"an import", func(dir string) error { return ImportInto(dir, n) }},
		{"the question whether the log needs the state", func(dir string) error {
			_, err := server.NeedsState(dir)
			return err
		}},
		{"a second start", func(dir string) error {
			config := running.Config
			serverenv.EnvOf(&config).Audit = nil
			config.Dir, config.Machine, config.Listener = dir, emptyMachine{}, w.Host.Listen(w.NewPeerAddress())
			defer config.Listener.Close()
			s, err := server.Start(config)
			if err == nil {
				_ = s.Close() // the violation is that it has started
			}
			return err
		}},
	} {
		dir := w.newMountPoint()
		intruder := running.Process.disk.Intrude(dir)
		if intruder == nil || !running.Alive() {
			return
		}
		unmount, stop := system.Mount(dir, intruder), context.AfterFunc(w.Context(), func() { intruder.Kill(false) })
		err := c.command(dir + strings.TrimPrefix(running.Config.Dir, running.Process.Dir()))
		stop()
		unmount()
		w.Logf("operator: %s at the running %v: %v", c.what, running, err)
		if running.hosted() && !running.Alive() { // its host may have deleted the directory
			return
		}
		if err == nil || intruder.Changed() {
			w.Fail(plan.Refusals, fmt.Sprintf("%s at the running %v has returned %v; it has written to the directory: %t",
				c.what, n, err, intruder.Changed()))
		}
	}
}

// emptyMachine is the state machine of a command that must be refused.
type emptyMachine struct{}

func (emptyMachine) Apply(_, _ uint64, _, reply []byte) []byte { return reply }
func (emptyMachine) Query(_, reply []byte) []byte              { return reply }
func (emptyMachine) Snapshot() io.WriterTo                     { return new(bytes.Buffer) }
func (emptyMachine) Restore(io.Reader) error                   { return nil }
func (emptyMachine) Digest() uint64                            { return 0 }
func (emptyMachine) Applied() (_, _ uint64, _ bool)            { return 0, 0, true }
func (emptyMachine) Commit(_, _ uint64) error                  { return nil }
func (emptyMachine) Sync() error                               { return nil }
