package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// scarceDir fails calls on the files whose names have a prefix, while failure is set.
type scarceDir struct {
	system.LogDir
	prefix  string
	failure atomic.Pointer[error]
	// hangsAfter counts down the files that are opened or created. The one that reaches zero sets failure to errHangs.
	hangsAfter atomic.Int32
}

// errHangs is a failure that blocks the calls instead.
var errHangs = errors.New("the disk hangs")

func (d *scarceDir) err(name string) error {
	for valueOf(&d.failure) == errHangs && strings.HasPrefix(name, d.prefix) {
		time.Sleep(time.Second)
	}
	if err := d.failure.Load(); err != nil && strings.HasPrefix(name, d.prefix) {
		return *err
	}
	return nil
}

func (d *scarceDir) open(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	if strings.HasPrefix(name, d.prefix) && d.hangsAfter.Add(-1) == 0 {
		d.failure.Store(&errHangs)
	}
	if err := d.err(name); err != nil && err != vfs.ErrFull {
		return nil, err
	}
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return scarceFile{f, d, name}, nil
}

func (d *scarceDir) Create(name string) (vfs.File, error) { return d.open(name, d.LogDir.Create) }
func (d *scarceDir) Open(name string) (vfs.File, error)   { return d.open(name, d.LogDir.Open) }

type scarceFile struct {
	vfs.File
	dir  *scarceDir
	name string
}

