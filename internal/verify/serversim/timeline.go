package serversim

import (
	"bytes"
	"fmt"
	"log/slog"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// Logf adds a line about a fault or the operator to the timeline.
func (w *World) Logf(format string, args ...any) { w.write("--", fmt.Sprintf(format, args...), true) }

// write adds a line to the timeline. With whileRunning, it does so only until the run has failed or ended.
func (w *World) write(source, text string, whileRunning bool) {
	if whileRunning && w.context.Err() != nil {
		return
	}
	line := fmt.Appendf(nil, "%8.3f  %-6s %s\n", w.Now().Seconds(), source, text)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.result.Hash = digest.Bytes(w.result.Hash, line)
	_, _ = w.timeline.Write(line) // the result does not depend on the timeline
}

// logger returns the logger of a process, which writes to the timeline.
func (p *Process) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(logWriter{p}, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
}

func withoutTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

type logWriter struct{ p *Process }

func (l logWriter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("no longer waiting for space")) {
		l.p.spared.Store(true)
	}
	if p := l.p; p.Alive() {
		p.world.write(p.node.String(), string(bytes.TrimSpace(line)), true)
	}
	return len(line), nil
}
