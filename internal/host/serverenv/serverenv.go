// Package serverenv declares the environment of a server, [Env], and what a replica shares with the others in a
// multiraft.Host: budgets, a time base and connections. A replica that runs alone has a nil [Seat], whose methods change
// nothing.
package serverenv

import (
	"context"
	"math/bits"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
)

// Seat is one replica's place in a host.
type Seat struct {
	Budgets *Budgets
	// Epoch is the host's start. Timers that are aligned to it fire together, and their messages share packets.
	Epoch time.Time
	// Moved is set if the replica was made a member at an earlier address of its host. Only its first start needs that.
	Moved bool
	// Replica is set by server.Start.
	Replica Replica
	// Retired is set once a peer has refused the replica as a former member. Doubted is set when a peer's host has removed
	// the group, or has another one of that name. The host verifies both before it gives the replica up.
	Retired, Doubted atomic.Bool
	// Outdated is set once a peer has refused the replica because it has met a later start of the same data directory.
	Outdated atomic.Bool

	pressed atomic.Bool // see NoteLogPressure
	tie     tie
}

// Replica shows the host a replica without waiting for its event loop.
type Replica interface {
	// View is cheap enough to call every second for every group.
	View() View
	// HasMet reports whether the replica knows that a member has run, and thus has votes to remember.
	HasMet(id core.ReplicaID) bool
	// RecoveryIndex returns where the latest recovery from the loss of quorum that the replica follows has continued the
	// log, or zero.
	RecoveryIndex() core.Index
	// LogID returns the ID of the replica's log, which a copy of its directory shares.
	LogID() logtail.Life
	// Take takes over an inbound stream, unless the replica is busy or closed.
	Take(c net.Conn) bool
	// CheckConns must be called about once a second, and returns false once the replica is closed.
	CheckConns() bool
	// SetForwarding decides whether the replica forwards requests, or refuses them because it is about to be closed.
	SetForwarding(on bool)
	// FinishForwarding turns forwarding off, and waits for the outcomes of the requests that have been forwarded.
	FinishForwarding(ctx context.Context)
}

// View is what a replica has published. The caller must not modify it.
type View struct {
	// Leader is zero unless this replica leads, or is connected to the leader.
	Leader            core.ReplicaID
	Term              core.Term
	Latest, Committed *core.Configuration
	// Commit and Lost are as in core.Status.
	Commit core.Index
	Lost   bool
	// Joining is set if this is the replica's first boot, and core.Raft.Joining has held ever since.
	Joining bool
}

// Stream is a connection that shares a socket with those of other groups. The socket's owner checks its health.
type Stream interface {
	// TryWrite writes as much of b as it can without waiting.
	TryWrite(b []byte) int
	// Linger allows the next TryWrite to wait a millisecond for those of other groups.
	Linger()
	// Congested reports whether what is written now may wait behind the bulk data of other groups.
	Congested() bool
	// Echo returns the latest reading of the other host's clock, and when it was requested and received.
	Echo() (sent, received, theirs time.Duration)
	// WhenReadable calls f once, on a new goroutine, as soon as a Read would not block.
	WhenReadable(f func())
}

// Align returns the latest time up to t that is a whole number of intervals after the epoch.
func (s *Seat) Align(t time.Time, interval time.Duration) time.Time {
	if s == nil {
		return t
	}
	return t.Add(-(t.Sub(s.Epoch) % interval))
}

const (
	// queuesLog2 is the binary logarithm of the number of groups whose queues have their full size. More groups divide
	// that much memory.
	queuesLog2 = 4
	// LogBytesMin is the least log memory with which a replica works.
	LogBytesMin = 1 << 20
	// diskFactor is how many times its log memory a group's log may take on disk, where each sync writes whole blocks.
	diskFactor = 4

	// SnapshotsMax bounds the snapshots that a host saves at once, and likewise those that it sends to one other host. As many
	// again may be saved for groups whose logs are filling up.
	SnapshotsMax = 4
	// A save keeps its turn for at most saveLease, and a transfer for sendLease after its last progress. A few stuck state
	// machines or followers therefore cannot keep all other groups from their snapshots.
	saveLease = 10 * time.Second
	sendLease = 5 * time.Second
	// pressedLease is saveLease for a group whose log is filling up. A waiting save checks for that every pressureInterval.
	pressedLease     = time.Second
	pressureInterval = 100 * time.Millisecond

	// The groups of a host together begin one overlapping ReadIndex round per readRoundInterval, and may use up the budget
	// of readRoundBurst in advance.
	readRoundInterval = 250 * time.Microsecond
	readRoundBurst    = 8 * time.Millisecond

	// shortageLease is how long a group's lack of disk space counts after it was last noted.
	shortageLease = 5 * time.Second
)

// Budgets divides a host's resources among its groups. Shares only shrink while the host runs.
type Budgets struct {
	logBytes     uint64
	shift        atomic.Int32 // the binary logarithm of the largest number of groups so far, rounded up
	saves        chan struct{}
	pressedSaves chan struct{}
	shortUntil   atomic.Int64 // since the epoch; see NoteShortage

	mu    sync.Mutex
	sends []transfer
	// roundsUntil is the time since the epoch up to which the budget of TakeReadRound is spent.
	roundsUntil time.Duration
}

// transfer is a snapshot that is being sent.
type transfer struct {
	from     *Seat
	to       core.ReplicaID
	host     string // the address of to
	snapshot core.EntryID
	offset   uint64
	at       time.Time
}

// NewBudgets returns the budgets of a host whose logs may take logBytes of memory.
func NewBudgets(logBytes uint64) *Budgets {
	return &Budgets{logBytes: logBytes, saves: make(chan struct{}, SnapshotsMax),
		pressedSaves: make(chan struct{}, SnapshotsMax)}
}

