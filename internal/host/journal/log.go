package journal

import (
	"cmp"
	"errors"
	"math/bits"
	"math/rand/v2"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A Log is a wal.Log that uses a journal. It must be closed, even if it was never opened.
type Log struct {
	*wal.Log
	member member
}

// NewLog is like wal.New.
func (j *Journal) NewLog(dir vfs.Dir, o wal.Options) *Log {
	l := &Log{member: member{j: j, life: o.Life, busy: make(chan struct{}, 1)}}
	l.Log = wal.New(logtail.Dir{Dir: dir, Journal: &l.member}, o)
	l.member.log = l.Log
	j.members.Add(1)
	return l
}

// Append is wal.Log.Append.
func (l *Log) Append(w *replica.Write) error {
	l.member.lock()
	defer l.member.unlock()
	return l.Log.Append(w)
}

// Sync is wal.Log.Sync.
func (l *Log) Sync(upto uint64) error {
	l.member.lock()
	defer l.member.unlock()
	return l.Log.Sync(upto)
}

// Mark is wal.Log.Mark.
func (l *Log) Mark() error {
	l.member.lock()
	defer l.member.unlock()
	return l.Log.Mark()
}

// Trim is wal.Log.Trim.
func (l *Log) Trim() error {
	l.member.lock()
	defer l.member.unlock()
	return l.Log.Trim()
}

// Written is wal.Log.Written.
func (l *Log) Written() int64 {
	l.member.lock()
	defer l.member.unlock()
	return l.Log.Written()
}

// Usage is wal.Log.Usage.
func (l *Log) Usage() wal.Usage {
	l.member.lock()
	defer l.member.unlock()
	return l.Log.Usage()
}

// PrepareFetch is wal.Log.PrepareFetch.
func (l *Log) PrepareFetch(f *replica.Fetch) (read func()) {
	l.member.lock()
	defer l.member.unlock()
	return l.Log.PrepareFetch(f)
}

// Close is wal.Log.Close.
func (l *Log) Close() error {
	m := &l.member
	m.lock()
	defer m.unlock()
	m.disarm()
	if !m.closed {
		m.closed = true
		m.j.members.Add(-1)
	}
	defer m.disown()
	return l.Log.Close()
}

// A member is one log's view of the journal. It implements logtail.Journal.
type member struct {
	j    *Journal
	log  *wal.Log
	life logtail.Life // of a new log, until Recover has found an existing one
	// busy is a lock between the log's owner and the timer. Waiting for a Mutex would stop the clock of testing/synctest.
	busy    chan struct{}
	timer   *time.Timer // runs while the journal holds a tail
	expired bool
	closed  bool
}

func (m *member) lock()   { m.busy <- struct{}{} }
func (m *member) unlock() { <-m.busy }

// ErrCopy means that a log has the ID of another open one. Each would take the other's tail for obsolete.
var ErrCopy = errors.New("the log is a copy of another one that uses the same journal")

func (m *member) Recover(life logtail.Life) (uint64, *logtail.Tail, error) {
	m.j.mu.Lock()
	defer m.j.mu.Unlock()

	m.life = cmp.Or(life, m.life)
	if owner := m.j.owners[m.life]; owner != nil && owner != m {
		return 0, nil, ErrCopy
	}
	m.j.owners[m.life] = m
	return m.j.id, m.j.table.Tail(life), nil
}

func (m *member) disown() {
	m.j.mu.Lock()
	defer m.j.mu.Unlock()
	if m.j.owners[m.life] == m {
		delete(m.j.owners, m.life)
	}
}

func (m *member) Store(t *logtail.Tail) bool {
	j := m.j
	if m.expired || j.members.Load() == 1 {
		return false
	}
	j.mu.Lock()
	if j.latest != m {
		j.latest, j.streak = m, 0
	}
	j.streak = min(j.streak, aloneStores) + 1
	if j.streak > aloneStores || j.status.Bypassed || !j.table.Add(t) {
		j.mu.Unlock()
		return false
	}
	b := j.enqueue()
	b.tails++
	j.mu.Unlock()
	if m.timer == nil { // at random, because all groups may have begun to write at once
		m.timer = time.AfterFunc(j.tailAge-rand.N(j.tailAge/2), m.checkpoint)
	}
	<-b.done
	return b.durable
}

// checkpoint makes the log sync its own files.
func (m *member) checkpoint() {
	m.lock()
	defer m.unlock()
	if m.timer != nil {
		m.expired = true
		// The owner's next write gets the same errors.
		_ = m.log.Sync(0)
		_ = m.log.Mark()
	}
}

func (m *member) disarm() {
	if m.timer != nil {
		m.timer.Stop()
	}
	m.timer, m.expired = nil, false
}

func (m *member) Release(life logtail.Life) {
	m.disarm()
	m.j.mu.Lock()
	defer m.j.mu.Unlock()
	if m.j.table.Release(life) {
		m.j.status.Checkpoints++
	}
}

// ShareBytes is a power of two, so that it seldom changes and segments can be recycled.
func (m *member) ShareBytes() int64 {
	return reserveBytes >> bits.Len64(uint64(max(m.j.members.Load(), 1)-1))
}
