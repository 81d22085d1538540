package serversim

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A careless operator copies, rolls back, swaps and detaches the two volumes of a replica, or mislays one of their files,
// and starts the replica or runs an offline command on whatever is then mounted, while any file operation may fail. No
// rule says which of those must be refused. The only law is that the acknowledged data can still be served afterwards.
//
// In a cluster, peers would hide a loss, and a voter that runs on an old copy is outside Raft's fault model. So the
// replica is a sole voter on a spare machine, whose volumes hold the last copy.

// A volume is a directory that keeps its content while it is not mounted.
type volume struct {
	name string
	hardware.Tree
}

// mounts says which volumes are mounted below a directory.
type mounts struct {
	at              string
	data, snapshots *volume
}

// careless is the state of the step.
type careless struct {
	world   *World
	disk    *hardware.Disk
	root    string
	address string

	original        mounts
	data, snapshots []*volume // copies of the original, of which some have run since
	acknowledged    []byte
}

func (s *Step) carelessOperator() {
	w := s.world
	// The replica records absolute paths, which must lead to the simulated disk.
	root, err := filepath.Abs(w.newMountPoint())
	if err != nil {
		panic(fmt.Sprint("the simulation needs a working directory: ", err))
	}
	injector := hardware.NewInjector(w.NewRandom(), func(text string) { w.Log("disk", text) })
	c := &careless{world: w, disk: w.newDiskWith(injector), root: root, address: w.NewPeerAddress()}
	c.adopt(mounts{"/a", new(volume), new(volume)})

	err = c.serve(c.original)
	for round := 0; round < 24 && err == nil; round++ {
		if w.IntN(6) == 0 {
			c.mislayFile()
			err = c.serve(c.original)
			continue
		}

		name := fmt.Sprint("copy ", round+1)
		c.data = append(c.data, &volume{name, c.original.data.Tree})
		c.snapshots = append(c.snapshots, &volume{name, c.original.snapshots.Tree})

		repair := func() {}
		if w.IntN(2) == 0 {
			repair = injector.Begin(hardware.Failure{Err: syscall.EIO, Odds: 10 << w.IntN(4)})
		}
		used := c.original
		if w.IntN(3) == 0 {
			w.Logf("operator: a start of the original: %v", c.serve(c.original))
		} else {
			used = c.makeMistake()
		}
		repair()

		err = c.serve(c.original)
		// A current copy cannot be told from the original, and may have taken its place beside the other volume.
		shared := used.data == c.original.data || used.snapshots == c.original.snapshots
		if err != nil && shared && c.serve(used) == nil {
			c.adopt(used)
			err = nil
		}
		if !shared && used.data.name == used.snapshots.name { // a whole copy, which may have begun a history of its own
			c.data = append(c.data, &volume{used.data.name + " after its use", used.data.Tree})
			c.snapshots = append(c.snapshots, &volume{used.data.name + " after its use", used.snapshots.Tree})
		}
	}
	if err != nil && w.Context().Err() == nil {
		w.Fail(plan.NoLoss, "with its own volumes mounted, a sole voter does not serve what it has acknowledged: "+err.Error())
	}
}

// adopt makes the content of two volumes the original.
func (c *careless) adopt(m mounts) {
	c.world.Logf("operator: the original is in %s", m.at)
	c.original = mounts{m.at, &volume{"the original", m.data.Tree}, &volume{"the original", m.snapshots.Tree}}
}

// makeMistake uses a wrong pair of volumes, and returns it.
func (c *careless) makeMistake() mounts {
	w := c.world
	other := func(copies []*volume) *volume {
		if w.IntN(6) == 0 {
			return &volume{name: "an empty one"}
		}
		if w.IntN(2) == 0 {
			return new(*copies[len(copies)-1])
		}
		return new(*AnyOf(w, copies))
	}
	m := mounts{AnyOf(w, []string{"/a", "/b"}), other(c.data), other(c.snapshots)}
	switch w.IntN(6) {
	case 0:
		m.data = c.original.data
	case 1, 2:
		m.snapshots = c.original.snapshots
	}

	what := "a start"
	if w.IntN(3) > 0 {
		what = AnyOf(w, []string{"a recovery", "a detach", "a refetch"})
	}
	err := c.run(m, func(p *hardware.Process, paths server.Offline, machine *appender) error {
		if what == "a start" {
			return c.start(p, paths, machine, nil)
		}
		if w.IntN(2) == 0 {
			paths.SnapshotDir = ""
		}
		switch what {
		case "a detach":
			return paths.Detach(machine)
		case "a refetch":
			return paths.Refetch()
		}
		_, err := paths.Rescue(nil)
		return err
	})
	w.Logf("operator: %s in %s, with %s as the data volume and %s as that of the snapshots: %v",
		what, m.at, m.data.name, m.snapshots.name, err)
	return m
}

