package server

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Config says how to run a replica. ID, Cluster, Dir, Machine and Listener must be set.
type Config struct {
	// ID names this replica in its cluster, forever: it is never given to another one, nor used again with another
	// directory.
	ID core.ReplicaID
	// Cluster is a random number that all replicas of the cluster have in common, and no other cluster has.
	Cluster core.ClusterID
	// Dir is where the replica keeps its data. It is made if there is none.
	Dir string
	// Founding are the members that found the cluster, the same on each of them. It matters only at the first start. A
	// replica without it waits until it is added: see Server.Change. The first word of an address is for peers; what
	// follows, for example where clients find this member, is told to those who ask for a leader.
	Founding []core.Member
	// ForbidFounding makes Start refuse an empty directory if Founding is set. Set it after the first start: a majority of
	// founders that lose their data while the others are unreachable would otherwise found the cluster again, empty.
	ForbidFounding bool
	// Machine is the state machine, new and empty. Nobody else may use it from now on.
	Machine replica.StateMachine
	// Listener accepts the connections of peers. Start takes it over.
	Listener net.Listener
	// Dial opens a connection to a peer; nil: over TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Tick is the unit of time; zero: 10 ms. ElectionTicks and HeartbeatTicks are as in core.Config, and zero: 30 and 5.
	// All replicas of a cluster have the same.
	Tick                          time.Duration
	ElectionTicks, HeartbeatTicks uint32
	// LeaseDriftPPM is by how many parts per million one replica's clock may be faster than another's; zero: nobody
	// knows, and there are no reads by lease.
	LeaseDriftPPM uint32
	// Limits bound memory and messages; zero: core.DefaultLimits.
	Limits core.Limits
	// SnapshotBytes is how long the log on disk gets until there is another snapshot; zero: 64 MiB. It gets longer than that only if
	// the latest snapshot is, so that snapshots take no more of the disk's time than the log. A start reads all of it.
	SnapshotBytes uint64
	// Record, unless it is empty, is a directory for recordings of what this replica's core is told: simrun replay repeats
	// them, step by step. There are three at most, one for each of the latest starts, each of up to 1 GiB.
	Record string
	// Logger gets what an operator should know; nil: nobody does.
	Logger *slog.Logger
}

// Server runs one replica.
type Server struct {
	config   Config
	logger   *slog.Logger
	identity *identity
	dir      *osfs.Dir
	storage  *wal.Log
	process  uint64       // random
	founders uint32       // see hello
	clock    clock        // since the start; the loop has another one
	apart    atomic.Int32 // peers whose clocks differ too much for reads by lease

	recorder  *recorder // or nil
	observers observers
	measures  Measures
	calls     sync.Pool // of *call
	inbox     inbox
	disk      disk
	machine   machine
	versions  versions
	founding  founding

	// Published by the loop.
	membership atomic.Pointer[membership]
	leadership atomic.Pointer[leadership]
	committed  atomic.Uint64 // the commit index
	empty      atomic.Bool   // the replica has neither a term nor an entry

	superseded atomic.Pointer[error] // why the replica must stop; see founding.go

	mu    sync.Mutex
	links map[core.ReplicaID]*link
	conns map[*conn]bool

	stop    context.CancelFunc // ends everything
	context context.Context
	running sync.WaitGroup // all goroutines but the loop's
	closed  chan struct{}  // no more requests
	closing sync.Once
	done    chan struct{} // the loop has ended
	err     error         // why; read it after done
}

// linksMax is how many replicas are remembered that this one has heard of.
const linksMax = 1024

// ErrDirectory: the data directory is refused as it is, and will be at the next start too. The rest of the error says why, and
// what to do.
var ErrDirectory = errors.New("server: the data directory is refused")

// Check returns everything that is wrong with the configuration.
func (c *Config) Check() error {
	var wrong []error
	add := func(bad bool, what string) {
		if bad {
			wrong = append(wrong, errors.New("server: "+what))
		}
	}
	add(c.ID == 0, "no ID")
	add(c.Cluster == 0, "no Cluster")
	add(c.Dir == "", "no Dir")
	add(c.Machine == nil, "no Machine")
	add(c.Listener == nil, "no Listener")
	add(c.Tick < 0, "Tick is negative")
	founder := func(m core.Member) bool { return m.ID == c.ID }
	add(len(c.Founding) > 0 && !slices.ContainsFunc(c.Founding, founder), "this replica is not among the Founding members")
	return errors.Join(wrong...)
}

