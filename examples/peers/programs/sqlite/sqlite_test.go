package sqlite

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"

	_ "modernc.org/sqlite" // registers the driver

	"github.com/seaworthy-raft/seaworthy/examples/peers/programs/ledger"
)

func TestSQLite(t *testing.T) { ledger.Simulate(t, open) }

type store struct{ *sql.DB }

// open uses a short write-ahead log, so that a run has many checkpoints.
func open(dir string, sync bool) (ledger.Store, error) {
	level := "off"
	if sync {
		level = "full"
	}
	db, err := sql.Open("sqlite", filepath.Join(dir, "ledger.db")+
		"?_pragma=journal_mode(wal)&_pragma=wal_autocheckpoint(50)&_pragma=synchronous("+level+")")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)
	if _, err := db.Exec("CREATE TABLE IF NOT EXISTS records (n INTEGER PRIMARY KEY, record BLOB)"); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return store{db}, nil
}

func (s store) Append(record func(uint64) []byte) (n uint64, err error) {
	tx, err := s.Begin()
	if err != nil {
		return 0, err
	}
	defer tx.Rollback()

	if err := tx.QueryRow("SELECT ifnull(max(n), 0) + 1 FROM records").Scan(&n); err != nil {
		return 0, err
	}
	if _, err := tx.Exec("INSERT INTO records VALUES (?, ?)", n, record(n)); err != nil {
		return 0, err
	}
	return n, tx.Commit()
}

func (s store) Scan(visit func(uint64, []byte)) error {
	rows, err := s.Query("SELECT n, record FROM records ORDER BY n")
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		var n uint64
		var record []byte
		if err := rows.Scan(&n, &record); err != nil {
			return err
		}
		visit(n, record)
	}
	return rows.Err()
}
