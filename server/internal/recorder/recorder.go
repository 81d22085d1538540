// Package recorder writes the inputs of a running replica to a file, in the format of package recording.
package recorder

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
	"github.com/seaworthy-raft/seaworthy/internal/host/recording"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

const (
	// FilesMax is the number of recordings that a replica keeps; older ones are deleted.
	FilesMax = 3
	// recordingBytes is the size at which a recording stops. The replica keeps running.
	recordingBytes = 1 << 30
	// recordingQueue bounds the bytes that wait to be written. Beyond it the recording stops.
	recordingQueue = 64 << 20
	// checkEvery is the number of inputs between two state hashes in a recording.
	checkEvery = 1 << 14
	// timeEvery is the interval between two timestamps in a recording.
	timeEvery = time.Millisecond
)

// Recorder writes the recording of one run of the replica. The loop calls it, and a separate goroutine writes the file.
type Recorder struct {
	dir    string
	prefix string // of the file names; the boot number follows
	name   string
	logger *slog.Logger
	file   *os.File

	next    []byte // recorded in this iteration
	inputs  uint64
	checked uint64
	timed   time.Duration // the last timestamp recorded
	bytes   int
	stopped bool

	mu       sync.Mutex
	nonEmpty sync.Cond
	queue    []byte
	closed   bool
	failed   error
}

// New returns a recorder that keeps its files in dir.
func New(dir string, logger *slog.Logger) *Recorder {
	r := &Recorder{dir: dir, logger: logger}
	r.nonEmpty.L = &r.mu
	return r
}

// Start implements replica.Recorder.
func (r *Recorder) Start(config *core.Config, state *core.State) {
	r.prefix = fmt.Sprintf("recording-%d-", config.ID)
	r.name = fmt.Sprintf("%s%06d", r.prefix, config.Boot)
	var err error
	r.next, err = recording.AppendStart(nil, system.BootID(), config, state)
	if err != nil {
		r.stop("it could not be started", err)
	}
}

// Open creates the file. Call it before Flush and Run, once the replica is certain to run: a start that is refused must
// neither delete a recording nor leave an empty one.
func (r *Recorder) Open() {
	if r.stopped {
		return
	}
	err := os.MkdirAll(r.dir, 0o700)
	if err == nil {
		err = r.removeOld()
	}
	if err == nil {
		r.file, err = os.OpenFile(filepath.Join(r.dir, r.name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	}
	if err != nil {
		r.stop("it could not be started", err)
	}
}

// removeOld deletes the oldest recordings to make space for the new one. It fails if they were made with another data
// directory.
func (r *Recorder) removeOld() error {
	files, err := os.ReadDir(r.dir) // sorted
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f os.DirEntry) bool { // an operator's copies and notes stay
		boot, ours := strings.CutPrefix(f.Name(), r.prefix)
		return !ours || len(boot) < 6 || strings.Trim(boot, "0123456789") != "" || !f.Type().IsRegular()
	})
	if n := len(files); n > 0 && files[n-1].Name() >= r.name {
		return fmt.Errorf("%s was recorded with another data directory; move the recordings away", files[n-1].Name())
	}
	for ; len(files) >= FilesMax; files = files[1:] {
		if err := os.Remove(filepath.Join(r.dir, files[0].Name())); err != nil {
			return err
		}
	}
	return nil
}

// Input implements replica.Recorder.
func (r *Recorder) Input(in *core.Input) {
	if !r.stopped {
		r.next = recording.AppendInput(r.next, in)
		r.inputs++
	}
}

// Inputs returns the number of recorded inputs.
func (r *Recorder) Inputs() uint64 { return r.inputs }

func (r *Recorder) stop(what string, err error) {
	r.stopped, r.next = true, nil
	r.logger.Warn("recording stopped: "+what, "dir", r.dir, "error", err)
}

// Flush queues what was recorded in this iteration. hash returns the hash of the core's current state.
func (r *Recorder) Flush(hash func() uint64, last bool) {
	if r.stopped {
		return
	}
	if now := system.SinceBoot(); now-r.timed >= timeEvery && len(r.next) > 0 {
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
	r.nonEmpty.Signal()
	r.next = r.next[:0]
	if cap(r.next) > 1<<20 {
		r.next = nil
	}
	switch {
	case failed != nil:
		r.stop("cannot write the file", failed)
	case waiting > recordingQueue:
		r.stop("the disk is too slow", nil)
	case r.bytes > recordingBytes:
		r.stop("the size limit is reached", nil)
	}
}

// Run writes the file until Close is called.
func (r *Recorder) Run() {
	var b []byte
	for {
		r.mu.Lock()
		for len(r.queue) == 0 && !r.closed {
			r.nonEmpty.Wait()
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

// Close makes Run return once the queue is written.
func (r *Recorder) Close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.nonEmpty.Signal()
}
