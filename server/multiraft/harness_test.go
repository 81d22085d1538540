package multiraft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
)

// counter counts its commands.
type counter struct {
	count   uint64
	padding int                           // bytes in a snapshot
	gate    atomic.Pointer[chan struct{}] // Apply waits for it
	broken  atomic.Bool
	closed  atomic.Bool
	saving  func() // or nil
}

func (c *counter) Apply(_, _ uint64, _, reply []byte) []byte {
	if gate := c.gate.Load(); gate != nil {
		<-*gate
	}
	c.count++
	return reply
}

func (c *counter) Query(_, reply []byte) []byte {
	return binary.LittleEndian.AppendUint64(reply, c.count)
}
func (c *counter) Digest() uint64 { return c.count }
func (c *counter) Snapshot() io.WriterTo {
	return saved{append(c.Query(nil, nil), make([]byte, c.padding)...), c.saving}
}

func (c *counter) Restore(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err == nil {
		c.count = binary.LittleEndian.Uint64(b)
	}
	return err
}

func (c *counter) Err() error {
	if c.broken.Load() {
		return errors.New("the counter is broken")
	}
	return nil
}

func (c *counter) Close() error {
	if c.closed.Swap(true) {
		return errors.New("the counter is closed twice")
	}
	return nil
}

type saved struct {
	data   []byte
	saving func()
}

func (s saved) WriteTo(w io.Writer) (int64, error) {
	if s.saving != nil {
		s.saving()
	}
	n, err := w.Write(s.data)
	return int64(n), err
}

// world is a simulated network of hosts.
type world struct {
	*testing.T
	network   *streams.Network
	nodes     []*node
	configure func(n *node, group string, c *server.Config) error // or nil
	logBytes  uint64
}

// node is a machine, and the host that runs on it, if any.
type node struct {
	*Host
	w            *world
	site         streams.Site
	address, dir string
	disk         *hardware.Disk
	injector     *hardware.Injector
	process      *hardware.Process
	socket       *streams.Host
	unmount      func()

	mu       sync.Mutex
	machines map[string]*counter
	created  []*counter
}

// simulate runs a test on that many started hosts.
func simulate(t *testing.T, hosts int, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, network: streams.New(streams.Options{Seed: 1, Delay: time.Millisecond, BufferBytes: 256 << 10})}
		defer func() {
			for _, n := range w.nodes {
				n.stop()
			}
		}()
		for i := range hosts {
			n := &node{w: w, site: streams.Site(i), address: fmt.Sprintf("host%d:1 text%d", i, i),
				dir: filepath.Join(os.TempDir(), "simulated", t.Name(), fmt.Sprint(i)), machines: map[string]*counter{}}
			w.nodes = append(w.nodes, n)
			n.wipe()
			n.start()
		}
		test(w)
	})
}

func (n *node) wipe() {
	n.injector = hardware.NewInjector(rand.New(rand.NewPCG(1, 1)), func(string) {})
	n.disk = hardware.New(hardware.Options{Seed: uint64(n.site), SyncTime: time.Millisecond, SegmentBytes: 64 << 10,
		Injector: n.injector})
}

// boot starts a process on the machine, and returns the settings of its host.
func (n *node) boot() Config {
	n.process, n.socket = n.disk.Start(n.dir), n.w.network.NewHost(n.site, n.address)
	n.unmount = system.Mount(n.dir, n.process)
	socket := n.socket
	c := Config{Cluster: 7, Dir: n.dir, Address: n.address, Listener: socket.Listen(addrs.Peer(n.address)), LogMemoryBytes: n.w.logBytes,
		TrustNetwork: true,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			c, err := socket.Dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return c, nil
		},
		Configure: func(group string, c *server.Config) error {
			m := &counter{}
			c.Machine = m
			if n.w.configure != nil {
				if err := n.w.configure(n, group, c); err != nil {
					return err
				}
			}
			n.mu.Lock()
			defer n.mu.Unlock()
			n.machines[group], n.created = m, append(n.created, m)
			return nil
		}}
	if testing.Verbose() {
		c.Logger = slog.New(slog.NewTextHandler(n.w.Output(), nil)).With("host", n.site)
	}
	return c
}

func (n *node) start() {
	n.w.Helper()
	h, err := Start(n.boot())
	n.w.must(err)
	n.Host = h
}

// cutPower kills the process without waiting for it.
func (n *node) cutPower() {
	n.process.Kill(true)
	n.socket.Kill(true)
}

func (n *node) crash() {
	n.cutPower()
	_ = n.Close()
	n.Host = nil
	n.unmount()
}

// stop closes the host, and checks that it leaves nothing open.
func (n *node) stop() {
	if n.Host == nil {
		return
	}
	if err := n.Close(); err != nil {
		n.w.Errorf("close %s: %v", n.address, err)
	}
	if files, conns := n.process.Open(), n.socket.Open(); files+conns != 0 {
		n.w.Errorf("%s leaves %d files and %d connections open", n.address, files, conns)
	}
	if slices.ContainsFunc(n.created, func(m *counter) bool { return !m.closed.Load() }) {
		n.w.Errorf("%s leaves a state machine open", n.address)
	}
	n.Host = nil
	n.unmount()
}

func (n *node) machine(group string) *counter {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.machines[group]
}

// The names in a host's directory.
const (
	identityName = "host.json"
	catalogName  = "catalog.json"
	groupsName   = "groups"
	recordSuffix = ".json"
)

func (n *node) dataDir(group string) string    { return n.Host.dir.DataPath(group) }
func (n *node) recordFile(group string) string { return n.Host.dir.RecordPath(group) }