func (c *Config) setDefaults() {
	if c.Dial == nil {
		c.Dial = dialTCP
	}
	if c.Tick == 0 {
		c.Tick = 10 * time.Millisecond
	}
	if c.ElectionTicks == 0 {
		c.ElectionTicks = 30
	}
	if c.HeartbeatTicks == 0 {
		c.HeartbeatTicks = 5
	}
	if c.Limits == (core.Limits{}) {
		c.Limits = core.DefaultLimits()
		c.Limits.TrailingBytes = 1 << 20 // on disk it may be a hundred times as much
	}
	if c.SnapshotBytes == 0 {
		c.SnapshotBytes = 64 << 20
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

// founding returns the founding members in the form of the log.
func (c *Config) founding() (f core.Configuration) {
	for _, m := range slices.SortedFunc(slices.Values(c.Founding), func(a, b core.Member) int { return cmp.Compare(a.ID, b.ID) }) {
		f.Voters = append(f.Voters, m.ID)
		if m.Address != "" || m.Priority != 0 {
			f.Members = append(f.Members, m)
		}
	}
	return f
}

// Start starts a replica. It returns as soon as the disk has been read; the replica then catches up by itself.
func Start(c Config) (_ *Server, err error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	c.setDefaults()
	s := &Server{
		config: c, logger: c.Logger.With("replica", c.ID), process: rand.Uint64(), clock: startClock(),
		links: map[core.ReplicaID]*link{}, conns: map[*conn]bool{},
		closed: make(chan struct{}), done: make(chan struct{}),
	}
	s.context, s.stop = context.WithCancel(context.Background())
	s.inbox.init(c.Limits.UnappliedBytes)
	s.disk.queue.init()
	s.machine.queue.init()
	s.versions.init(c.Machine)
	s.leadership.Store(&leadership{ended: make(chan struct{})})

	l := &loop{s: s, tick: c.Tick}
	if l.replica, err = s.open(l); err != nil {
		_ = c.Listener.Close()
		if s.storage != nil {
			_ = s.storage.Close()
		}
		if s.dir != nil {
			_ = s.dir.Close()
		}
		return nil, err
	}
	st := l.replica.Core().Status()
	s.empty.Store(st.Term == 0 && st.Last.Index == 0)
	if founders := l.replica.Core().Configuration(); s.empty.Load() {
		s.founding.begin(c.ID, &founders)
	}
	s.noteMembers(l.replica.Core())
	s.disk.identity, s.disk.versions, s.machine.versions, s.machine.applied = s.identity, &s.versions, &s.versions, st.Applied
	s.disk.storage, s.disk.inbox, s.disk.logger = s.storage, &s.inbox, s.logger
	s.disk.logBytesMax = int64(c.SnapshotBytes)
	s.machine.state, s.machine.inbox = c.Machine, &s.inbox
	s.disk.measure, s.machine.measure = &s.measures, &s.measures
	l.clock = startClock()
	for _, run := range []func(){s.disk.run, s.machine.run, s.accept, s.lookAfter} {
		s.running.Go(run)
	}
	if s.recorder != nil {
		s.running.Go(s.recorder.run)
	}
	go l.run()
	return s, nil
}

// open starts the replica on what the data directory holds.
func (s *Server) open(host replica.Host) (*replica.Replica, error) {
	c := &s.config
	isNew, err := s.openDir()
	if err != nil {
		return nil, err
	}
	var options replica.Options // the disk says when it is time for a snapshot
	if s.identity.Fork != nil {
		if options.Applied, err = s.fork(); err != nil {
			return nil, refuseDamaged(err)
		}
	}
	var life wal.Life
	_, _ = crand.Read(life[:]) // never fails
	s.storage = wal.New(s.dir, wal.Options{New: isNew, Life: life, Founding: c.founding(), Lock: new(sync.Mutex)})
	config := core.Config{ID: c.ID, Cluster: c.Cluster, ElectionTicks: c.ElectionTicks, HeartbeatTicks: c.HeartbeatTicks,
		Jitter: rand.Uint32(), Limits: c.Limits}
	if c.Record != "" {
		s.recorder = newRecorder(c.Record, s.logger)
		options.Recorder = s.recorder
	}
	r, err := replica.New(config, options, s.storage, host)
	if err != nil {
		return nil, refuseDamaged(err)
	}
	founders := s.storage.Founding()
	s.founders = foundersOf(&founders)
	if given := c.founding(); len(given.Voters) > 0 && foundersOf(&given) != s.founders {
		s.logger.Warn("this replica was not founded with these members; they do not count, only those that its cluster has now", "given", given.Voters, "founders", founders.Voters)
	}
	if isNew {
		// From now on the directory is in use: if the log is gone later, so are the votes.
		if err := s.identity.save(); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// openDir reads the identity and locks the log, and reports whether the data directory is new.
func (s *Server) openDir() (isNew bool, err error) {
	c := &s.config
	if s.identity, isNew, err = openIdentity(c.Dir, c.Cluster, c.ID); err != nil {
		if !errors.As(err, new(*fs.PathError)) { // which may go better next time
			err = fmt.Errorf("%w: %w", ErrDirectory, err)
		}
		return false, err
	}
	log := filepath.Join(c.Dir, logName)
	switch {
	case isNew && c.ForbidFounding && len(c.Founding) > 0:
		return false, fmt.Errorf("%w: %s holds no replica, and founding a cluster is forbidden. For the first start of a new "+
			"cluster, allow it once. If replica %d has run before, it has lost its data. %s", ErrDirectory, c.Dir, c.ID, replaceAdvice)
	case isNew && isForeignLog(log):
		return false, fmt.Errorf("%w: %s holds other files; choose another data directory", ErrDirectory, log)
	case s.identity.Version > s.versions.supported:
		return false, fmt.Errorf("%w: %s needs cluster version %d, and this build supports only %d; upgrade it",
			ErrDirectory, c.Dir, s.identity.Version, s.versions.supported)
	}
	s.versions.require(s.identity.Version)
	if err := checkNotSuperseded(c.Dir); err != nil {
		return false, err
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return false, err
	}
	s.dir, err = osfs.Open(log)
	return isNew, err
}

// refuseDamaged marks the errors of the log that another start will not cure.
func refuseDamaged(err error) error {
	if errors.Is(err, wal.ErrEmpty) || errors.Is(err, replica.ErrCorrupt) || errors.Is(err, replica.ErrGap) {
		return fmt.Errorf("%w: %w", ErrDirectory, err)
	}
	return err
}

// hello returns what this replica says of itself.
func (s *Server) hello(kind helloKind, to core.ReplicaID) hello {
	life, boot := s.storage.Identity()
	return hello{version: helloVersion, kind: kind, cluster: s.config.Cluster, from: s.config.ID, to: to,
		boot: boot, process: s.process, life: life, founders: s.founders, protocol: protocolLatest}
}

// link returns the link to a peer, and makes one if there is none; nil if there are too many.
func (s *Server) link(id core.ReplicaID) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.links[id]
	if k == nil {
		if len(s.links) >= linksMax && !s.membership.Load().has(id) {
			return nil
		}
		k = &link{s: s, id: id, news: make(chan struct{}, 1), state: LinkIdle}
		s.links[id] = k
		s.running.Go(func() { k.run(s.context) })
	}
	return k
}

// Cluster returns which cluster this is.
func (s *Server) Cluster() core.ClusterID { return s.config.Cluster }

// Tick returns the length of a tick, in which log time is counted too.
func (s *Server) Tick() time.Duration { return s.config.Tick }

// uptime is the time since the start. Unlike the clock of the loop, any goroutine may ask.
func (s *Server) uptime() time.Duration {
	c := s.clock
	c.wake()
	return c.now()
}

// keep notes an open connection, so that it is looked after. It reports false if the server is closed.
func (s *Server) keep(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.context.Err() != nil {
		return false
	}
	s.conns[c] = true
	return true
}

func (s *Server) drop(c *conn) {
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
}

// lookAfter looks at all connections from time to time, and closes them at the end.
func (s *Server) lookAfter() {
	again := time.NewTicker(lookTime)
	defer again.Stop()
	for {
		ended := false
		select {
		case <-again.C:
		case <-s.context.Done():
			ended = true
		}
		s.mu.Lock()
		for c := range s.conns {
			if ended {
				_ = c.Close()
			} else {
				c.look()
			}
		}
		s.mu.Unlock()
		if ended {
			return
		}
	}
}

func (s *Server) noteBadMessage(from core.ReplicaID, err error) {
	s.logger.Error("a message that no correct replica sends", "peer", from, "error", err)
}

// Done is closed when the replica has ended: after Close, or because it has failed; Err says why. A process whose replica
// has failed should end, and start again from its disk.
func (s *Server) Done() <-chan struct{} { return s.done }

// Err returns why the replica has failed, once Done is closed; nil after Close.
func (s *Server) Err() error {
	select {
	case <-s.done:
		return s.err
	default:
		return nil
	}
}

// ended is told by the loop.
func (s *Server) ended(halted error) {
	if halted != nil {
		s.err = fmt.Errorf("server: replica %d has failed: %w", s.config.ID, halted)
		s.logger.Error("the replica has failed", "error", halted)
	}
	close(s.done)
}

// Resign hands leadership over if this replica has it, and it does not lead again. If ctx ends first, the others elect a
// leader by themselves. Requests are still answered until Close.
func (s *Server) Resign(ctx context.Context) error {
	_, err := s.ask(ctx, request{kind: requestResign})
	var refused *RefusedError
	if errors.As(err, &refused) || errors.Is(err, ErrClosed) {
		return nil // nobody to hand over to
	}
	return err
}

// Shutdown is Resign and then Close.
func (s *Server) Shutdown(ctx context.Context) error { return errors.Join(s.Resign(ctx), s.Close()) }

// Close ends the replica at once, makes durable what it has written, and returns when nothing runs any more.
func (s *Server) Close() (err error) {
	s.closing.Do(func() {
		close(s.closed)
		<-s.done
		s.stop()
		_ = s.config.Listener.Close()
		s.disk.queue.close()
		s.machine.queue.close()
		if s.recorder != nil {
			s.recorder.close()
		}
		s.running.Wait()
		s.observers.close()
		err = errors.Join(s.storage.Close(), s.dir.Close())
	})
	return err
}
