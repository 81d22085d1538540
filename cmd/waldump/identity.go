package main

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// identityFile is what replica.json says about the log.
type identityFile struct {
	LogID     string              `json:"log_id"`
	Snapshots *system.SnapshotDir `json:"snapshots"`
}

// readIdentity returns the zero value if data has no readable replica.json: a log need not be in a data directory.
func readIdentity(data string) (identity identityFile) {
	text, _ := os.ReadFile(filepath.Join(data, "replica.json"))
	if json.Unmarshal(text, &identity) != nil {
		return identityFile{}
	}
	return identity
}

// checkLogID returns a refusal if the data directory names another log than the one at path, and nil otherwise. Like a
// start, it decides that without the snapshots, which would not match either.
func checkLogID(path string) (*wal.Verdict, error) {
	dir, data, err := openLog(path)
	if err != nil {
		return nil, err
	}
	defer dir.Close()

	var probe logtail.Probe
	_, err = wal.New(logtail.Dir{Dir: dir, Journal: &probe}, wal.Options{}).Open()
	if !errors.Is(err, logtail.ErrProbed) {
		return nil, nil // wal.Verify reports why
	}

	found := hex.EncodeToString(probe.Life[:])
	named := readIdentity(data).LogID
	if named == "" || named == found || probe.Life == (logtail.Life{}) { // an empty log has no ID
		return nil, nil
	}
	next := fmt.Sprintf("put the replica's own log back. This one belongs to another data directory: its ID is %s, and "+
		"replica.json names %s", found, named)
	return &wal.Verdict{Start: wal.StartRefuses, Next: next}, nil
}
