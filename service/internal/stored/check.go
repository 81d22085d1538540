// Package stored confronts a build of a service with the data that is already there. It decides whether the build may
// start on a data directory, and prints that data for the command inspect.
package stored

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
)

// recordName is the file in a data directory that holds a record.
const recordName = "schema.json"

// record describes the build that has last run in a data directory.
type record struct {
	schema.Schema
	// Earlier has the IDs of its predecessors' schemas, oldest first.
	Earlier []string `json:"earlier,omitempty"`
	// Lower has the last schema of each lower version, oldest first, for the case that an upgrade is abandoned.
	Lower []schema.Schema `json:"lower,omitempty"`
	// FirstVersion is the lowest version among these builds; see machine.Machine.
	FirstVersion uint32 `json:"first_version"`
	// Settled is set once a start has found the build's version in the log or the snapshot.
	Settled bool `json:"settled,omitempty"`
	// CatchingUp is set if the build has found no record, and has not applied the cluster's log since; see machine.Machine.
	CatchingUp bool `json:"catching_up,omitempty"`
}

const (
	earlierMax = 100
	lowerMax   = 4
)

// Check is a build's way into a data directory: Begin, CheckData, and once the replica has started, Finish.
type Check struct {
	path        string // of the record
	hasRecord   bool
	unchanged   bool // the build has the schema of the last one
	dropsFields bool // it lacks a field that logged commands may have used
	risks       []string
	next        record
	recorded    bool // the file holds next
}

// Begin compares the schema of a build with the one that dir records. It changes nothing.
func Begin(dir string, build *schema.Schema) (*Check, error) {
	c := &Check{path: filepath.Join(dir, recordName), next: record{Schema: *build, FirstVersion: build.Version}}
	text, err := system.At(dir).ReadFile(c.path)
	if errors.Is(err, fs.ErrNotExist) { // the directory is new, restored, or from an earlier release
		c.next.CatchingUp = true
		return c, nil
	}
	if err != nil {
		return nil, err
	}

	var last record
	_, err = schema.Parse(text)
	if err = cmp.Or(err, json.Unmarshal(text, &last)); err != nil {
		return nil, fmt.Errorf("%w: %s cannot be read: %w. Delete it, and start the build that has last run here",
			server.ErrDirectory, c.path, err)
	}

	c.hasRecord = true
	c.next.FirstVersion = min(last.FirstVersion, build.Version)

	if last.ID() == build.ID() {
		c.unchanged = true
		c.next = last
		c.recorded = true
		return c, nil
	}

	// A build of a higher version has had no effect yet, or else the server refuses this one. The data is therefore
	// that of the latest build without a higher version.
	var author *schema.Schema
	for _, s := range append(last.Lower, last.Schema) {
		if s.Version <= build.Version {
			author = &s
		}
		if s.Version < build.Version {
			c.next.Lower = append(c.next.Lower, s)
		}
	}
	c.next.Lower = c.next.Lower[max(len(c.next.Lower)-lowerMax, 0):]
	var changes schema.Changes
	if author != nil {
		changes = schema.Compare(author, build)
	}
	c.dropsFields = changes.DropsFields

	// A rollback undoes changes that were safe, so its schema would look like a loss. Only its data is checked.
	if at := slices.Index(last.Earlier, build.ID()); at >= 0 {
		c.next.Earlier = last.Earlier[:at]
		return c, nil
	}

	if err := changes.Err(); err != nil {
		return nil, fmt.Errorf("%w: the types of this build do not fit its data:\n%w\nNothing has been changed, so "+
			"the earlier build still starts. If you are sure that no stored or future value is affected, delete %s",
			server.ErrDirectory, err, c.path)
	}
	c.risks = changes.Risks
	c.next.Earlier = append(last.Earlier[max(len(last.Earlier)-earlierMax, 0):], last.ID())
	return c, nil
}

