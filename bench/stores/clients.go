package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

const (
	// clientTimeout ends clients whose server no longer answers.
	clientTimeout = 15 * time.Minute
	retryPause    = 10 * time.Millisecond
)

// runCallers runs n callers concurrently, and returns the first error.
func runCallers(ctx context.Context, n int, run func(ctx context.Context, caller int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	var all sync.WaitGroup
	for caller := range n {
		all.Go(func() {
			ctx, cancel := context.WithCancel(ctx) // so that the callers do not contend for one parent
			defer cancel()
			if err := run(ctx, caller); err != nil {
				fail(err)
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// writer sends pipelines of SET over one Redis connection.
type writer struct {
	conn    net.Conn
	in      *bufio.Reader
	slowest *longest
	request []byte
}

// runWriters runs n writers concurrently, and returns the first error. They note the time of each pipeline in slowest.
func runWriters(ctx context.Context, address string, n int, slowest *longest, run func(*writer) error) error {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	return runCallers(ctx, n, func(ctx context.Context, _ int) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		return run(&writer{conn: conn, in: bufio.NewReader(conn), slowest: slowest})
	})
}

// set sends the commands with the numbers from first to before end, which appendCommand encodes. It repeats them after
// an error reply, as during an election, and counts all attempts as the time of one write.
func (w *writer) set(first, end int, appendCommand func(dst []byte, i int) []byte) error {
	w.request = w.request[:0]
	for i := first; i < end; i++ {
		w.request = appendCommand(w.request, i)
	}
	for begin := time.Now(); ; time.Sleep(retryPause) {
		refusal, err := w.send(end - first)
		switch {
		case err != nil:
			return err
		case refusal == "":
			w.slowest.note(time.Since(begin))
			return nil
		case time.Since(begin) > procs.SettleTime:
			return fmt.Errorf("SET is answered with %q", refusal)
		}
	}
}

// send sends the request, reads n replies, and returns one that is an error, if any.
func (w *writer) send(n int) (refusal string, err error) {
	_, err = w.conn.Write(w.request)
	for ; n > 0 && err == nil; n-- {
		var line []byte
		if line, err = w.in.ReadSlice('\n'); string(line) != "+OK\r\n" {
			refusal = string(line)
		}
	}
	return refusal, err
}

// longest is the longest of the durations that several goroutines note.
type longest struct {
	mu sync.Mutex
	d  time.Duration
}

func (l *longest) note(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.d = max(l.d, d)
}

func (l *longest) millis() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.d.Seconds() * 1000
}

// callPatiently repeats an HTTP request after an error, such as that of a busy replica, for up to procs.SettleTime.
func callPatiently(ctx context.Context, server *procs.Replica, method, path, body string) (string, error) {
	const busyPause = 100 * time.Millisecond
	for begin := time.Now(); ; ctxtime.Sleep(ctx, busyPause) {
		reply, err := server.Call(ctx, method, path, body)
		if err == nil || ctx.Err() != nil || time.Since(begin) > procs.SettleTime {
			return reply, err
		}
	}
}
