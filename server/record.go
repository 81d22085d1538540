package server

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/recording"
)

const (
	// recordingsMax is how many recordings a replica keeps in its directory, the latest ones.
	recordingsMax = 3
	// recordingBytes is how long a recording gets. Then it ends, and the replica goes on.
	recordingBytes = 1 << 30
	// recordingQueue is how many bytes may wait for the file; more, and the recording ends too.
	recordingQueue = 64 << 20
	// checkEvery is after how many inputs a recording says what the state must be.
	checkEvery = 1 << 14
	// timeEvery is how often a recording says what time it is.
	timeEvery = time.Millisecond
)

// recorder writes a recording of this start into a directory. The loop calls it, and a goroutine of its own writes the file.
type recorder struct {
	dir    string
	prefix string // of the names; the number of the start follows
	logger *slog.Logger
	file   *os.File

	next    []byte // of this turn
	inputs  uint64
	checked uint64
	timed   time.Duration // the last one that was recorded
	bytes   int
	ended   bool

	mu     sync.Mutex
	news   sync.Cond
	queue  []byte
	closed bool
	failed error
}

func newRecorder(dir string, logger *slog.Logger) *recorder {
	r := &recorder{dir: dir, logger: logger}
	r.news.L = &r.mu
	return r
}

// Start implements replica.Recorder.
func (r *recorder) Start(config *core.Config, state *core.State) {
	r.prefix = fmt.Sprintf("recording-%d-", config.ID)
	err := os.MkdirAll(r.dir, 0o700)
	if err == nil {
		err = r.removeOld(config.Boot)
	}
	if err == nil {
		r.file, err = os.OpenFile(filepath.Join(r.dir, fmt.Sprintf("%s%06d", r.prefix, config.Boot)), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	}
	if err == nil {
		r.next, err = recording.AppendStart(nil, bootID(), config, state)
	}
	if err != nil {
		r.end("nothing is recorded", err)
	}
}

// removeOld deletes the oldest recordings to make way for that of a start, unless they are of another data directory.
func (r *recorder) removeOld(boot core.Boot) error {
	files, err := os.ReadDir(r.dir) // sorted
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f os.DirEntry) bool { // an operator's copies and notes stay
		boot, ours := strings.CutPrefix(f.Name(), r.prefix)
		return !ours || len(boot) < 6 || strings.Trim(boot, "0123456789") != "" || !f.Type().IsRegular()
	})
	if n := len(files); n > 0 && files[n-1].Name() >= fmt.Sprintf("%s%06d", r.prefix, boot) {
		return fmt.Errorf("%s was recorded with another data directory; move the recordings away", files[n-1].Name())
	}
	for ; len(files) >= recordingsMax; files = files[1:] {
		if err := os.Remove(filepath.Join(r.dir, files[0].Name())); err != nil {
			return err
		}
	}
	return nil
}

// Input implements replica.Recorder.
func (r *recorder) Input(in *core.Input) {
	if !r.ended {
		r.next = recording.AppendInput(r.next, in)
		r.inputs++
	}
}

func (r *recorder) end(what string, err error) {
	r.ended, r.next = true, nil
	r.logger.Warn("the recording ends: "+what, "dir", r.dir, "error", err)
}

// flush hands over what was recorded in this turn. hash tells how the core is now.
func (r *recorder) flush(hash func() uint64, last bool) {
	if r.ended {
		return
	}
	if now := sinceBoot(); now-r.timed >= timeEvery && len(r.next) > 0 {
		r.timed = now
		r.next = recording.AppendTime(r.next, uint64(now))
	}
	if r.inputs-r.checked >= checkEvery || last {
		r.checked = r.inputs
		r.next = recording.AppendCheck(r.next, r.inputs, hash())
	}
	r.bytes += len(r.next)
	r.mu.Lock()
	waiting, failed := len(r.queue)+len(r.next), r.failed
	if failed == nil && waiting <= recordingQueue {
		r.queue = append(r.queue, r.next...)
	}
	r.mu.Unlock()
	r.news.Signal()
	r.next = keepSmall(r.next)
	switch {
	case failed != nil:
		r.end("the file cannot be written", failed)
	case waiting > recordingQueue:
		r.end("the disk is too slow", nil)
	case r.bytes > recordingBytes:
		r.end("it is long enough", nil)
	}
}

// run writes the file until close is called.
func (r *recorder) run() {
	var b []byte
	for {
		r.mu.Lock()
		for len(r.queue) == 0 && !r.closed {
			r.news.Wait()
		}
		b, r.queue = r.queue, b[:0]
		closed := r.closed
		r.mu.Unlock()
		if len(b) == 0 && closed {
			if r.file != nil {
				_ = r.file.Close()
			}
			return
		}
		if r.failed != nil { // only this goroutine sets it
			continue
		}
		if _, err := r.file.Write(b); err != nil {
			r.mu.Lock()
			r.failed = err
			r.mu.Unlock()
		}
	}
}

func (r *recorder) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.news.Signal()
}
