package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/logqueue"
	"github.com/seaworthy-raft/seaworthy/internal/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/recorder"
	"github.com/seaworthy-raft/seaworthy/server/internal/shortage"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// Server is a running replica, created by [Start]. Its methods are safe for concurrent use.
type Server struct {
	config   Config
	logger   *slog.Logger
	ownLog   *logqueue.Queue // stays empty if Config.Logger has a queue, which its owner then flushes
	dir      *datadir.Dir
	files    *shortage.Dir // wraps the files of the log
	dialsTCP bool          // Config.Dial is the default
	storage  datadir.Storage
	resumed  replica.Options // with which the replica has started
	markers  bool            // most snapshots have no data; see replica.Persistent
	process  uint64          // random
	founders uint32          // see transport.Hello
	clock    clock           // the loop has its own
	seat     *serverenv.Seat // nil unless a multiraft.Host runs the replica

	peers      *transport.Transport
	recorder   *recorder.Recorder // or nil
	observers  observers
	measures   Measures
	meter      backpressure.Meter
	calls      sync.Pool // of *call
	inbox      inbox
	disk       disk
	machine    machine
	versions   versions
	comparison comparison
	founding   founding
	addresses  addressBook
	shortages  shortage.Tracker
	readers    snapshotReaders
	retaining  sync.Once          // starts retainSnapshots
	prune      chan struct{}      // there may be too many backup files; capacity 1
	retained   chan core.Snapshot // the latest snapshot that is not yet a backup file; capacity 1

	tuning      atomic.Pointer[Tuning] // replaces those fields of config
	moving      atomic.Bool            // Config.Address is not in the membership yet
	leaderClock atomic.Pointer[leaderClock]

	// Published by the loop.
	membership atomic.Pointer[membership]
	leadership atomic.Pointer[leadership]
	outpaced   atomic.Pointer[[]core.ReplicaID]
	unfit      atomic.Pointer[string]
	stuck      atomic.Bool   // see fitness.Verdict
	iterating  atomic.Int64  // when the current iteration began, as the time since clock.start; zero between iterations
	committed  atomic.Uint64 // the commit index
	lost       atomic.Bool   // see core.Status.Lost
	empty      atomic.Bool   // the replica has neither a term nor an entry

	snapshotIndex atomic.Uint64 // of the latest snapshot
	snapshotBytes atomic.Int64  // its size before compression
	verifying     chan struct{} // a lock; see awaitRead
	opening       chan struct{} // a semaphore for backups, likewise

	superseded atomic.Pointer[error] // why the replica must stop; see founding.go
	marked     chan struct{}         // closed once the data directory records that

	stop    context.CancelFunc // cancels context
	context context.Context
	running sync.WaitGroup // all goroutines but the loop's and the transport's
	closed  chan struct{}  // no more requests
	closing sync.Once
	done    chan struct{} // closed when the loop has exited
	err     error         // why it exited; valid once done is closed
}

// ErrDirectory means that the data directory cannot be used, for example because it belongs to another replica or its
// log is corrupt. Restarting will not help. The wrapping error gives the cause and the remedy.
var ErrDirectory = datadir.ErrRefused

// Start opens the data directory and starts a replica. It returns once the log has been read; the replica connects to
// its peers and catches up in the background. To wait for that, call [Server.Barrier] until it succeeds; it returns
// [ErrNotLeader] while no leader is known. Call [Server.Shutdown] or [Server.Close] to stop the replica.
//
// An error that matches [ErrDirectory] is permanent.
func Start(c Config) (_ *Server, err error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	dialsTCP := c.Dial == nil
	c.setDefaults()
	c.env.System = system.At(c.Dir)
	ownLog := new(logqueue.Queue)
	c.Logger = ownLog.Wrap(c.Logger)
	c.env.Log = logqueue.Of(c.Logger)
	s := &Server{
		ownLog:   ownLog,
		dialsTCP: dialsTCP, retained: make(chan core.Snapshot, 1), prune: make(chan struct{}, 1),
		config: c, logger: c.Logger.With("replica", c.ID), process: rand.Uint64(), clock: startClock(c.env.System),
		closed: make(chan struct{}), done: make(chan struct{}), marked: make(chan struct{}),
		verifying: make(chan struct{}, 1), opening: make(chan struct{}, backupOpensMax),
	}
	s.context, s.stop = context.WithCancel(context.Background())
	_ = s.Tune(c.Tuning()) // Check has accepted it
	s.shortages.Logger = s.logger
	s.measures.log = c.env.Log
	s.addresses.init(c.Founding)
	s.seat = c.env.Seat
	s.inbox.seat = s.seat
	s.inbox.init(c.Limits.UnappliedBytes)
	s.inbox.auditor = newAuditor(s)
	s.peers = transport.New(s.context, transport.Config{Listener: c.Listener, Dial: c.Dial, Uptime: s.uptime, Tick: c.Tick, Seat: s.seat,
		DriftPPM: c.LeaseDriftPPM, QueueBytes: queueBytes, Logger: s.logger,
		PublicError: helloErrorOf}, peerHandler{s})
	s.disk.queue.init()
	s.machine.queue.init()
	s.versions.init(c.Machine)
	s.leadership.Store(s.newLeadership(0, 0))

	l := &loop{s: s, tick: c.Tick}
	l.replica, err = s.open(l)
	if err != nil {
		s.closeListener()
		if s.storage != nil {
			_ = s.storage.Close()
		}
		if s.dir != nil {
			_ = s.dir.Close()
		}
		s.ownLog.Flush()
		return nil, err
	}
	_, boot := s.storage.Identity()
	s.dir.NoteStarted(boot, s.logger)
	l.chunks = transport.NewChunkSource(s.storage, s.chunkFailed)
	st := l.replica.Core().Status()
	s.empty.Store(st.Term == 0 && st.Last.Index == 0)
	s.committed.Store(uint64(st.Commit))
	s.snapshotIndex.Store(uint64(st.Snapshot.Index))
	if founders := l.replica.Core().Configuration(); s.empty.Load() {
		s.founding.begin(c.ID, &founders)
	}
	s.noteMembers(l.replica.Core())
	s.disk.s, s.machine.s, s.machine.applied = s, s, max(st.Applied, l.replica.Ahead())
	l.beginSpace()
	s.files.Started.Store(true)
	l.clock = startClock(c.env.System)
	l.clock.start = s.seat.Align(l.clock.start, c.Tick)
	s.registerBudgets()
	s.running.Go(s.disk.run)
	s.running.Go(s.machine.run)
	s.peers.Start()
	if s.recorder != nil {
		s.recorder.Open()
		s.running.Go(s.recorder.Run)
	}
	if s.moving.Load() {
		s.running.Go(s.move)
	}
	if s.seat != nil {
		s.seat.Replica = hosted{s, s.peers}
	}
	go l.run()
	return s, nil
}

