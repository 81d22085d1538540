// Package multiraft runs many Raft groups in one process, for a system that shards its data.
//
// A [Host] has one directory and one address. Each group has its own members and state machine, and its replica on a host
// is an ordinary [server.Server]. The groups of a host share their connections, one fsync, and budgets for memory and
// disk, and the hosts spread the leaders among themselves.
//
// Call [Start] in each process, [Host.Create] for each group, and [Host.Group] to use one. [Host.Move] and [Host.Drain]
// change where the replicas are. Those calls and [Host.Remove] can be repeated after any interruption. Each retries until
// it succeeds, its context is done, or it fails with one of this package's errors. [Host.Restore] and [Host.Replace] bring
// a group back from a backup. Every host keeps a catalog of all groups and hosts, so that one name stays one group.
//
// A host holds at most [GroupsMax] groups. Idle groups keep sending heartbeats, groups do not split, and no transaction
// spans two of them. See docs/many-groups.md.
package multiraft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/address"
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/internal/journal"
	"github.com/seaworthy-raft/seaworthy/internal/logqueue"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
	"github.com/seaworthy-raft/seaworthy/server/internal/trash"
	"github.com/seaworthy-raft/seaworthy/server/internal/trunk"
)

// GroupsMax is the most groups that one host holds, including those that are stopped.
const GroupsMax = 1000

// Errors of a Host. Match them with errors.Is; the wrapping error has the details. A closed host returns server.ErrClosed.
var (
	// ErrNoReplica means that the host has no running replica of the group.
	ErrNoReplica = errors.New("multiraft: no replica")
	// ErrExists means that the name belongs to a group that was founded on other hosts, or is in the way of a restore.
	ErrExists = errors.New("multiraft: another group has this name")
	// ErrRemoved means that the group was removed. Its name cannot be created again, only restored.
	ErrRemoved = errors.New("multiraft: the group was removed")
	// ErrFull means that a host holds GroupsMax groups, or has too few file descriptors for another one.
	ErrFull = errors.New("multiraft: the host is full")
	// ErrInvalid means that a name, an address or a move is invalid, or that Config.Configure has refused the group.
	ErrInvalid = errors.New("multiraft: invalid request")
)

// Config configures a host. Cluster, Dir, Address, Listener and Configure are required.
type Config struct {
	// Cluster is a random nonzero number that all hosts share. Hosts of different clusters refuse each other.
	Cluster core.ClusterID
	// Dir is the host's directory, which is created if it does not exist. Dir/groups/NAME is a group's data directory.
	Dir string
	// Address is where other hosts reach Listener, optionally followed by a space and any text, such as a client address;
	// see server.SplitAddress. It is the address of this host's replicas as members.
	Address string
	// Listener accepts connections from other hosts. The host takes ownership, and closes it. For TLS, pass a listener
	// from tls.NewListener and set Dial. Whoever can connect to it can create, move and remove groups.
	Listener net.Listener
	// Dial connects to another host. The default is plain TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Configure is called before each start of a replica, also when another host has asked for it, and possibly for several
	// groups at once. It must set c.Machine to a new state machine, which the host closes after use if it is an io.Closer.
	// An error refuses the replica.
	//
	// Configure may change the group's other settings, except for ID, Cluster, Dir, Founding, Address, Listener and Dial.
	// Tick is preset to 50 ms, which makes the heartbeat interval 250 ms and the election timeout 1.5 s. A state machine
	// with its own files should keep them in a subdirectory of c.Dir, so that they are set aside with the replica.
	// ForbidFounding keeps this host from founding the group, but not from joining it.
	Configure func(group string, c *server.Config) error
	// LogMemoryBytes is divided among the groups, and lowers the server.Config.LogMemoryBytes of each to its share, but not
	// below 1 MiB. A group's log on disk may grow to four times its share between snapshots. The default is 1 GiB.
	LogMemoryBytes uint64
	// Logger receives operational messages, those of a replica with the attribute "group". The default discards them.
	Logger *slog.Logger
}