// CheckData returns an error if m could not restore the snapshot or execute the log of a stopped replica. The replica
// would halt there in any case, but by then it may have helped to raise the version, which locks out the earlier build.
// CheckData changes no file, and sets m.FirstVersion and m.CatchingUp.
func CheckData(c *Check, replica server.Offline, m *machine.Machine) error {
	m.FirstVersion = c.next.FirstVersion
	m.CatchingUp.Store(c.next.CatchingUp)
	if c.next.Settled { // no version is left to be raised, so the log need not be read twice
		return nil
	}

	var misfit error
	err := replica.Inspect(func(contents server.Contents) error {
		snapshot := &watchedReader{Reader: contents.Snapshot}
		if contents.Snapshot != nil {
			contents.Snapshot = snapshot
		}
		misfit = checkContents(c, contents, m)
		return snapshot.err
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil: // server.Start repairs the directory, or refuses it with better advice
		m.Logger.Warn("the log cannot be checked before the start, so its commands are checked as they are replayed", "error", err)
	case misfit != nil && len(c.risks) > 0:
		return fmt.Errorf("%w. Since the last start here:\n%s", misfit, strings.Join(c.risks, "\n"))
	default:
		return misfit
	}
	return nil
}

// watchedReader tells a failure of the disk from a snapshot that does not fit.
type watchedReader struct {
	io.Reader
	err error
}

func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

func checkContents(c *Check, contents server.Contents, m *machine.Machine) (err error) {
	version, _ := m.Versions()
	applied, _, _ := m.Applied()
	if core.Index(applied) < contents.SnapshotIndex {
		if contents.Snapshot == nil { // the state's files are lost, which server.Start reports
			return nil
		}
		if version, err = m.TrySnapshot(contents.Snapshot); err != nil {
			return err
		}
	}

	for _, e := range contents.Entries {
		// The stored commit index lags. The build that has last run here must not be kept out by an entry that a
		// leader may yet replace. If another one is, that build still starts.
		uncertain := e.Index > contents.Commit && c.unchanged
		if e.Kind != core.EntryCommand || e.Index <= core.Index(applied) || uncertain {
			continue
		}
		version = max(version, m.UpgradeVersion(e.Data))
		if version > m.Supported { // server.Start refuses the directory
			return nil
		}
		if call, ok := machine.DecodeCall(e.Data); ok {
			if err := m.Definition.CheckLogged(&call, uint64(e.Index), version, c.isStrict(version)); err != nil {
				return err
			}
		}
	}

	if version == m.Supported {
		c.next.Settled = true
		c.recorded = false
	}
	return nil
}

// isStrict reports whether the build must know all fields in the arguments that were logged at a version.
func (c *Check) isStrict(version uint32) bool {
	return !c.hasRecord || c.dropsFields || version < c.next.FirstVersion
}

// Finish records the build. A replica must be able to start on a full disk, so a failure is only logged: the next build
// is then compared with the one before this.
func (c *Check) Finish(logger *slog.Logger) {
	for _, risk := range c.risks {
		logger.Warn("this build differs from the one that has last run here", "change", risk)
	}
	if !c.recorded {
		c.write(logger)
	}
}

// CaughtUp records that the build has executed all commands from before its first start.
func (c *Check) CaughtUp(logger *slog.Logger) {
	c.next.CatchingUp = false
	c.write(logger)
}

// Halted is for a build that has met a command which it cannot execute. If it has never caught up, its schema is not that
// of the data, and must not keep out the right build.
func (c *Check) Halted() error {
	if !c.next.CatchingUp {
		return nil
	}
	return system.At(c.path).RemoveAll(c.path)
}

func (c *Check) write(logger *slog.Logger) {
	text, _ := json.MarshalIndent(&c.next, "", "  ") // it has only plain values
	if err := system.At(c.path).ReplaceFile(c.path, append(text, '\n')); err != nil {
		logger.Warn("the schema cannot be recorded; the next start tries again", "error", err)
	}
}
