package planted

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-memdb"
	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// fault is the mistake that the sessions of this process make.
var fault = os.Getenv("SESSIONS_FAULT")

// sessions keeps its state in go-memdb, as the FSMs of Consul and Nomad do. Its commands are "create NODE", which
// replies with an ID, and "renew ID".
type sessions struct {
	db      *memdb.MemDB
	applied uint64
}

type session struct {
	ID, Node string
	Renewals int
}

func newSessions() *sessions {
	db, err := memdb.NewMemDB(&memdb.DBSchema{Tables: map[string]*memdb.TableSchema{"sessions": {Name: "sessions",
		Indexes: map[string]*memdb.IndexSchema{
			"id":   {Name: "id", Unique: true, Indexer: &memdb.StringFieldIndex{Field: "ID"}},
			"node": {Name: "node", Indexer: &memdb.StringFieldIndex{Field: "Node"}},
		}}}})
	if err != nil {
		panic(err)
	}
	return &sessions{db: db}
}

func (s *sessions) put(row session) error {
	txn := s.db.Txn(true)
	defer txn.Commit()
	return txn.Insert("sessions", &row)
}

func (s *sessions) all() (rows []session) {
	it, _ := s.db.Txn(false).Get("sessions", "id")
	for row := it.Next(); row != nil; row = it.Next() {
		rows = append(rows, *row.(*session))
	}
	return rows
}

var renewals, renewed atomic.Int64

func (s *sessions) Apply(l *raft.Log) any {
	s.applied++
	verb, argument, _ := strings.Cut(string(l.Data), " ")
	row := session{ID: fmt.Sprintf("%08x", uint32(s.applied*2654435761)), Node: argument}
	if verb == "renew" {
		renewals.Add(1)
		found, _ := s.db.Txn(false).First("sessions", "id", argument)
		if found == nil {
			return errors.New("no such session")
		}
		renewed.Add(1)
		row = *found.(*session)
		row.Renewals++
	}
	if err := s.put(row); err != nil {
		return err
	}
	return row.ID
}

type savedSessions struct {
	Applied uint64
	Rows    []session
}

func (s *sessions) Snapshot() (raft.FSMSnapshot, error) {
	return savedSessions{s.applied, s.all()}, nil
}
func (s savedSessions) Release() {}

func (s savedSessions) Persist(sink raft.SnapshotSink) error {
	return errors.Join(json.NewEncoder(sink).Encode(s), sink.Close())
}

func (s *sessions) Restore(r io.ReadCloser) error {
	var saved savedSessions
	err := json.NewDecoder(r).Decode(&saved)
	s.db, s.applied = newSessions().db, saved.Applied
	for _, row := range saved.Rows {
		if fault == "renewals" {
			row.Renewals = 0
		}
		if fault != "rows" {
			err = errors.Join(err, s.put(row))
		}
	}
	return err
}

// A renewal needs an ID that nobody could guess. This test takes it from a reply or from the state.
func TestSessions(t *testing.T) {
	t.Cleanup(func() {
		t.Logf("%d of %d renewals have succeeded", renewed.Load(), renewals.Load())
		if renewed.Load() <= renewals.Load()*9/10 {
			t.Fail()
		}
	})
	fsmtest.Run(t, fsmtest.Spec[*sessions]{New: newSessions, Operations: 50, Config: simtest.Config{Seeds: 2},
		NextCommand: func(r *rand.Rand, s *sessions, past []simtest.Exchange) []byte {
			switch rows := s.all(); {
			case len(rows) == 0 || r.IntN(2) == 0:
				return fmt.Append(nil, "create n", r.IntN(3))
			case r.IntN(2) == 0:
				return fmt.Append(nil, "renew ", rows[r.IntN(len(rows))].ID)
			}
			return fmt.Appendf(nil, "renew %s", past[r.IntN(len(past))].Reply)
		}})
}

func TestMemDBIsCompared(t *testing.T) {
	for fault, want := range map[string]string{
		"rows":     `incomplete snapshot: field db\n\s+db\["sessions.id"\].* is absent(?s:.*)commands:\n.*create.*\n\s+steps`,
		"renewals": `incomplete snapshot: field db.Renewals\n(?s:.*)commands:\n.*create.*\n.*renew.*\n\s+steps`,
	} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestSessions$")
		cmd.Env = append(os.Environ(), "SESSIONS_FAULT="+fault, "SEAWORTHY_SEEDS=50", "SEAWORTHY_ARTIFACTS=", "TMPDIR="+t.TempDir())
		if out, err := cmd.CombinedOutput(); err == nil || !regexp.MustCompile(want).Match(out) {
			t.Errorf("want a failure with %q:\n%s", want, out)
		}
	}
}
