package dragonboat

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/seaworthy-raft/seaworthy/adapter/internal/lent"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A snapshot has this layout, in which every number is a little-endian uint64:
//
//	magic, number of external files
//	for each file: ID, size of the metadata, size of the content, metadata, content
//	what SaveSnapshot has written, up to the end
const magic = "dragon\x00\x01" // ends with the version

type fileHead struct{ ID, MetadataBytes, ContentBytes uint64 }

type snapshot struct {
	state bytes.Buffer
	files []file
	err   error
}

type file struct {
	fileHead
	path     string
	metadata []byte
	content  *os.File
}

// Snapshot implements replica.StateMachine.
func (m *Machine) Snapshot() io.WriterTo {
	s := &snapshot{}
	err := m.SM.SaveSnapshot(&s.state, s, make(chan struct{}))
	if errors.Is(err, statemachine.ErrSnapshotAborted) || errors.Is(err, statemachine.ErrSnapshotStopped) {
		err = fmt.Errorf("%w: %w", replica.ErrSnapshotDeclined, err)
	}
	s.err = err
	for i := range s.files {
		if err := s.files[i].open(); err != nil {
			s.err = errors.Join(s.err, fmt.Errorf("external file %d: %w", s.files[i].ID, err))
		}
	}
	return s
}

// AddFile implements statemachine.ISnapshotFileCollection.
func (s *snapshot) AddFile(id uint64, path string, metadata []byte) {
	f := file{fileHead: fileHead{ID: id, MetadataBytes: uint64(len(metadata))}, path: path, metadata: bytes.Clone(metadata)}
	f.content, _ = os.Open(path) // SaveSnapshot may yet remove the file, or create it.
	s.files = append(s.files, f)
}

// open takes the file as SaveSnapshot has left it, which is when dragonboat makes a hard link. If it is gone, the one
// that AddFile has opened stays.
func (f *file) open() error {
	latest, err := os.Open(f.path)
	if err == nil {
		_ = f.close() // It was not written to.
		f.content = latest
	} else if f.content == nil {
		return err
	}

	info, err := f.content.Stat()
	if err != nil {
		return err
	}
	f.ContentBytes = uint64(info.Size())
	return nil
}

func (f *file) close() error {
	if f.content == nil {
		return nil
	}
	return f.content.Close()
}

// WriteTo implements io.WriterTo.
func (s *snapshot) WriteTo(w io.Writer) (int64, error) {
	if s.err != nil {
		return 0, s.err
	}
	head := binary.LittleEndian.AppendUint64([]byte(magic), uint64(len(s.files)))
	parts, size := []io.Reader{bytes.NewReader(head)}, len(head)+s.state.Len()
	contents := int64(0)
	for _, f := range s.files {
		head, _ := binary.Append(nil, binary.LittleEndian, f.fileHead) // It has a fixed size.
		head = append(head, f.metadata...)
		parts = append(parts, bytes.NewReader(head), io.NewSectionReader(f.content, 0, int64(f.ContentBytes)))
		size, contents = size+len(head), contents+int64(f.ContentBytes)
	}
	n, err := io.Copy(w, io.MultiReader(append(parts, bytes.NewReader(s.state.Bytes()))...))
	if err == nil && n != int64(size)+contents {
		err = errors.New("an external file has shrunk since it was added to the snapshot")
	}
	return n, err
}

// Close implements io.Closer.
func (s *snapshot) Close() (err error) {
	for _, f := range s.files {
		err = errors.Join(err, f.close())
	}
	s.files = nil
	return err
}

// Restore implements replica.StateMachine.
func (m *Machine) Restore(r io.Reader) error { return lent.Read(r, m.restore) }

func (m *Machine) restore(r io.Reader) (err error) {
	in := bufio.NewReader(r)
	var head struct {
		Magic [len(magic)]byte
		Files uint64
	}
	if err := binary.Read(in, binary.LittleEndian, &head); err != nil {
		return fmt.Errorf("dragonboat: read the snapshot's header: %w", err)
	}
	if string(head.Magic[:]) != magic {
		return errors.New("dragonboat: the snapshot was written by another state machine, or by a newer version")
	}
	old := m.unpacked
	defer os.RemoveAll(old) // The state machine may use those files until it has recovered.
	m.unpacked = ""
	if head.Files > 0 {
		m.unpacked, err = os.MkdirTemp(m.Dir, "snapshot-files-")
		if err != nil {
			return err
		}
	}
	files := []statemachine.SnapshotFile{}
	for n := range head.Files {
		f, err := unpack(in, m.unpacked, n)
		if err != nil {
			return fmt.Errorf("dragonboat: unpack external file %d of %d: %w", n+1, head.Files, err)
		}
		files = append(files, f)
	}
	return m.SM.RecoverFromSnapshot(in, files, make(chan struct{}))
}

// unpack writes external file number n to dir, under the name that dragonboat gives it.
// Its sizes are not trusted: nothing is allocated before the bytes have arrived.
func unpack(in io.Reader, dir string, n uint64) (unpacked statemachine.SnapshotFile, err error) {
	var head fileHead
	if err := binary.Read(in, binary.LittleEndian, &head); err != nil {
		return unpacked, err
	}
	if max(head.MetadataBytes, head.ContentBytes) >= 1<<62 {
		return unpacked, errors.New("impossible size")
	}
	var metadata bytes.Buffer
	if _, err := io.CopyN(&metadata, in, int64(head.MetadataBytes)); err != nil {
		return unpacked, err
	}

	name := filepath.Join(dir, fmt.Sprintf("external-file-%d", head.ID))
	if _, err := os.Stat(name); err == nil { // Unlike dragonboat, AddFile accepts an ID twice.
		name = fmt.Sprintf("%s-%d", name, n)
	}
	f, err := os.Create(name)
	if err != nil {
		return unpacked, err
	}
	_, err = io.CopyN(f, in, int64(head.ContentBytes))
	return statemachine.SnapshotFile{FileID: head.ID, Filepath: name, Metadata: metadata.Bytes()}, errors.Join(err, f.Close())
}