func (f scarceFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.dir.err(f.name); err == vfs.ErrFull {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

// scarceSystem is a machine whose log directory is a scarceDir.
type scarceSystem struct {
	system.OS
	dir *scarceDir
}

func (s scarceSystem) OpenLog(path string) (_ system.LogDir, err error) {
	s.dir.LogDir, err = s.OS.OpenLog(path)
	return s.dir, err
}

func (s scarceSystem) DiskFree(string) int64 {
	if s.dir.failure.Load() != nil {
		return 0
	}
	return 1 << 30
}

func (l *lab) on(d *scarceDir) func(*Config) {
	return func(c *Config) { l.t.Cleanup(system.Mount(c.Dir, scarceSystem{dir: d})) }
}

// logBuffer collects a replica's log.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) has(text string) bool {
	synctest.Wait() // the log has a queue
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Contains(b.text.String(), text)
}

func (b *logBuffer) install(c *Config) { c.Logger = slog.New(slog.NewTextHandler(b, nil)) }

// After a crash, recovery copies the last segment.
func TestStartOnAFullDiskSaysWhatToDo(t *testing.T) {
	inJournalLab(t, func(l *lab) {
		l.submit(l.start(1, foundedBy(1), smallSegments), put("k", "v"))
		l.crash(1)

		disk := &scarceDir{prefix: "log-new"}
		disk.failure.Store(&vfs.ErrFull)
		_, startErr := Start(l.config(1, foundedBy(1), l.on(disk)))
		_, rescueErr := Rescue(l.dirOf(1), nil)
		for _, err := range []error{startErr, rescueErr} {
			if !errors.Is(err, vfs.ErrFull) || errors.Is(err, ErrDirectory) {
				l.t.Fatalf("got %v, want ErrFull and no refusal", err)
			}
			wantContains(t, err.Error(), "Free some space")
		}

		disk.failure.Store(nil)
		if got := l.get(l.start(1, foundedBy(1)), "k"); got != "v" {
			t.Errorf("k is %q, want v", got)
		}
	})
}

func TestCallsOnAHungVolumeEndWithTheirContext(t *testing.T) {
	snapshot := func(ctx context.Context, s *Server) error {
		_, err := s.Snapshot(ctx)
		return err
	}
	backup := func(ctx context.Context, s *Server) error {
		var file bytes.Buffer
		if _, err := s.Backup(ctx, &file); err != nil {
			return err
		}
		_, err := CheckBackup(&file)
		return err
	}

	for name, call := range map[string]func(context.Context, *Server) error{"Snapshot": snapshot, "Backup": backup} {
		// The call saves a new snapshot or verifies the latest one, and a backup then opens it. The volume begins to hang
		// at each of these steps in turn.
		for _, saved := range []bool{false, true} {
			for hung, opens := true, int32(1); hung; opens++ {
				inLab(t, func(l *lab) {
					dir := &scarceDir{prefix: "snapshot-"}
					s := l.start(1, foundedBy(1), running(&hooked{}), l.on(dir))
					l.write(s, 1)
					if saved {
						l.must(snapshot(l.within(time.Minute), s))
					}

					dir.hangsAfter.Store(opens)
					recovery := time.AfterFunc(time.Minute, func() { dir.failure.Store(nil) })
					defer recovery.Stop()
					err := call(l.within(time.Second), s)
					if hung = dir.hangsAfter.Load() <= 0; !hung {
						l.must(err)
						return
					}

					again := call(l.within(time.Second), s)
					if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(again, context.DeadlineExceeded) ||
						dir.failure.Load() == nil {
						l.t.Fatalf("at open %d, %s returns %v and then %v; the volume still hangs: %t", opens, name, err, again,
							dir.failure.Load() != nil)
					}
					l.must(call(l.within(2*time.Minute), s))
					time.Sleep(time.Minute) // the abandoned reads end
				})
			}
		}
	}
}

func TestHungSnapshotDoesNotHoldUpBackupsOfLaterOnes(t *testing.T) {
	inLab(t, func(l *lab) {
		dir := &scarceDir{prefix: "snapshot-1"}
		s := l.start(1, foundedBy(1), running(&hooked{}), l.on(dir))
		l.write(s, 1)
		_, err := s.Snapshot(l.within(time.Minute))
		l.must(err)

		dir.failure.Store(&errHangs)
		if _, err := s.Backup(l.within(time.Second), io.Discard); !errors.Is(err, context.DeadlineExceeded) {
			l.t.Errorf("the backup of the hung snapshot returns %v", err)
		}

		l.write(s, 1)
		_, err = s.Backup(l.within(time.Minute), io.Discard)
		dir.failure.Store(nil)
		time.Sleep(time.Minute) // the abandoned read ends
		l.must(err)
	})
}

func TestShortagesCauseWaiting(t *testing.T) {
	for want, failure := range map[string]error{
		"disk is full":        vfs.ErrFull, // even to overwrite, as on a copy-on-write file system
		"too many open files": &fs.PathError{Op: "open", Err: syscall.EMFILE},
	} {
		inLab(t, func(l *lab) {
			dir, log, m := &scarceDir{}, &logBuffer{}, &hooked{}
			s := l.start(1, foundedBy(1), running(m), l.on(dir), log.install)
			l.write(s, 1)
			dir.failure.Store(&failure)
			for range 18 { // more than a segment
				l.must(s.ProposeAsync(make([]byte, 1_000_000), func(Result, error) {}))
			}
			time.Sleep(time.Minute)
			if s.Err() != nil || !l.status(s).Disk.Full || !log.has(want) {
				l.t.Fatalf("%v: the replica has stopped with %v, or reports nothing", failure, s.Err())
			}
			dir.failure.Store(nil)
			time.Sleep(time.Second)
			l.write(s, 1)
			if l.status(s).Disk.Full || m.count.Load() != 20 {
				l.t.Errorf("%v: %d commands are applied; %+v", failure, m.count.Load(), l.status(s).Disk)
			}
		})
	}
}

func TestSnapshotThatDoesNotFitIsNotResent(t *testing.T) {
	const size = 4 << 20
	inLab(t, func(l *lab) {
		var sent atomic.Int64
		leader := l.start(1, foundedBy(1), padded(size), narrowTo("2", 100<<20, &sent))
		for range 3 {
			l.write(leader, 1_000_000)
		}
		_, err := leader.Snapshot(l.t.Context())
		l.must(err)
		dir, log, m := &scarceDir{prefix: "snapshot-"}, &logBuffer{}, &hooked{}
		dir.failure.Store(&vfs.ErrFull)
		s := l.start(2, joining, running(m), l.on(dir), log.install)
		l.must(l.reconfigure(leader, op(confchange.AddLearner, 2, "2")))
		time.Sleep(20 * time.Second)
		if !l.status(s).Disk.Full || !log.has("too full for the leader's snapshot") || sent.Load() > 2*size {
			l.t.Errorf("%+v after %d bytes", l.status(s).Disk, sent.Load())
		}
		dir.failure.Store(nil)
		time.Sleep(15 * time.Second)
		if l.status(s).Disk.Full || m.count.Load() != 3 {
			l.t.Errorf("%+v, and %d commands are applied", l.status(s).Disk, m.count.Load())
		}
	})
}

// While snapshots fail, the log stays bounded, and small commands such as deletions still pass.
func TestFailingSnapshotsLeaveAReserve(t *testing.T) {
	inLab(t, func(l *lab) {
		dir := &scarceDir{prefix: "snapshot-"}
		dir.failure.Store(&vfs.ErrFull)
		s := l.start(1, foundedBy(1), padded(0), l.on(dir), func(c *Config) { c.LogMemoryBytes = 1 << 20 })
		fill := func(bytes int) (n int) {
			for ; n < 1000; n++ {
				if _, err := s.Submit(l.within(time.Minute), make([]byte, bytes)); err != nil {
					break
				}
			}
			return n
		}
		if large, small := fill(100_000), fill(1000); large != 11 || small < 50 || small > 130 || !l.status(s).Disk.Full {
			l.t.Errorf("%d large and %d small commands were accepted; %+v", large, small, l.status(s).Disk)
		}
		dir.failure.Store(nil)
		time.Sleep(30 * time.Second)
		l.write(s, 100_000)
	})
}

func TestSnapshotThatCannotBeStoredIsResentSlowly(t *testing.T) {
	const size = 4 << 20
	inLab(t, func(l *lab) {
		var sent atomic.Int64
		leader := l.start(1, foundedBy(1), padded(size), narrowTo("2", 10<<20, &sent))
		for range 3 {
			l.write(leader, 1_000_000)
		}
		_, err := leader.Snapshot(l.t.Context())
		l.must(err)

		dir, log, m := &scarceDir{prefix: "snapshot-"}, &logBuffer{}, &hooked{}
		dir.failure.Store(&errReadOnly)
		s := l.start(2, joining, running(m), l.on(dir), log.install)
		l.must(l.reconfigure(leader, op(confchange.AddLearner, 2, "2")))
		time.Sleep(time.Minute)
		if !strings.Contains(s.Unfit(), "read-only") || !log.has("read-only") || sent.Load() > 9*size {
			l.t.Errorf("the replica reports %q after %d bytes", s.Unfit(), sent.Load())
		}

		dir.failure.Store(nil)
		time.Sleep(40 * time.Second)
		if s.Unfit() != "" || m.count.Load() != 3 {
			l.t.Errorf("the replica reports %q, and has applied %d commands", s.Unfit(), m.count.Load())
		}
	})
}

// The leader limits what it resends to a replacement with a full disk. That says Unfit as well as Blocked, because the leaders
// of some releases look only at the former.
func TestFullReplacementCausesNoRetransmissionStorm(t *testing.T) {
	inLab(t, func(l *lab) {
		disk := &scarceDir{prefix: "log-"}
		defer disk.failure.Store(nil)
		var sent atomic.Int64
		leader := l.startLedBy1(narrowTo("4", 400<<20, &sent), func(c *Config) { c.Machine = new(hooked) })
		l.start(4, joining, running(new(hooked)), l.on(disk), func(c *Config) { c.LogMemoryBytes = 1 << 20 })
		l.must(l.reconfigure(leader, op(confchange.AddLearner, 4, "4")))
		l.write(leader, 1)
		time.Sleep(time.Second)
		disk.failure.Store(&vfs.ErrFull)
		l.write(leader, 1)
		time.Sleep(50 * time.Millisecond)
		_, err := leader.SubmitChange(l.within(time.Minute), core.Change{Operations: []core.Operation{
			op(confchange.Promote, 4, ""), op(confchange.Remove, 3, "")}})
		l.must(err)
		for range 30 {
			l.write(leader, 100_000)
		}
		time.Sleep(10 * time.Second)
		if p := l.progressOf(leader, 4); !p.Blocked || !p.Unfit {
			t.Errorf("the leader sees the replacement as %+v", p)
		}

		before := sent.Load()
		time.Sleep(10 * time.Second)
		disk.failure.Store(nil)
		bytes := sent.Load() - before
		time.Sleep(10 * time.Second)
		l.wantVoters(leader, 1, 2, 4)
		if bytes > 6<<20 {
			t.Errorf("the leader has sent %d bytes in ten seconds to a learner that can take none", bytes)
		}
	})
}

// progressOf returns a leader's view of a peer.
func (l *lab) progressOf(leader *Server, id core.ReplicaID) (found core.Progress) {
	done := make(chan struct{})
	l.must(leader.inbox.add(&request{kind: requestInspect, done: func(Result, error) { close(done) },
		inspect: func(r *replica.Replica) {
			r.Core().Peers(func(p *core.Progress) {
				if p.ID == id {
					found = *p
				}
			})
		}}))
	<-done
	return found
}
