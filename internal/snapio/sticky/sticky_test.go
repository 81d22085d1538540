package sticky

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

var errDisk = errors.New("input/output error")

type writeFunc func([]byte) (int, error)

func (f writeFunc) Write(b []byte) (int, error) { return f(b) }

type snapshotFunc func(io.Writer) (int64, error)

func (f snapshotFunc) WriteTo(w io.Writer) (int64, error) { return f(w) }

// Each of these writes "abc", and reports success whatever happens.
var carelessSnapshots = map[string]snapshotFunc{
	"unchecked prints": func(w io.Writer) (int64, error) {
		fmt.Fprint(w, "a")
		fmt.Fprint(w, "bc")
		return 0, nil
	},
	"deferred flush": func(w io.Writer) (int64, error) {
		buffer := bufio.NewWriter(w)
		defer buffer.Flush()
		_, err := buffer.WriteString("abc")
		return 1000, err
	},
	"loop until all is taken": func(w io.Writer) (int64, error) {
		for rest := []byte("abc"); len(rest) > 0; {
			n, _ := w.Write(rest)
			rest = rest[n:]
		}
		return 3, nil
	},
}

func TestOneFailedWriteFailsTheSnapshot(t *testing.T) {
	for name, snapshot := range carelessSnapshots {
		var whole bytes.Buffer
		if _, err := WriteTo(&whole, snapshot); err != nil || whole.String() != "abc" {
			t.Errorf("%s: wrote %q: %v", name, &whole, err)
		}

		for returned, want := range map[error]error{errDisk: errDisk, nil: io.ErrShortWrite} {
			writes := 0
			source := Source{From: snapshot}
			_, err := source.WriteTo(writeFunc(func([]byte) (int, error) {
				writes++
				return 0, returned
			}))
			if err != want || source.Err() != want || source.FailedItself() || writes != 1 {
				t.Errorf("%s: got %v and %v after %d writes, want %v after one", name, err, source.Err(), writes, want)
			}
		}
	}
}

func TestSourceDescribesItsLatestCall(t *testing.T) {
	failure := errDisk
	source := Source{From: snapshotFunc(func(io.Writer) (int64, error) { return 0, failure })}
	if _, err := source.WriteTo(io.Discard); err != errDisk || !source.FailedItself() {
		t.Errorf("got %v, and FailedItself is %v", err, source.FailedItself())
	}

	failure = nil
	if _, err := source.WriteTo(io.Discard); err != nil || source.Err() != nil || source.FailedItself() {
		t.Errorf("the retry has failed: %v, %v", err, source.Err())
	}
}

func TestLateWriteFailsTheSnapshot(t *testing.T) {
	var buffer *bufio.Writer
	var file bytes.Buffer
	source := Source{From: snapshotFunc(func(w io.Writer) (int64, error) {
		buffer = bufio.NewWriter(w)
		n, err := buffer.WriteString("abc")
		return int64(n), err
	})}
	if _, err := source.WriteTo(&file); err != nil {
		t.Fatal(err)
	}

	_ = buffer.Flush()
	if source.Err() != errLate || file.Len() > 0 {
		t.Errorf("got %v, and the finished file has %q", source.Err(), &file)
	}
}

// None of these reports an error.
var carelessRestores = map[string]func(io.Reader) error{
	"unchecked scanner": func(r io.Reader) error {
		for lines := bufio.NewScanner(r); lines.Scan(); {
		}
		return nil
	},
	"loop until EOF": func(r io.Reader) error {
		for {
			if _, err := r.Read(make([]byte, 2)); err == io.EOF {
				return nil
			}
		}
	},
	"reads only a part": func(r io.Reader) error {
		_, _ = r.Read(make([]byte, 1))
		return nil
	},
}

func TestFailedReadFailsTheRestore(t *testing.T) {
	for name, restore := range carelessRestores {
		if err := ReadWhole(strings.NewReader("abc"), 3, restore); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if err := ReadWhole(strings.NewReader("ab"), 3, restore); err == nil {
			t.Errorf("%s: a truncated snapshot is restored", name)
		}
		if err := ReadWhole(iotest.TimeoutReader(iotest.OneByteReader(strings.NewReader("abc"))), 3, restore); err != iotest.ErrTimeout {
			t.Errorf("%s: a passing error gives %v", name, err)
		}
		if err := ReadWhole(io.MultiReader(strings.NewReader("abc"), iotest.ErrReader(errDisk)), 3, restore); err != errDisk {
			t.Errorf("%s: an error at the end gives %v", name, err)
		}
	}
}
