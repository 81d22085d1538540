package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Names in a data directory, whose layout belongs to server/internal/datadir.
const (
	identityName = "replica.json"
	logName      = "log"
)

// hasReplica reports whether a replica has been started or restored in dir.
func hasReplica(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, identityName))
	return err == nil
}

// lockDir takes the lock of a data directory, which package server then shares. It must be held around every access to
// the state machine's files. A directory without a replica and its log has nothing to protect, and is left as it is.
func lockDir(dir string) (unlock func() error, err error) {
	log := filepath.Join(dir, logName)
	if _, err := os.Stat(log); err != nil || !hasReplica(dir) {
		return func() error { return nil }, nil
	}
	return system.Reserve(log)
}

// whileLocked calls f with the lock of a data directory.
func whileLocked(dir string, f func() error) error {
	unlock, err := lockDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(f(), unlock())
}

// openLocked opens the state machine with the lock of the data directory, which is held until the instance is closed.
func openLocked(app App, c *server.Config, replicas int) (Instance, error) {
	unlock, err := lockDir(c.Dir)
	if err != nil {
		return nil, err
	}
	instance, err := app.Open(c, replicas)
	if err != nil {
		return nil, errors.Join(err, unlock())
	}
	return lockedInstance{instance, unlock}, nil
}

type lockedInstance struct {
	Instance
	unlock func() error
}

// Close implements Instance.
func (i lockedInstance) Close() error { return errors.Join(i.Instance.Close(), i.unlock()) }

// checkJoinable refuses --join at the first start of a restored directory, which would run as a second cluster beside the
// one that --join names. The first replica in the list is exempt, so that all replicas can have the same list.
func checkJoinable(dir, self string, join []string) error {
	var identity struct{ Fork struct{ Restored bool } }
	text, err := os.ReadFile(filepath.Join(dir, identityName))
	if err != nil || json.Unmarshal(text, &identity) != nil { // server.Start reports what matters
		return nil
	}
	if !identity.Fork.Restored || len(join) == 0 || join[0] == self {
		return nil
	}
	return fmt.Errorf("%w: %s was restored from a backup as the only member of a new cluster, so it cannot join another. "+
		"Restore on one machine only, and start that replica without --join. The others join it with empty directories",
		server.ErrDirectory, dir)
}