// hasData reports whether the group's data directory exists.
func (n *node) hasData(group string) bool {
	entries, err := n.process.ReadDir(filepath.Join(n.dir, groupsName, group))
	n.w.must(err)
	return len(entries) > 0
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) refused(err, want error) {
	w.Helper()
	if !errors.Is(err, want) {
		w.Fatalf("got %v, want %v", err, want)
	}
}

func (w *world) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	w.Cleanup(cancel)
	return ctx
}

func (w *world) ctx() context.Context { return w.within(time.Minute) }

func (w *world) addresses(nodes ...int) (all []string) {
	for _, i := range nodes {
		all = append(all, w.nodes[i].address)
	}
	return all
}

func (w *world) await(what string, done func() bool) {
	w.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			w.Fatalf("timed out before %s", what)
		}
	}
}

// create creates groups on the given nodes, and applies one command in each.
func (w *world) create(count int, nodes ...int) (names []string) {
	w.Helper()
	for i := range count {
		names = append(names, fmt.Sprintf("g%d-%02d", nodes[0], i))
		w.must(w.nodes[nodes[0]].Create(w.ctx(), names[i], w.addresses(nodes...)...))
	}
	for _, name := range names {
		w.add(w.nodes[nodes[0]], name)
	}
	return names
}

func (w *world) replica(n *node, group string) *server.Server {
	w.Helper()
	s, err := n.Group(group)
	w.must(err)
	return s
}

func (w *world) add(n *node, group string) {
	w.Helper()
	_, err := w.replica(n, group).Submit(w.ctx(), []byte{1})
	w.must(err)
}

// counts waits until the node's replica serves, and checks its state.
func (w *world) counts(n *node, group string, want uint64) {
	w.Helper()
	var result server.Result
	w.await(fmt.Sprintf("%s serves %s", n.address, group), func() bool {
		s, err := n.Group(group)
		if err == nil {
			result, err = s.Read(w.within(time.Second), nil, server.Linearizable)
		}
		return err == nil
	})
	if got := binary.LittleEndian.Uint64(result.Reply); got != want {
		w.Fatalf("%s counts %d in %s, want %d", n.address, got, group, want)
	}
}

func (w *world) status(n *node, group string) server.Status {
	w.Helper()
	st, err := w.replica(n, group).Status(w.ctx())
	w.must(err)
	return st
}

// placed checks that exactly these nodes are the group's members, all as voters.
func (w *world) placed(group string, nodes ...int) {
	w.Helper()
	n := w.nodes[nodes[0]]
	w.await("there is a leader", func() bool { return w.replica(n, group).Barrier(w.within(time.Second)) == nil })
	c := w.status(n, group).Configuration
	if got := addrs.Union(addrs.Of(&c), nil); !slices.Equal(got, w.addresses(nodes...)) || len(c.Voters) != len(nodes) || len(c.Learners) > 0 {
		w.Fatalf("%s has the members %+v, want %v", group, c, nodes)
	}
}

// lead makes the node the leader of a group, and keeps the hosts from changing that.
func (w *world) lead(n *node, group string) {
	w.Helper()
	s, id := w.replica(n, group), n.table.group(group).ID
	_, err := s.SubmitChange(w.ctx(), core.Change{Operations: []core.Operation{{Kind: confchange.Update, ID: id, Address: n.address, Priority: 1}}})
	w.must(err)
	w.await("it leads", func() bool {
		_, err := s.SubmitTransfer(w.ctx(), id)
		return err == nil && w.status(n, group).Role == core.RoleLeader
	})
}

// problem returns the kind of a group's problem, or "".
func (n *node) problem(group string) string {
	for _, p := range n.Status(context.Background()).Attention {
		if p.Group == group {
			return p.Kind
		}
	}
	return ""
}

// reports waits until a group's problem is of the given kind.
func (w *world) reports(n *node, group, kind string) {
	w.Helper()
	w.await(fmt.Sprintf("%s reports %s as %q", n.address, group, kind), func() bool { return n.problem(group) == kind })
}

func (w *world) mentions(err error, text string) {
	w.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		w.Fatalf("got %v, want an error with %q", err, text)
	}
}

func (w *world) empty(nodes ...*node) {
	w.Helper()
	for _, n := range nodes {
		if groups := n.Groups(); len(groups) > 0 {
			w.Fatalf("%s holds %v", n.address, groups)
		}
	}
}

// introduce makes all hosts known to each other.
func (w *world) introduce() {
	for _, n := range w.nodes {
		_, err := w.nodes[0].Placement(w.ctx(), n.address)
		w.must(err)
	}
	time.Sleep(exchange.SettleTime)
}

// image takes a snapshot of the node's disk. restore writes it to that of a stopped node.
func (n *node) image(to *node) (restore func()) {
	synctest.Wait()
	files, logs := n.disk.Files(), n.disk.Logs()
	return func() {
		to.disk.SetFiles(files)
		to.disk.SetLogs(logs)
	}
}

// isolate cuts a node off from the others.
func (w *world) isolate(n *node) (heal func()) { return w.split(n) }

// split cuts some nodes off from the others.
func (w *world) split(side ...*node) (heal func()) {
	var cuts []func()
	for _, n := range side {
		for _, other := range w.nodes {
			if !slices.Contains(side, other) {
				cuts = append(cuts, w.network.Cut(n.site, other.site), w.network.Cut(other.site, n.site))
			}
		}
	}
	return func() {
		for _, end := range cuts {
			end()
		}
	}
}
