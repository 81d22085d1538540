package serversim

import (
	"bytes"
	"log/slog"
)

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
		text := string(bytes.TrimSpace(line))
		p.world.Log(p.Node.String(), text)
		p.checkCause(text)
	}
	return len(line), nil
}