// Saving reports whether a snapshot holds a turn to be saved.
func (b *Budgets) Saving() bool { return len(b.saves)+len(b.pressedSaves) > 0 }

// Divide makes the shares small enough for that many groups. It must not be called concurrently with itself.
func (b *Budgets) Divide(groups int) {
	b.shift.Store(max(b.shift.Load(), int32(bits.Len(uint(max(groups, 1)-1)))))
}

// Queue returns the bound of a queue that has the given one in a replica that runs alone.
func (s *Seat) Queue(bytes int) int {
	if s == nil {
		return bytes
	}
	return bytes >> max(s.Budgets.shift.Load()-queuesLog2, 0)
}

// Idle lengthens the interval of work that an idle replica does only in case it is asked.
func (s *Seat) Idle(interval time.Duration) time.Duration {
	if s == nil || s.Budgets.shift.Load() <= queuesLog2 {
		return interval
	}
	return 8 * interval
}

// LogMemory lowers Config.LogMemoryBytes to the group's share.
func (s *Seat) LogMemory(bytes uint64) uint64 {
	if s == nil {
		return bytes
	}
	return min(bytes, max(s.Budgets.logBytes>>s.Budgets.shift.Load(), LogBytesMin))
}

// LogOnDisk lowers Config.SnapshotBytes to the group's share.
func (s *Seat) LogOnDisk(bytes uint64) uint64 {
	if share := s.LogMemory(bytes); share < bytes/diskFactor {
		return share * diskFactor
	}
	return bytes
}

// TakeReadRound reports whether the replica may begin a ReadIndex round while another is in flight. Otherwise its reads
// wait, and share the next round.
func (s *Seat) TakeReadRound() bool {
	if s == nil {
		return true
	}

	b, now := s.Budgets, time.Since(s.Epoch)
	b.mu.Lock()
	defer b.mu.Unlock()
	ahead := max(b.roundsUntil-now, 0)
	if ahead >= readRoundBurst {
		return false
	}
	b.roundsUntil = now + ahead + readRoundInterval
	return true
}

// NoteShortage tells the other groups that the replica lacks disk space. It must be repeated while that lasts.
func (s *Seat) NoteShortage() {
	if s != nil {
		s.Budgets.shortUntil.Store(int64(time.Since(s.Epoch) + shortageLease))
	}
}

// DiskIsShort reports whether a group of the host has lately lacked disk space.
func (s *Seat) DiskIsShort() bool {
	return s != nil && int64(time.Since(s.Epoch)) < s.Budgets.shortUntil.Load()
}

// NoteLogPressure says whether the replica will soon refuse writes unless it saves a snapshot.
func (s *Seat) NoteLogPressure(pressed bool) {
	if s != nil && s.pressed.Load() != pressed {
		s.pressed.Store(pressed)
	}
}

// AwaitSave waits until the replica may save a snapshot, or stop is closed. The caller must call done after the save. A
// replica whose log is filling up does not wait behind saves that can wait, such as those of backups.
func (s *Seat) AwaitSave(stop <-chan struct{}) (done func()) {
	if s == nil {
		return func() {}
	}

	for {
		var pressedSaves chan struct{}
		if s.pressed.Load() {
			pressedSaves = s.Budgets.pressedSaves
		}
		select {
		case s.Budgets.saves <- struct{}{}:
			return Lease(s.Budgets.saves, saveLease)
		case pressedSaves <- struct{}{}:
			return Lease(pressedSaves, pressedLease)
		case <-time.After(pressureInterval):
		case <-stop:
			return func() {}
		}
	}
}

// Lease frees a slot that the caller has taken, when done is called or after limit. Work that is stuck thus keeps no slot.
func Lease(slots chan struct{}, limit time.Duration) (done func()) {
	timer := time.AfterFunc(limit, func() { <-slots })
	return func() {
		if timer.Stop() {
			<-slots
		}
	}
}

// Withholds sees each message that the replica sends. It reports whether m is a chunk of a snapshot that must wait for its turn;
// the core sends it again.
func (s *Seat) Withholds(m *core.Message) bool {
	if s == nil {
		return false
	}
	s.tie.noteSent(m)
	if m.Kind != core.KindInstallSnapshot {
		return false
	}
	c, b, now := m.InstallSnapshot, s.Budgets, time.Now()
	if c.Length == 0 || uint64(c.Length) == c.Snapshot.Size { // no more than an ordinary message
		return false
	}
	host := s.Replica.View().Latest.Member(m.To).Address

	b.mu.Lock()
	defer b.mu.Unlock()
	b.sends = slices.DeleteFunc(b.sends, func(t transfer) bool { return now.Sub(t.at) >= sendLease })
	this := transfer{s, m.To, host, c.Snapshot.EntryID, c.Offset, now}
	i := slices.IndexFunc(b.sends, func(t transfer) bool { return t.from == s && t.to == m.To })
	switch last := c.Offset+uint64(c.Length) == c.Snapshot.Size; {
	case i < 0 && b.sendsTo(host) >= SnapshotsMax:
		return true
	case i < 0 && !last:
		b.sends = append(b.sends, this)
	case i >= 0 && last:
		b.sends = slices.Delete(b.sends, i, i+1)
	case i >= 0 && (this.snapshot != b.sends[i].snapshot || this.offset > b.sends[i].offset):
		b.sends[i] = this
	}
	return false
}

// sendsTo counts the transfers to a host. Each host has its own turns, so that a slow one delays no other.
func (b *Budgets) sendsTo(host string) (n int) {
	for _, t := range b.sends {
		if t.host == host {
			n++
		}
	}
	return n
}
