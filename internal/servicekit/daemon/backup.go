package daemon

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/server"
)

// openBackup returns a reader of the named file, or of stdin for "-", that fails once ctx is done. A goroutine opens and reads
// the file, because either can block on a pipe and cannot be interrupted.
func openBackup(ctx context.Context, name string, stdin io.Reader) io.ReadCloser {
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(errors.New("interrupted, so nothing was restored")) })
	go func() {
		defer stop()
		in := stdin
		if name != "-" {
			f, err := os.Open(name)
			if err != nil {
				w.CloseWithError(err)
				return
			}
			defer f.Close()
			in = f
		}
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return r
}

// A checkedBackup reads a backup, and ends with an error if the backup is intact but does not fit the program. It reads
// its source only once, because that may be a pipe.
type checkedBackup struct {
	io.Reader
	pipes          []*io.PipeWriter
	checks         sync.WaitGroup
	damage, misfit error
}

func (p *Program) checkWhileRead(backup io.Reader) *checkedBackup {
	b := &checkedBackup{Reader: backup}
	if p.CheckSnapshot == nil {
		return b
	}
	b.check(&b.damage, func(r io.Reader) error {
		_, err := server.CheckBackup(r)
		return err
	})
	b.check(&b.misfit, func(r io.Reader) error {
		in := bufio.NewReader(r)
		if _, err := in.ReadSlice('\n'); err != nil { // the header
			return err
		}
		return p.CheckSnapshot(in)
	})
	return b
}

// check has f read a copy of the backup.
func (b *checkedBackup) check(result *error, f func(io.Reader) error) {
	r, w := io.Pipe()
	b.Reader, b.pipes = io.TeeReader(b.Reader, w), append(b.pipes, w)
	b.checks.Go(func() {
		defer func() {
			if p := recover(); p != nil { // A state machine does not expect the bytes of another.
				*result = fmt.Errorf("restoring it panics: %v", p)
			}
			_, _ = io.Copy(io.Discard, r)
		}()
		*result = f(r)
	})
}

// Read implements io.Reader.
func (b *checkedBackup) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if err == io.EOF {
		b.wait()
		if b.damage == nil && b.misfit != nil { // server.Restore reports damage
			err = misfit{b.misfit}
		}
	}
	return n, err
}

// wait ends the checks.
func (b *checkedBackup) wait() {
	for _, w := range b.pipes {
		_ = w.Close()
	}
	b.checks.Wait()
}

// misfit is the error for a backup from which a start would be refused.
type misfit struct{ cause error }

func (m misfit) Error() string {
	cause := strings.TrimPrefix(m.cause.Error(), server.ErrDirectory.Error()+": ")
	return "the backup is intact, but this build cannot start from it, so nothing was restored: " + cause
}

func (m misfit) Unwrap() error { return server.ErrDirectory }
