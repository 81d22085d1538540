package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/hosttest"
	"github.com/seaworthy-raft/seaworthy/internal/host/audit"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// checkedObserver passes a server's inputs and messages to package hosttest.
type checkedObserver struct {
	*hosttest.Process
	t *testing.T
}

func (o checkedObserver) Sending(m *core.Message, _ core.EntryID)              { o.Sent(m) }
func (o checkedObserver) Broken(_ audit.Rule, detail string)                   { o.t.Error(detail) }
func (checkedObserver) Persisted(core.Term, core.EntryID)                      {}
func (checkedObserver) Replying(core.EntryID, []core.ReplicaID)                {}
func (checkedObserver) Reported(*core.Status)                                  {}
func (checkedObserver) Applied(core.Index)                                     {}
func (checkedObserver) Saved(core.Index, []byte)                               {}
func (checkedObserver) Configured(*core.Configuration, bool, []core.ReplicaID) {}
func (checkedObserver) Restoring()                                             {}
func (checkedObserver) Stopping()                                              {}
func (checkedObserver) Answered(error, time.Duration)                          {}
func (checkedObserver) Malformed(core.ReplicaID, error)                        {}

// checkedStorage is a replica.Memory whose syncs take time, and are read back.
type checkedStorage struct {
	check    *hosttest.Process
	syncTime time.Duration
	powerOff atomic.Bool
	// restoring is the index of the snapshot that was opened last.
	restoring atomic.Uint64

	mu     sync.Mutex
	memory *replica.Memory
}

func (s *checkedStorage) Open() (replica.Opened, error) { return s.memory.Open() }

func (s *checkedStorage) Append(w *replica.Write) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memory.Append(w)
}

func (s *checkedStorage) Sync(upTo uint64) error {
	time.Sleep(s.syncTime)
	if s.powerOff.Load() {
		return errors.New("the power is off")
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.memory.Sync(upTo)
	s.check.Synced(func() (core.State, error) {
		disk := s.memory.Clone()
		disk.PowerLoss(0, 0)
		opened, err := disk.Open()
		return opened.State, err
	})
	return err
}

func (s *checkedStorage) SaveSnapshot(at *core.Snapshot, source io.WriterTo) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memory.SaveSnapshot(at, source)
}

func (s *checkedStorage) ReadSnapshot(at *core.Snapshot, offset uint64, p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memory.ReadSnapshot(at, offset, p)
}

func (s *checkedStorage) OpenSnapshot(at *core.Snapshot) (io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restoring.Store(uint64(at.Index))
	return s.memory.OpenSnapshot(at)
}

// checkedMachine is a hash of its commands.
type checkedMachine struct {
	storage *checkedStorage
	hash    uint64
}

func (m *checkedMachine) Apply(index, _ uint64, command, reply []byte) []byte {
	m.hash = digest.Bytes(m.hash, command)
	m.storage.check.Applied(core.Index(index), m.Digest)
	return reply
}

func (m *checkedMachine) Restore(r io.Reader) error {
	err := binary.Read(r, binary.BigEndian, &m.hash)
	m.storage.check.Restored(core.Index(m.storage.restoring.Load()), m.Digest)
	return err
}

func (m *checkedMachine) Snapshot() io.WriterTo {
	return strings.NewReader(string(binary.BigEndian.AppendUint64(nil, m.hash)))
}

func (m *checkedMachine) Query(_, reply []byte) []byte { return reply }
func (m *checkedMachine) Digest() uint64               { return m.hash }

// checkedLab is a lab whose servers run under package hosttest.
type checkedLab struct {
	*lab
	*rand.Rand
	checker  *hosttest.Cluster
	disks    map[core.ReplicaID]*checkedStorage
	isolated atomic.Uint64
	requests sync.WaitGroup
}

