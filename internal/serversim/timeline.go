package serversim

import (
	"bytes"
	"context"
	"log/slog"

	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// logger returns the logger of a process, which writes to the timeline.
func (p *Process) logger() *slog.Logger {
	text := slog.NewTextHandler(logWriter{p}, &slog.HandlerOptions{ReplaceAttr: withoutTime})
	return slog.New(stallingLog{text, p})
}

func withoutTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

type logWriter struct{ p *Process }

func (l logWriter) Write(line []byte) (int, error) {
	if p := l.p; p.Alive() {
		p.world.Log(p.Node.String(), string(bytes.TrimSpace(line)))
	}
	return len(line), nil
}

// judgedLog is the log of a server or a host, whose warnings and fallbacks are checked.
type judgedLog struct {
	slog.Handler
	p *Process
}

func (l judgedLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return judgedLog{l.Handler.WithAttrs(attrs), l.p}
}

func (l judgedLog) WithGroup(name string) slog.Handler {
	return judgedLog{l.Handler.WithGroup(name), l.p}
}

func (l judgedLog) Handle(ctx context.Context, r slog.Record) error {
	err := l.Handler.Handle(ctx, r)
	c := causeOfRecord(ctx, &r)
	if c == cause.SnapshotUnneeded {
		l.p.spared.Store(true)
	}

	switch {
	case !l.p.Alive():
	case permitted[c] != nil:
		l.p.Justify(plan.CausedRepairs, c, "%v logs %q", l.p, r.Message)
	case c != "" || r.Level >= slog.LevelWarn:
		l.p.world.noteDisturbance("%v logs %q", l.p, r.Message)
	}
	return err
}

// causeOfRecord returns the cause of a log record, or "".
func causeOfRecord(ctx context.Context, r *slog.Record) cause.Cause {
	c := cause.OfRecord(ctx)

	// The record's error may be more specific.
	r.Attrs(func(a slog.Attr) bool {
		if err, ok := a.Value.Any().(error); ok && c != "" && cause.Of(err) != "" {
			c = cause.Of(err)
		}
		return true
	})
	return c
}