func (c *Config) check() error {
	var errs []error
	add := func(bad bool, what string) {
		if bad {
			errs = append(errs, errors.New("multiraft: "+what))
		}
	}
	add(c.Cluster == 0, "no Cluster")
	add(c.Dir == "", "no Dir")
	add(c.Listener == nil, "no Listener")
	add(c.Configure == nil, "no Configure")
	return errors.Join(append(errs, checkAddress(c.Address, c.Dial == nil))...)
}

// checkAddress validates the address of a host. Unless tcp is set, it need not be HOST:PORT.
func checkAddress(a string, tcp bool) error {
	err := membercheck.Address(core.Member{Address: a}, nil, false)
	if peerOf(a) == "" || len(a) > confchange.AddressBytesMax {
		err = fmt.Errorf("%.300q is empty, or longer than %d bytes", a, confchange.AddressBytesMax)
	} else if tcp {
		err = address.Check(peerOf(a))
	}
	if err != nil {
		return fmt.Errorf("%w: a host's address: %w", ErrInvalid, err)
	}
	return nil
}

func (h *Host) checkAddresses(hosts ...string) (err error) {
	for _, host := range hosts {
		err = errors.Join(err, checkAddress(host, h.dialsTCP))
	}
	return err
}

// peerOf returns the part of an address that is dialed, which identifies the host.
func peerOf(address string) string { return membercheck.PeerAddress(address) }

// Host runs the replicas of one process. Its methods are safe for concurrent use.
type Host struct {
	config   Config
	address  string   // the peer address
	identity identity // as it was at the start
	process  uint64   // random, and not zero
	dialsTCP bool
	system   system.System
	epoch    time.Time
	journal  *journal.Journal
	mux      *trunk.Mux
	budgets  *hosting.Budgets
	syncing  chan struct{} // a slot for each replica that is being started or closed
	serving  chan struct{} // a slot for each request of another host
	founding chan struct{} // a slot for each attempt of Create
	trash    trash.Bin
	listing  chan struct{} // a lock for listTrash

	pin system.Pin // of Config.Dir, whose files are reached by path

	catalog         *catalog.Catalog
	unsaved, unsent signal        // the catalog has changed
	catalogSaving   chan struct{} // a lock, which guards catalogSaved
	catalogSaved    uint64        // the version on disk
	reservations    reservations
	moved           atomic.Int64          // the current identity.Moved
	duplicate       atomic.Pointer[error] // see refuseStart
	original        chan originalCheck    // holds the latest, unless a check is in progress
	contests        contests

	leading atomic.Uint32 // the number of groups that this host leads, as of the last round
	leaving atomic.Bool   // it takes no more leaders

	context context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	closing sync.Once
	closed  chan struct{}
	err     error // of Close; valid once closed is closed

	mu          sync.RWMutex // never held across a call that may block
	groups      map[string]group
	replicas    int                      // groups that count for GroupsMax, including those being created
	commands    uint64                   // committed by replicas that have stopped; see Status.Commands
	peers       map[string]*peer         // by peer address
	configuring map[string]time.Time     // when each call of Config.Configure that is in progress began
	fenced      []trash.Item             // as of the last listTrash
	busy        map[string]chan struct{} // the groups that an operation holds; closed when it ends

	failedRestores []string // the latest GroupsMax names
}

// syncingMax is the number of replicas that start or close at once. Each waits for several fsyncs.
const syncingMax = 32

// Start opens the host's directory, and starts the replicas in it, except those that were stopped with [Host.Stop]. It first
// waits up to a second to hear from the other hosts what has changed. A replica that cannot start is logged and appears in
// [Status].Attention, and the others run. One whose Configure takes more than five seconds starts in the background.
//
// An error that matches server.ErrDirectory is permanent.
func Start(c Config) (*Host, error) {
	if err := c.check(); err != nil {
		if c.Listener != nil {
			_ = c.Listener.Close()
		}
		return nil, err
	}
	h := newHost(c)
	if err := h.open(); err != nil {
		h.cancel()
		_ = c.Listener.Close()
		logqueue.Of(h.config.Logger).Flush()
		return nil, err
	}

	// A stream may arrive at once, and waits for the lock.
	h.mu.Lock()
	h.epoch = time.Now()
	offset := h.system.ClockOffset()
	h.mux = trunk.New(trunk.Config{Cluster: c.Cluster, Listener: c.Listener, Dial: h.config.Dial, Load: h.load,
		Accept: h.accept, Connected: h.connected, Logger: h.config.Logger,
		Uptime: func() time.Duration { return time.Since(h.epoch) + h.system.ClockOffset() - offset }})
	h.mu.Unlock()
	if err := h.greet(); err != nil {
		return nil, errors.Join(err, h.Close())
	}

	h.spawn(h.spreadCatalog)
	h.spawn(h.keepCatalog)
	each(h.all(), syncingMax, func(g group) { h.awaitRecovery(g.name) })
	h.spawn(h.reconcile)
	return h, nil
}