func (l *checkedLab) boot(id core.ReplicaID) {
	s := &checkedStorage{check: l.checker.Process(), syncTime: time.Duration(l.IntN(30)) * time.Millisecond}
	if l.disks[id] != nil {
		s.memory = l.disks[id].memory
	}
	l.disks[id] = s

	l.start(id, func(c *Config) {
		if id > 3 {
			c.Founding = nil
		}
		c.env.Audit = audit.NewTrail(checkedObserver{s.check, l.t})
		c.Logger = slog.New(slog.DiscardHandler)
		c.Machine = &checkedMachine{storage: s}
		c.Storage = func(founding core.Configuration) (replica.Storage, error) {
			if s.memory == nil {
				s.memory = replica.NewMemory(founding)
			}
			return s, nil
		}
		c.SnapshotBytes = 400
		c.Limits = core.DefaultLimits()
		c.Limits.TrailingBytes = 0
		c.Limits.ChunkBytes = 3

		dial := c.Dial
		c.Dial = func(ctx context.Context, to string) (net.Conn, error) {
			isolated := l.isolated.Load()
			if isolated == uint64(id) || fmt.Sprint(isolated) == to {
				return nil, errors.New("no route")
			}
			return dial(ctx, to)
		}
	})
}

// act makes one random move at a random replica.
func (l *checkedLab) act() {
	id := core.ReplicaID(1 + l.IntN(len(l.disks)))
	s, ctx := l.servers[id], l.within(500*time.Millisecond)
	command := fmt.Append(nil, l.Uint64())

	// Requests may fail, because of the faults.
	switch n := l.IntN(100); {
	case n < 60:
		l.requests.Go(func() { _, _ = s.Submit(ctx, command) })
	case n < 72:
		l.requests.Go(func() { _, _ = s.Read(ctx, nil, Linearizable) })
	case n < 78:
		l.requests.Go(func() { _, _ = s.SubmitTransfer(ctx, id) })
	case n < 84:
		add := core.Operation{Kind: confchange.AddVoter, ID: 4, Address: "4"}
		l.requests.Go(func() { _, _ = s.SubmitChange(ctx, core.Change{Operations: []core.Operation{add}}) })
	case n < 88:
		l.isolated.Store(uint64(id))
		for other := range l.disks {
			l.net.cut(fmt.Sprint(id), fmt.Sprint(other))
		}
	case n < 92:
		l.isolated.Store(0)
	case n < 94:
		l.stop(id)
		l.boot(id)
	default:
		disk := l.disks[id]
		disk.powerOff.Store(true)
		_ = s.Close() // its last sync may have failed
		logs, hardStates := disk.memory.Unsynced()
		disk.memory.PowerLoss(l.IntN(logs+1), l.IntN(hardStates+1))
		l.boot(id)
	}
}

// A seed draws 60 moves, about 25 ms of simulated time apart, for three founders and a fourth server: writes, reads,
// transfers, a membership change, isolation, restarts and power loss. It does not fix the order of goroutines.
// With -short, which suits the race detector, it draws 12 moves.
func TestServerKeepsTheHostContract(t *testing.T) {
	moves := 60
	if testing.Short() {
		moves = 12
	}
	seeds := testsize.Scale[uint64](3, 10, 1000)
	unseen := map[string]uint64{}
	for seed := uint64(1); seed <= seeds && !t.Failed(); seed++ {
		inLab(t, func(lab *lab) {
			l := &checkedLab{lab: lab, Rand: rand.New(rand.NewPCG(seed, 0)), disks: map[core.ReplicaID]*checkedStorage{}}
			l.checker = hosttest.New(func(rule, format string, args ...any) {
				l.t.Errorf("seed %d: %s: %s", seed, rule, fmt.Sprintf(format, args...))
			})
			for id := core.ReplicaID(1); id <= 4; id++ {
				l.boot(id)
			}
			_, err := l.servers[1].Submit(l.within(time.Minute), []byte("first"))
			if err != nil && !errors.Is(err, ErrUnknown) {
				l.t.Fatalf("seed %d: %v", seed, err)
			}

			for range moves {
				l.act()
				time.Sleep(time.Duration(l.IntN(50)) * time.Millisecond)
			}
			l.isolated.Store(0)
			l.requests.Wait()
			for _, line := range l.checker.Unseen() {
				unseen[line]++
			}
		})
	}

	for line, n := range unseen {
		t.Logf("in %d of %d seeds, %s", n, seeds, line)
	}
	for _, line := range []string{"Stored As Written: Synced was never called", "Same State: no digests were compared"} {
		if unseen[line] == seeds {
			t.Errorf("in all seeds, %s", line)
		}
	}
}