// mislayFile starts the replica without one of its segments or snapshots, and puts that back if the replica does not work.
func (c *careless) mislayFile() {
	w := c.world
	v := AnyOf(w, []*volume{c.original.data, c.original.snapshots})
	files := slices.DeleteFunc(v.LogFiles(), func(path string) bool {
		return !strings.Contains(path, "/log-0") && !strings.Contains(path, "/snapshot-")
	})
	if len(files) == 0 {
		return
	}

	file, whole := AnyOf(w, files), v.Tree
	v.Tree = whole.WithLogFile(file, hardware.Tree{})
	err := c.run(c.original, func(p *hardware.Process, paths server.Offline, machine *appender) error {
		return c.start(p, paths, machine, nil)
	})
	w.Logf("operator: a start without %s: %v", file, err)
	if err != nil {
		v.Tree = v.WithLogFile(file, whole)
	}
}

// serve returns nil if a replica on the volumes has all acknowledged data.
func (c *careless) serve(m mounts) error {
	return c.run(m, func(p *hardware.Process, paths server.Offline, machine *appender) error {
		return c.start(p, paths, machine, &c.acknowledged)
	})
}

// run mounts the volumes, and runs a process on them. The original ones stay where they are, unless m moves or hides them.
func (c *careless) run(m mounts, process func(*hardware.Process, server.Offline, *appender) error) error {
	mounted := map[string]*volume{}
	if m.data != c.original.data {
		mounted[c.original.at+"/data"] = c.original.data
	}
	if m.snapshots != c.original.snapshots {
		mounted[c.original.at+"/snapshots"] = c.original.snapshots
	}
	mounted[m.at+"/data"] = m.data
	mounted[m.at+"/snapshots"] = m.snapshots
	for path, v := range mounted {
		c.disk.Attach(path, v.Tree)
		defer func() { v.Tree = c.disk.Detach(path) }()
	}

	p := c.disk.Start(c.root)
	defer p.Kill(false)
	defer system.Mount(c.root, p)()
	paths := server.Offline{Dir: filepath.Join(c.root, m.at, "data"), SnapshotDir: filepath.Join(c.root, m.at, "snapshots")}
	return process(p, paths, openAppender(p, filepath.Join(paths.Dir, "state"), c.world.Plan.Durable))
}

// start runs a replica for a few writes. If acknowledged is not nil, the state must begin with it, and replaces it.
func (c *careless) start(p *hardware.Process, paths server.Offline, machine *appender, acknowledged *[]byte) error {
	w := c.world
	s, err := server.Start(server.Config{ID: 1, Cluster: 1, Dir: paths.Dir, SnapshotDir: paths.SnapshotDir,
		Founding: []core.Member{{ID: 1, Address: c.address}}, Machine: machine, Limits: Limits(true),
		TrustNetwork: true, Logger: slog.New(slog.DiscardHandler),
		Listener: w.Host.Listen(c.address), Dial: func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }})
	if err != nil {
		return err
	}
	defer s.Close()

	ctx, cancel := context.WithTimeout(w.Context(), 2*AttemptTimeout)
	defer cancel()
	for range 2 {
		result, err := s.Submit(ctx, fmt.Appendf(nil, "%d ", w.IntN(1e6)))
		if err != nil {
			return errors.Join(err, s.Err())
		}
		if acknowledged != nil {
			if !bytes.HasPrefix(result.Reply, *acknowledged) {
				return fmt.Errorf("it has the writes %q instead of %q", result.Reply, *acknowledged)
			}
			*acknowledged = result.Reply
		}
		if w.IntN(3) == 0 {
			if _, err := s.Snapshot(ctx); err != nil {
				return err
			}
		}
	}

	if how := Ending(w.IntN(3)); how != ShutDown {
		p.Kill(how == PowerOff)
	}
	return nil
}

// appender is a replica.Persistent whose state, and reply, is the concatenation of its commands.
type appender struct {
	files   *hardware.Process
	path    string
	durable bool

	index, term uint64
	state       []byte
}

func openAppender(files *hardware.Process, path string, durable bool) *appender {
	a := &appender{files: files, path: path, durable: durable}
	if saved := files.Peek(path); saved != nil {
		a.index = binary.LittleEndian.Uint64(saved)
		a.term = binary.LittleEndian.Uint64(saved[8:])
		a.state = bytes.Clone(saved[16:])
	}
	return a
}

func (a *appender) Apply(_, _ uint64, command, reply []byte) []byte {
	a.state = append(a.state, command...)
	return a.Query(nil, reply)
}

func (a *appender) Query(_, reply []byte) []byte           { return append(reply, a.state...) }
func (a *appender) Digest() uint64                         { return digest.Bytes(0, a.state) }
func (a *appender) Snapshot() io.WriterTo                  { return bytes.NewReader(a.state) }
func (a *appender) Applied() (index, term uint64, ok bool) { return a.index, a.term, a.durable }

func (a *appender) Restore(r io.Reader) (err error) {
	a.state, err = io.ReadAll(r)
	return err
}

func (a *appender) Commit(index, term uint64) error {
	a.index = index
	a.term = term
	return nil
}

func (a *appender) Sync() error {
	saved := binary.LittleEndian.AppendUint64(nil, a.index)
	saved = binary.LittleEndian.AppendUint64(saved, a.term)
	return a.files.ReplaceFile(a.path, append(saved, a.state...))
}
