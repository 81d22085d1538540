package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// terminal returns w as a file, and whether it is a terminal.
func terminal(w io.Writer) (*os.File, bool) {
	f, ok := w.(*os.File)
	return f, ok && term.IsTerminal(int(f.Fd()))
}

// styleFor returns a style with colors if w is a terminal, unless NO_COLOR (no-color.org)
// or TERM=dumb says otherwise.
func styleFor(w io.Writer) hunt.Style {
	_, tty := terminal(w)
	return hunt.Style{Color: tty && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"}
}

// statusLine is a progress line that is redrawn in place. show prints nothing unless the output is a terminal.
type statusLine struct {
	w       io.Writer
	on      bool
	quiet   bool
	shown   bool
	printed time.Time // the last line of progress without a terminal
}

func newStatusLine(w io.Writer, quiet bool) *statusLine {
	_, tty := terminal(w)
	return &statusLine{w: w, on: tty && !quiet && os.Getenv("TERM") != "dumb", quiet: quiet, printed: time.Now()}
}

// progressInterval is the time between two lines of progress where there is no terminal.
const progressInterval = 30 * time.Second

// progress is like show, but without a terminal it prints a line now and then.
func (l *statusLine) progress(text func() string) {
	switch {
	case l.on:
		l.show(text())
	case !l.quiet && time.Since(l.printed) >= progressInterval:
		l.printed = time.Now()
		fmt.Fprintf(l.w, "simrun: %s\n", text())
	}
}

func (l *statusLine) show(text string) {
	if !l.on {
		return
	}
	// The line must not wrap, or it cannot be written over: ?7l turns wrapping
	// off, ?7h on again.
	fmt.Fprintf(l.w, "\r\x1b[K\x1b[?7l%s\x1b[?7h", text)
	l.shown = true
}

func (l *statusLine) clear() {
	if l.shown {
		fmt.Fprint(l.w, "\r\x1b[K")
		l.shown = false
	}
}

// interruptible returns a context that the first signal cancels, so that a command can finish with the results it has.
// A second signal kills the process.
func interruptible() (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}
