package jobqueue

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
)

// An image is the content of the snapshot file.
type image struct {
	LSN      int // the last log record that the image includes
	Promised int // the highest epoch that the broker has seen
	State    state
}

// A record is an entry of the log file.
type record struct {
	LSN      int
	Promised int
	Change   *change
}

// A store keeps an image in a snapshot file and a log. It must not be used after an error.
type store struct {
	image
	dir     string
	bug     Bug
	log     *os.File
	records int // in the log
}

func openStore(dir string, bug Bug) (*store, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	if err := syncDir(filepath.Dir(dir)); err != nil {
		return nil, err
	}

	s := &store{dir: dir, bug: bug}
	if err := s.load(); err != nil {
		return nil, err
	}

	log, err := os.OpenFile(filepath.Join(dir, "log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	s.log = log

	// What load read may exist only in the page cache, and the log may end in a torn record. A checkpoint cures both.
	err = syncDir(dir)
	if err == nil {
		err = s.checkpoint()
	}
	if err != nil {
		log.Close()
		return nil, err
	}
	return s, nil
}

func (s *store) load() error {
	data, err := os.ReadFile(filepath.Join(s.dir, "snapshot"))
	if err == nil {
		if _, ok := unseal(data, &s.image); !ok {
			return errors.New("the snapshot is corrupt")
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	data, err = os.ReadFile(filepath.Join(s.dir, "log"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for len(data) > 0 {
		var r record
		rest, ok := unseal(data, &r)
		if !ok && s.bug == TornTailFatal {
			return errors.New("the log is corrupt")
		}
		if !ok {
			break
		}
		data = rest

		if r.LSN > s.LSN+1 {
			return fmt.Errorf("the log continues at record %d after record %d", r.LSN, s.LSN)
		}
		if r.LSN == s.LSN+1 {
			s.replay(r)
		}
	}
	return nil
}

func (s *store) replay(r record) {
	s.LSN = r.LSN
	s.Promised = r.Promised
	if r.Change != nil {
		s.State.apply(r.Change)
	}
}

// append makes a promise and an optional change durable, and applies them.
func (s *store) append(promised int, c *change) error {
	r := record{LSN: s.LSN + 1, Promised: promised, Change: c}
	if _, err := s.log.Write(seal(r)); err != nil {
		return err
	}
	if s.bug != NoLogSync {
		if err := s.log.Sync(); err != nil && s.bug != SyncErrorIgnored {
			return err
		}
	}

	s.records++
	s.replay(r)
	return nil
}

// install replaces the state with that of another broker.
func (s *store) install(st *state) error {
	s.State = *st
	return s.checkpoint()
}

// checkpoint writes a snapshot and empties the log.
func (s *store) checkpoint() error {
	if s.bug == TruncateFirst {
		if err := s.truncateLog(); err != nil {
			return err
		}
		return s.writeSnapshot(seal(s.image))
	}

	if err := s.writeSnapshot(seal(s.image)); err != nil {
		return err
	}
	return s.truncateLog()
}

func (s *store) writeSnapshot(data []byte) error {
	final := filepath.Join(s.dir, "snapshot")
	path := final + ".tmp"
	if s.bug == SnapshotInPlace {
		path = final
	}

	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()

	w := bufio.NewWriter(f)
	w.Write(data) // Flush reports the error.
	if err := w.Flush(); err != nil && s.bug != FlushErrorIgnored {
		return err
	}
	if s.bug != NoSnapshotSync {
		if err := f.Sync(); err != nil {
			return err
		}
	}

	if path != final {
		if err := os.Rename(path, final); err != nil {
			return err
		}
	}
	if s.bug == NoDirSync {
		return nil
	}
	return syncDir(s.dir)
}

func (s *store) truncateLog() error {
	if err := s.log.Truncate(0); err != nil {
		return err
	}
	s.records = 0
	return s.log.Sync()
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

// seal encodes v as a length, a checksum and JSON.
func seal[T image | record](v T) []byte {
	body, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	out := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	out = binary.BigEndian.AppendUint32(out, crc32.ChecksumIEEE(body))
	return append(out, body...)
}

func unseal[T image | record](data []byte, v *T) (rest []byte, ok bool) {
	if len(data) < 8 {
		return nil, false
	}
	end := 8 + int(binary.BigEndian.Uint32(data))
	if end > len(data) || crc32.ChecksumIEEE(data[8:end]) != binary.BigEndian.Uint32(data[4:]) {
		return nil, false
	}
	return data[end:], json.Unmarshal(data[8:end], v) == nil
}
