// Package quickstart has the first test of docs/testing/simulating-programs.md.
package quickstart

import (
	"database/sql"
	"testing"

	_ "modernc.org/sqlite" // registers the driver

	"github.com/seaworthy-raft/seaworthy/progsim"
)

func TestStore(t *testing.T) {
	progsim.Run(t, 20, func(w *progsim.World) {
		progsim.CheckStore(w, progsim.Store[*sql.DB]{
			Open: func(dir string) (*sql.DB, error) {
				db, _ := sql.Open("sqlite", dir+"/data.db?_pragma=synchronous(extra)")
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
		})
	})
}
