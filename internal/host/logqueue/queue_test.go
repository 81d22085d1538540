package logqueue

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// output is a log that blocks until it is opened, and then takes pause for each line.
type output struct {
	open  chan struct{}
	pause time.Duration

	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(p []byte) (int, error) {
	<-o.open
	time.Sleep(o.pause)
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) lines() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return strings.Split(strings.TrimSpace(o.text.String()), "\n")
}

func asJSON(w io.Writer) slog.Handler { return slog.NewJSONHandler(w, nil) }

// inBothForms runs a test with a queue of records, and with a queue of text.
func inBothForms(t *testing.T, test func(*testing.T, *Queue, *slog.Logger, *output)) {
	for name, open := range map[string]func(*Queue, io.Writer) *slog.Logger{
		"Wrap": func(q *Queue, w io.Writer) *slog.Logger { return q.Wrap(slog.New(asJSON(w))) },
		"Open": func(q *Queue, w io.Writer) *slog.Logger { return q.Open(w, asJSON) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, out := new(Queue), &output{open: make(chan struct{})}
				test(t, q, open(q, out), out)
				time.Sleep(time.Minute)
			})
		})
	}
}

func TestBlockedLogDropsAndCountsTheOldestLines(t *testing.T) {
	inBothForms(t, func(t *testing.T, q *Queue, logger *slog.Logger, out *output) {
		const n = 3000
		began := time.Now()
		for i := range n {
			logger.With("replica", 1).Error(strings.Repeat("x", 1000), "line", i)
			synctest.Wait()
		}
		if time.Since(began) != 0 || q.bytes > bytesMax || q.Dropped() == 0 {
			t.Errorf("after %v, %d bytes are queued and %d lines dropped", time.Since(began), q.bytes, q.Dropped())
		}

		close(out.open)
		q.Flush()
		lines := out.lines()
		gap, last := lines[1], lines[len(lines)-1]
		if len(lines)-1+int(q.Dropped()) != n || !strings.HasSuffix(gap, fmt.Sprintf(`"lines":%d}`, q.Dropped())) ||
			!strings.HasSuffix(last, fmt.Sprintf(`"replica":1,"line":%d}`, n-1)) {
			t.Errorf("%d lines are written and %d dropped; the second is %.200s", len(lines), q.Dropped(), gap)
		}
	})
}

func TestFlushGivesUpOnABlockedLog(t *testing.T) {
	inBothForms(t, func(t *testing.T, q *Queue, logger *slog.Logger, out *output) {
		defer close(out.open)
		logger.Info("first")
		began := time.Now()
		for range 10 {
			q.Flush()
			ForProgram(logger).Error("another")
		}
		if took := time.Since(began); took != flushTime {
			t.Errorf("all flushes together have taken %v", took)
		}
	})
}

func TestLastLinesReachASlowLog(t *testing.T) {
	inBothForms(t, func(t *testing.T, q *Queue, logger *slog.Logger, out *output) {
		out.pause = 40 * time.Millisecond
		close(out.open)
		ForProgram(logger).Error("fatal")
		if got := out.lines()[0]; !strings.Contains(got, "fatal") {
			t.Errorf("after the program's own error, the log has %q", got)
		}

		for range 1000 {
			logger.Info("routine")
		}
		logger.Error("the cause")
		began := time.Now()
		q.Flush()
		lines := out.lines()
		if last := lines[len(lines)-1]; !strings.Contains(last, "the cause") || time.Since(began) > flushTime {
			t.Errorf("after %v, the last line is %s", time.Since(began), last)
		}
	})
}

func TestLineHasTheValuesOfItsCall(t *testing.T) {
	inBothForms(t, func(t *testing.T, q *Queue, logger *slog.Logger, out *output) {
		voters, sizes := []int{1, 2}, map[string]int{"a": 1}
		logger.Info("", "voters", voters, slog.Group("g", "sizes", sizes), "error", io.EOF, "none", nil)
		voters[0] = 9
		sizes["a"] = 9

		close(out.open)
		q.Flush()
		want := `"voters":[1,2],"g":{"sizes":{"a":1}},"error":"EOF","none":null}`
		if got := out.lines()[0]; !strings.HasSuffix(got, want) {
			t.Errorf("the line is %s", got)
		}
	})
}
