package serviceload

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/service"
)

// The service exists with each kind of state, and in several versions. Version 2 adds the command stamp.

// latestVersion exceeds every Plan.OldVersion.
const latestVersion = 4

// operations are the handles through which clients call the service.
type operations struct {
	append, stamp, secret service.Op[Order, Receipt]
	read                  service.Op[quirk, Receipt]
	fill                  service.Op[string, struct{}] // changes nothing
	canary                service.Op[struct{}, struct{}]
}

// state is a pointer to a state of any kind.
type state[S any] interface {
	*S
	ledger() *Ledger
}

func (l *Ledger) ledger() *Ledger { return l }

// define adds the operations of a service's version to it.
func define[S any, P state[S]](s *service.Service[S]) (ops operations) {
	command := func(name string, c change) service.Op[Order, Receipt] {
		return service.Command(s, name, func(state *S, e service.Entry, o Order) (Receipt, error) {
			if s, ok := any(state).(*stampedLedger); ok && c == stamped {
				s.Stamps++
			}
			return P(state).ledger().execute(c, e, o)
		})
	}
	s.Errors = map[string]error{pickyReason: &pickyError{}}
	service.Events[Receipt](s, "changes")
	ops.append, ops.secret = command("append", appended), command("secret", appended)
	if s.Version >= 2 {
		ops.stamp = command("stamp", stamped).Since(2)
	}
	ops.read = service.Query(s, "read", func(state *S, q quirk) (Receipt, error) { return P(state).ledger().read(q) })
	ops.fill = service.Command(s, "fill", func(*S, service.Entry, string) (struct{}, error) { return struct{}{}, nil })
	ops.canary = service.Command(s, "canary", func(state *S, _ service.Entry, _ struct{}) (struct{}, error) {
		P(state).ledger().resetCanary()
		return struct{}{}, nil
	})
	return ops
}

// stampedLedger is the default state from version 2 on. Builds of version 1 must accept its snapshots until the upgrade.
type stampedLedger struct {
	Ledger
	Stamps int
}

// ownLedger is a state with its own snapshots and digest.
type ownLedger struct{ Ledger }

func (l *ownLedger) encode() []byte {
	text, _ := json.Marshal(&l.Ledger) // it has no invalid values
	return text
}

// Digest implements service.Snapshotter.
func (l *ownLedger) Digest() uint64 {
	defer l.tap.enter()()
	return digest.Finish(digest.Bytes(1, l.encode()))
}

// Scrub has the contract of replica.Scrubber.
func (l *ownLedger) Scrub([]byte) ([]byte, error) {
	defer l.tap.enter()()
	if l.tap.damaged.Load() {
		return nil, errors.New("the ledger is damaged")
	}
	return nil, nil
}

// Snapshot implements service.Snapshotter.
func (l *ownLedger) Snapshot() io.WriterTo {
	defer l.tap.enter()()
	l.tap.snapshots.Add(1)
	return l.tap.load.world.CarelessSnapshot(&snapshot{l.encode(), l.tap, l.tap.failing})
}

type snapshot struct {
	text  []byte
	tap   *tap
	fails bool
}

func (s *snapshot) WriteTo(w io.Writer) (int64, error) {
	if s.fails {
		return 0, errFickle
	}
	return bytes.NewReader(s.text).WriteTo(w)
}

func (s *snapshot) Close() error {
	s.tap.snapshots.Add(-1)
	return nil
}

// Restore implements service.Snapshotter.
func (l *ownLedger) Restore(r io.Reader) error { return l.tap.load.world.CarelessRestore(r, l.restore) }

func (l *ownLedger) restore(r io.Reader) error {
	defer l.tap.enter()()
	l.tap.process.AwaitApply()
	l.tap.damaged.Store(false)
	text, err := io.ReadAll(r)
	l.Ledger = l.tap.newLedger()
	if err != nil || len(text) == 0 {
		return err
	}
	return json.Unmarshal(text, &l.Ledger)
}

// durableLedger is a state in a file.
type durableLedger struct {
	ownLedger
	Record []byte

	file   string
	failed error
}

const ledgerFile = "ledger.json"

func openLedger(t *tap) (*durableLedger, error) {
	dir, err := t.process.StateDir()
	if err != nil {
		return nil, err
	}
	l := &durableLedger{ownLedger: ownLedger{t.newLedger()}, file: filepath.Join(dir, ledgerFile)}
	text, err := os.ReadFile(l.file)
	if err == nil {
		err = json.Unmarshal(text, l)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l.report()
	return l, nil
}

// Commit implements service.Durable. It waits for space on a full disk.
func (l *durableLedger) Commit(record []byte) error {
	defer l.tap.enter()()
	l.Record = record
	text, _ := json.Marshal(l) // it has no invalid values
	for p := l.tap.process; ; {
		l.failed = p.Commit(func() error { return os.WriteFile(l.file, text, 0o600) })
		if !errors.Is(l.failed, syscall.ENOSPC) || !serversim.Sleep(p.Running(), 200*time.Millisecond) {
			return l.failed
		}
	}
}

// Committed implements service.Durable.
func (l *durableLedger) Committed() ([]byte, error) { return l.Record, nil }

// Err reports a failed commit.
func (l *durableLedger) Err() error { return l.failed }

// taggedCodec is a service.Codec whose encoding is not JSON: a tag precedes it.
type taggedCodec struct{}

const codecTag = "#"

func (taggedCodec) Marshal(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	return append([]byte(codecTag), text...), err
}

func (taggedCodec) Unmarshal(data []byte, v any) error {
	if text, tagged := bytes.CutPrefix(data, []byte(codecTag)); tagged {
		return json.Unmarshal(text, v)
	} else if len(data) > 0 {
		return errors.New("the tag is missing")
	}
	return nil
}
