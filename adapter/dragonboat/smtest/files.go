package smtest

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/lni/dragonboat/v4/statemachine"
)

// externalFiles are the files that SaveSnapshot has added to one snapshot.
type externalFiles []*externalFile

type externalFile struct {
	statemachine.SnapshotFile
	content []byte
	link    *os.File // stands for dragonboat's hard link
}

// AddFile implements statemachine.ISnapshotFileCollection.
func (all *externalFiles) AddFile(id uint64, path string, metadata []byte) {
	*all = append(*all, &externalFile{SnapshotFile: statemachine.SnapshotFile{FileID: id, Filepath: path, Metadata: metadata}})
}

func (f *externalFile) read() ([]byte, error) {
	return io.ReadAll(io.NewSectionReader(f.link, 0, math.MaxInt64))
}

// unpack copies the files, if there are any, to a new directory in parent.
func (all externalFiles) unpack(parent string) (dir string, files []statemachine.SnapshotFile, err error) {
	if len(all) == 0 {
		return "", []statemachine.SnapshotFile{}, nil
	}
	dir, err = os.MkdirTemp(parent, "snapshot-")
	if err != nil {
		return "", nil, err
	}

	for _, f := range all {
		name := filepath.Join(dir, fmt.Sprintf("external-file-%d", f.FileID))
		if err := os.WriteFile(name, f.content, 0o600); err != nil {
			return dir, nil, err
		}
		files = append(files, statemachine.SnapshotFile{FileID: f.FileID, Filepath: name, Metadata: bytes.Clone(f.Metadata)})
	}
	return dir, files, nil
}

// heldFiles are the external files of a replica's latest snapshot. Dragonboat links to them after SaveSnapshot has
// returned, so the state machine may then remove them, but never change them.
type heldFiles struct {
	mu    sync.Mutex
	files externalFiles
}

// replace reads and holds the files of a new snapshot.
func (h *heldFiles) replace(files externalFiles) error {
	if err := h.check(); err != nil {
		return err
	}
	h.release()

	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range files {
		if err := h.add(f); err != nil {
			return fmt.Errorf("external file %d: %w", f.FileID, err)
		}
	}
	return nil
}

func (h *heldFiles) add(f *externalFile) (err error) {
	if slices.ContainsFunc(h.files, func(other *externalFile) bool { return other.FileID == f.FileID }) {
		return fmt.Errorf("%s has the ID of another file, on which dragonboat panics", f.Filepath)
	}
	f.link, err = os.Open(f.Filepath)
	if err != nil {
		return err
	}
	h.files = append(h.files, f)

	f.Metadata = bytes.Clone(f.Metadata)
	f.content, err = f.read()
	if err == nil && len(f.content) == 0 {
		return fmt.Errorf("%s is empty, on which dragonboat panics", f.Filepath)
	}
	return err
}

// check returns an error if a held file has changed.
func (h *heldFiles) check() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.files {
		now, err := f.read()
		if err != nil {
			return err
		}
		if !bytes.Equal(now, f.content) {
			return fmt.Errorf("it changes external file %d (%s), to which the last snapshot has a hard link; write a new file",
				f.FileID, filepath.Base(f.Filepath))
		}
	}
	return nil
}

func (h *heldFiles) release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.files {
		_ = f.link.Close() // It was only read.
	}
	h.files = nil
}
