package logqueue

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"reflect"
)

// Of returns the queue of a logger from this package, or nil for any other.
func Of(logger *slog.Logger) *Queue {
	if h, ok := logger.Handler().(*handler); ok {
		return h.queue
	}
	return nil
}

// Wrap returns a logger whose records pass through q on their way to the handler of logger. Only the handler's Handle is
// deferred, so its other methods must not block. A logger that has a queue is returned as it is, and nil means slog.Default().
func (q *Queue) Wrap(logger *slog.Logger) *slog.Logger {
	if logger == nil {
		logger = slog.Default()
	}
	if Of(logger) != nil {
		return logger
	}
	return slog.New(&handler{queue: q, next: logger.Handler(), reportGap: gapReporter(logger.Handler())})
}

// Open returns a logger that formats its records at once, and queues their text for w. The handler that format returns must
// write each record in one call.
func (q *Queue) Open(w io.Writer, format func(io.Writer) slog.Handler) *slog.Logger {
	out := &writer{queue: q, to: w, reportGap: gapReporter(format(w))}
	return slog.New(&handler{queue: q, next: format(out), writesToQueue: true})
}

// Print queues a text for w.
func (q *Queue) Print(w io.Writer, text string) {
	out := &writer{queue: q, to: w, reportGap: func(n uint64) { fmt.Fprintf(w, "%s: %d\n", gapMessage, n) }}
	_, _ = io.WriteString(out, text) // it cannot fail
}

// ForProgram returns a logger for the program's own code, which may call os.Exit right after it has logged an error. Its
// errors therefore wait briefly to be written.
func ForProgram(logger *slog.Logger) *slog.Logger {
	h, ok := logger.Handler().(*handler)
	if !ok {
		return logger
	}
	waiting := *h
	waiting.awaitsErrors = true
	return slog.New(&waiting)
}

const gapMessage = "log lines were dropped, because the log was too slow"

func gapReporter(h slog.Handler) func(uint64) {
	return func(n uint64) { slog.New(h).Warn(gapMessage, "lines", n) }
}

type writer struct {
	queue     *Queue
	to        io.Writer
	reportGap func(uint64)
}

// Write implements io.Writer.
func (w *writer) Write(p []byte) (int, error) {
	text := bytes.Clone(p)
	write := func() { _, _ = w.to.Write(text) } // there is nowhere to report a failure
	w.queue.add(line{write: write, bytes: len(text), reportGap: w.reportGap})
	return len(p), nil
}

type handler struct {
	queue     *Queue
	next      slog.Handler
	reportGap func(uint64)

	writesToQueue bool // next never blocks; see Open
	awaitsErrors  bool // see ForProgram
}

// Enabled implements slog.Handler.
func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	derived := *h
	derived.next = h.next.WithAttrs(attrs)
	return &derived
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	derived := *h
	derived.next = h.next.WithGroup(name)
	return &derived
}

// Handle implements slog.Handler.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	if h.awaitsErrors && r.Level >= slog.LevelError {
		defer h.queue.Settle()
	}
	if h.writesToQueue {
		return h.next.Handle(ctx, r)
	}

	own, size := slog.NewRecord(r.Time, r.Level, r.Message, r.PC), len(r.Message)
	for a := range r.Attrs {
		a.Value = freeze(a.Value)
		own.AddAttrs(a)
		size += len(a.Key) + len(a.Value.String())
	}
	ctx = context.WithoutCancel(ctx)
	write := func() { _ = h.next.Handle(ctx, own) } // slog ignores the error too
	h.queue.add(line{write: write, bytes: size, reportGap: h.reportGap})
	return nil
}

// freeze returns a value that stays as it is when the caller changes what it has logged. Errors count as immutable.
func freeze(v slog.Value) slog.Value {
	v = v.Resolve()
	if v.Kind() == slog.KindGroup {
		var attrs []slog.Attr
		for _, a := range v.Group() {
			attrs = append(attrs, slog.Attr{Key: a.Key, Value: freeze(a.Value)})
		}
		return slog.GroupValue(attrs...)
	}
	if v.Kind() != slog.KindAny {
		return v
	}

	_, isError := v.Any().(error)
	kind := reflect.ValueOf(v.Any()).Kind()
	if isError || kind <= reflect.Complex128 || kind == reflect.String { // nil, booleans and numbers
		return v
	}
	f := frozen{text: fmt.Sprintf("%+v", v.Any())}
	f.json, f.jsonErr = json.Marshal(v.Any())
	return slog.AnyValue(f)
}

// frozen is a value in the forms that handlers print.
type frozen struct {
	text    string
	json    []byte
	jsonErr error
}

// String implements fmt.Stringer.
func (f frozen) String() string { return f.text }

// MarshalJSON implements json.Marshaler.
func (f frozen) MarshalJSON() ([]byte, error) { return f.json, f.jsonErr }