func newHost(c Config) *Host {
	h := &Host{
		address:       peerOf(c.Address),
		process:       rand.Uint64() | 1,
		dialsTCP:      c.Dial == nil,
		system:        system.At(c.Dir),
		budgets:       hosting.NewBudgets(cmp.Or(c.LogMemoryBytes, 1<<30)),
		syncing:       make(chan struct{}, syncingMax),
		serving:       make(chan struct{}, servingMax),
		founding:      make(chan struct{}, foundingMax),
		trash:         trash.Bin{Groups: filepath.Join(c.Dir, groupsName)},
		listing:       make(chan struct{}, 1),
		catalog:       catalog.New(),
		unsaved:       newSignal(),
		unsent:        newSignal(),
		catalogSaving: make(chan struct{}, 1),
		closed:        make(chan struct{}),
		groups:        map[string]group{},
		peers:         map[string]*peer{},
		configuring:   map[string]time.Time{},
		busy:          map[string]chan struct{}{},
	}
	h.context, h.cancel = context.WithCancel(context.Background())
	h.original = make(chan originalCheck, 1)
	h.original <- originalCheck{}

	if c.Dial == nil {
		c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	c.Logger = new(logqueue.Queue).Wrap(c.Logger)
	h.config = c
	return h
}

// configureMax is how long Start waits for one call of Config.Configure.
const configureMax = 5 * time.Second

// awaitRecovery recovers a group, and waits for that unless the application is slow.
func (h *Host) awaitRecovery(name string) {
	pending, done := context.WithCancel(h.context)
	h.spawn(func() {
		defer done()
		_ = h.exclusively(h.context, name, h.recover) // the group keeps the error
	})

	for sleep(pending, roundInterval) {
		h.mu.RLock()
		since, configuring := h.configuring[name]
		h.mu.RUnlock()
		if configuring && time.Since(since) >= configureMax {
			h.config.Logger.Warn("Configure is slow; the replica starts in the background", "group", name)
			return
		}
	}
}

// open locks the directory, and reads what is in it.
func (h *Host) open() (err error) {
	if _, err := h.readIdentity(); err != nil { // a refusal must not leave a journal behind
		return err
	}
	if h.journal, err = journal.Open(filepath.Join(h.config.Dir, journalName), h.config.Logger); err != nil {
		return err
	}
	h.pin = system.NewPin(h.config.Dir)
	if err = h.readDirectory(); err != nil {
		return errors.Join(err, h.journal.Close())
	}
	return nil
}

// load returns what the pings tell other hosts; see spreadLeaders.
func (h *Host) load() uint32 {
	if h.leaving.Load() {
		return math.MaxUint32
	}
	return h.leading.Load()
}

// Group returns this host's replica of a group. The result stays valid until the replica is stopped, moved or removed, and
// then returns server.ErrClosed, so call Group for each request; it is cheap. The error is [ErrNoReplica], and also wraps
// [ErrRemoved] or the reason why the replica has failed.
func (h *Host) Group(name string) (*server.Server, error) {
	g := h.group(name)
	if g.runs() {
		return g.run.Server, nil
	}

	why := g.whyNotRunning()
	if h.catalog.Group(name).IsRemoved() {
		why = ErrRemoved
	}
	return nil, fmt.Errorf("%w of group %.80q runs on this host: %w", ErrNoReplica, name, why)
}

// Groups returns the sorted names of the groups that have a replica on this host, running or not.
func (h *Host) Groups() (names []string) {
	for _, g := range h.all() {
		if g.hasReplica() {
			names = append(names, g.name)
		}
	}
	return names
}

// Stop stops this host's replica of a group, after it has transferred leadership. The replica keeps its data and its
// membership, and stays stopped until [Host.Resume], also across restarts. If ctx is done first, Stop returns its error,
// and the replica may still stop.
func (h *Host) Stop(ctx context.Context, name string) error {
	return h.exclusively(ctx, name, func(g group) error {
		switch g.State {
		case stateNew:
			g.State = stateHeld
		case stateRunning, stateStopped:
			g.State = stateStopped
		case stateHeld:
		case stateDamaged:
			return g.err
		default:
			return fmt.Errorf("%w of group %q on this host: %w", ErrNoReplica, name, g.whyNotRunning())
		}
		g.noteMembers()
		if !h.save(&g) {
			return g.err
		}
		return h.stop(&g, true)
	})
}

// Resume starts a replica that is stopped or has failed, and does nothing to one that runs. It also takes in a data
// directory that was put into Dir/groups, such as that of a single server. It refuses, with server.ErrDirectory, a
// copy of a replica on this host, and a directory that contradicts what is known of its name.
func (h *Host) Resume(ctx context.Context, name string) error {
	return h.exclusively(ctx, name, func(g group) error {
		if g.runs() {
			return nil
		}
		_ = h.stop(&g, false) // it has failed before
		if err := h.pin.Check(); err != nil {
			return err
		}
		if err := h.reload(&g); err != nil {
			return err
		}
		if err := h.eraseIfObsolete(&g); err != nil {
			return err
		}
		if !g.hasReplica() {
			return fmt.Errorf("%w of group %q on this host: %w", ErrNoReplica, name, g.whyNotRunning())
		}
		return h.start(&g)
	})
}

// Shutdown stops the host gracefully: it transfers all leadership away, and calls [Host.Close]. If ctx is done and a replica
// is still closing a second later, Shutdown returns ctx's error; Close waits for the rest.
func (h *Host) Shutdown(ctx context.Context) error {
	h.leaving.Store(true)
	resigning, cancel := context.WithTimeout(ctx, resignMax)
	defer cancel()
	each(h.all(), GroupsMax, func(g group) {
		if g.runs() {
			_ = g.run.Resign(resigning) // otherwise the group holds an election
		}
	})
	h.beginClose()
	select {
	case <-h.closed:
		return h.err
	case <-ctx.Done():
	}
	select {
	case <-h.closed:
		return h.err
	case <-time.After(time.Second):
		return fmt.Errorf("multiraft: still closing: %w", ctx.Err())
	}
}

// Close stops all replicas without transferring leadership, and returns when all goroutines have exited. It leaves an
// ordinary data directory for each group. Close is idempotent.
func (h *Host) Close() error {
	h.beginClose()
	<-h.closed
	return h.err
}

func (h *Host) beginClose() {
	h.closing.Do(func() {
		h.mu.Lock()
		h.cancel()
		h.mu.Unlock()
		go func() {
			defer close(h.closed)
			defer logqueue.Of(h.config.Logger).Flush()
			h.mux.Close()
			var mu sync.Mutex
			each(h.all(), GroupsMax, func(g group) { // an operation that is stuck delays only its own group
				release, _ := h.acquire(context.Background(), g.name)
				defer release()
				g = h.group(g.name)
				err := h.stop(&g, false)
				mu.Lock()
				defer mu.Unlock()
				h.err = errors.Join(h.err, err)
			})
			h.running.Wait()
			for _, g := range h.all() { // those that were being created
				h.err = errors.Join(h.err, h.stop(&g, false))
			}
			_ = h.saveCatalog() // otherwise this copy is merely behind
			h.err = errors.Join(h.err, h.journal.Close())
		}()
	})
}

// group returns the current state of a group, which has no State if this host does not know it.
func (h *Host) group(name string) group {
	h.mu.RLock()
	defer h.mu.RUnlock()
	g := h.groups[name]
	g.name = name
	return g
}

// all returns the groups in the order of their names.
func (h *Host) all() []group {
	h.mu.RLock()
	defer h.mu.RUnlock()
	all := make([]group, 0, len(h.groups))
	for _, name := range slices.Sorted(maps.Keys(h.groups)) {
		all = append(all, h.groups[name])
	}
	return all
}
