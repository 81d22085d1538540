//go:build linux

package sqlite

import (
	"database/sql"
	"testing"

	_ "modernc.org/sqlite" // registers the driver

	"github.com/seaworthy-raft/seaworthy/examples/peers/programs/stores"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// sqliteStore returns a store with the given pragmas.
func sqliteStore(pragmas string) progsim.Store[*sql.DB] {
	return progsim.Store[*sql.DB]{
		Open: func(dir string) (*sql.DB, error) {
			db, _ := sql.Open("sqlite", dir+"/data.db?"+pragmas) // only an unknown driver fails here
			_, err := db.Exec("CREATE TABLE IF NOT EXISTS data (key PRIMARY KEY, value)")
			return db, err
		},
		Put: func(db *sql.DB, key, value []byte) error {
			_, err := db.Exec("REPLACE INTO data VALUES (?, ?)", key, value)
			return err
		},
		Get: func(db *sql.DB, key []byte) (value []byte, err error) {
			err = db.QueryRow("SELECT (SELECT value FROM data WHERE key = ?)", key).Scan(&value)
			return value, err
		},
	}
}

// The write-ahead log is short, so that a run has many checkpoints.
func TestSQLite(t *testing.T) {
	level := "off"
	if stores.Sync {
		level = "full"
	}
	stores.Check(t, sqliteStore("_pragma=journal_mode(wal)&_pragma=wal_autocheckpoint(50)&_pragma=synchronous("+level+")"))
}