// Cluster returns Config.Cluster.
func (s *Server) Cluster() core.ClusterID { return s.config.Cluster }

// Tick returns the duration of a tick, which is also the unit of log time.
func (s *Server) Tick() time.Duration { return s.config.Tick }

// uptime returns the time since startup. Unlike the loop's clock, it is safe to call from any goroutine.
func (s *Server) uptime() time.Duration {
	c := s.clock
	c.wake()
	return c.now()
}

func (s *Server) noteBadMessage(from core.ReplicaID, err error) {
	s.logger.Error("invalid message from a peer", "peer", from, "error", err)
}

// Done returns a channel that is closed when the replica has stopped, either through [Server.Close] or because it has
// failed, for example on a disk error. A failed replica does not recover: exit the process and restart it.
func (s *Server) Done() <-chan struct{} { return s.done }

// Err returns the error that made the replica fail. It returns nil while the replica runs, and after a normal Close.
func (s *Server) Err() error {
	select {
	case <-s.done:
		return s.err
	default:
		return nil
	}
}

// loopExited is called by the loop as its last action.
func (s *Server) loopExited(halted error) {
	s.forgetLeader(halted != nil)
	if s.superseded.Load() != nil { // the process may exit as soon as Done is closed
		<-s.marked
	}
	if errors.Is(halted, replica.ErrForeignState) {
		halted = s.refuse(halted, s.resumed.Applied)
	}
	if h, ok := errors.AsType[*replica.HaltError](halted); ok && h.Reason == replica.HaltStateMachine && s.resumed.Persistent {
		halted = fmt.Errorf("%w. If the state machine's files are corrupt, and a restart does not rebuild them, get the state "+
			"from the other replicas (the command refetch, or server.Refetch)", halted)
	}
	if halted != nil {
		s.err = fmt.Errorf("server: replica %d has failed: %w", s.config.ID, halted)
		s.logger.Error("the replica has failed", "error", halted)
		s.ownLog.Flush()
	}
	close(s.done)
}

// Resign transfers leadership away if this replica is the leader, and keeps it from campaigning again until it
// restarts. If ctx is done before the transfer completes, the other replicas hold a normal election. The replica keeps
// serving requests until it is closed.
func (s *Server) Resign(ctx context.Context) error {
	for ; ; sleep(ctx, s.config.Tick) {
		_, err := s.execute(ctx, request{kind: requestResign})
		switch refused, ok := errors.AsType[*RefusedError](err); {
		case ok && (refused.Reason == core.RefusedTransferring || errors.Is(err, ErrBusy)): // it has not resigned yet
		case ok || errors.Is(err, ErrClosed):
			return nil // there is no replica to transfer to
		default:
			return err
		}
	}
}

// Shutdown stops the replica gracefully: it calls [Server.Resign] and then [Server.Close]. The cluster fails over
// without waiting for an election timeout.
//
// Shutdown returns at most a second after ctx is done. If the state machine or the disk is still stuck in a call by
// then, Shutdown returns ctx's error, and the replica finishes closing in the background; Close waits for that.
func (s *Server) Shutdown(ctx context.Context) error {
	resigned := s.Resign(ctx)
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	select {
	case err := <-closed:
		return errors.Join(resigned, err)
	case <-ctx.Done():
	}
	grace := time.NewTimer(closeGrace)
	defer grace.Stop()
	select {
	case err := <-closed:
		return errors.Join(resigned, err)
	case <-grace.C:
		return fmt.Errorf("server: the state machine or the disk is stuck; still closing: %w", ctx.Err())
	}
}

// closeGrace is how long Shutdown waits for the final fsync after its context is done.
const closeGrace = time.Second

// isClosed reports whether c is closed. c must be a channel that is never sent on.
func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// sleep returns after d, or when ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}

// Close stops the replica immediately, without transferring leadership. It syncs the log, and returns when all
// goroutines have exited. The state machine finishes only the command that it is applying. Pending writes fail with
// [ErrUnknown] or [ErrClosed]. Close is idempotent.
func (s *Server) Close() (err error) {
	s.closing.Do(func() {
		close(s.closed)
		<-s.done
		s.stop()
		s.closeListener()
		s.disk.queue.close()
		s.machine.queue.close()
		if s.recorder != nil {
			s.recorder.Close()
		}
		s.peers.Wait()
		s.running.Wait()
		s.observers.close()
		err = errors.Join(s.storage.Close(), s.dir.Close())
		s.ownLog.Flush()
	})
	return err
}
