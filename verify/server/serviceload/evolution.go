package serviceload

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service"
)

// stateless takes any snapshot that a state has written itself, and reports nothing to the workload.
type stateless struct{}

func (*stateless) Snapshot() io.WriterTo      { return nil }
func (*stateless) Restore(io.Reader) error    { return nil }
func (*stateless) Digest() uint64             { return 0 }
func (*stateless) Commit([]byte) error        { return nil }
func (*stateless) Committed() ([]byte, error) { return nil, nil }

// idleLedger takes the default snapshots of every version, and reports nothing to the workload.
type idleLedger struct{ stampedLedger }

func (*idleLedger) Due() (time.Duration, bool) { return 0, false }
func (*idleLedger) Fire(service.Entry)         {}
func (*idleLedger) Upgrade(service.Entry)      {}
func (*idleLedger) Close() error               { return nil }

func ignore[S, A any](*S, service.Entry, A) (struct{}, error) { return struct{}{}, nil }

// otherBuild returns a build with the service's commands, in which append takes an A.
func otherBuild[A any](l *workload, args []string) daemon.App {
	// A build refuses a default snapshot with fields that its state lacks.
	if l.hasDefaultSnapshots() {
		return otherBuildOn[A](l, args, new(service.Service[idleLedger]))
	}
	open := func(string) (*stateless, error) { return new(stateless), nil }
	return otherBuildOn[A](l, args, &service.Service[stateless]{Open: open})
}

func otherBuildOn[A, S any](l *workload, args []string, s *service.Service[S]) (app daemon.App) {
	s.Name = "other"
	s.Version = latestVersion
	s.Codec = l.codec
	service.Command(s, "append", ignore[S, A])
	service.Command(s, "secret", ignore[S, Order])
	service.Command(s, "stamp", ignore[S, Order])
	service.Command(s, "fill", ignore[S, string])
	service.Command(s, "canary", ignore[S, struct{}])

	args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return strings.HasPrefix(arg, "--slot") })
	s.Run(daemon.Embed(context.Background(), func(_ *daemon.Setup, a daemon.App) { app = a }), args, io.Discard, io.Discard)
	return app
}

// tryOtherBuilds inspects the directory of a process that is about to start, in whatever state the faults have left it,
// and offers it to a build that cannot decode an order. The right build must still start afterwards.
func (l *workload) tryOtherBuilds(p *serversim.Process, args []string) {
	// A damaged directory cannot be inspected, which is no violation.
	hasOrders := false
	_ = server.Offline{Dir: p.Dir()}.Scan(func(c server.Contents) error {
		orders, err := l.checkInspection(c, args)
		if why := cause.Of(err); why != "" {
			if p.Alive() { // every read of a killed process fails
				p.Justify(plan.TruthfulAnswers, why, "inspecting the directory of %v: %v", p, err)
			}
			return nil
		}
		if err != nil {
			l.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("inspecting the directory of %v: %v", p, err))
		}
		hasOrders = orders > 0 && (c.SnapshotIndex == 0 || c.Snapshot != nil) // otherwise the other build has no state
		return nil
	})
	if !hasOrders {
		return
	}

	// A build that cannot read the log warns, and checks the commands as it replays them.
	var logged causeLog
	config := &server.Config{Dir: p.Dir(), Logger: slog.New(&logged)}
	_, err := otherBuild[struct{ Number bool }](l, args).Open(config, 1)
	if err != nil {
		return
	}

	const format = "a build that cannot decode the orders has accepted the directory of %v"
	if !slices.Contains(logged.causes, cause.LogUnchecked) {
		l.world.Fail(plan.Refusals, fmt.Sprintf(format, p))
	}
	if p.Alive() {
		p.Justify(plan.Refusals, cause.LogUnchecked, format, p)
	}
}

// causeLog is a log handler that keeps only the causes of its records. It is not safe for concurrent use.
type causeLog struct{ causes []cause.Cause }

func (*causeLog) Enabled(context.Context, slog.Level) bool { return true }
func (l *causeLog) WithAttrs([]slog.Attr) slog.Handler     { return l }
func (l *causeLog) WithGroup(string) slog.Handler          { return l }

func (l *causeLog) Handle(ctx context.Context, _ slog.Record) error {
	l.causes = append(l.causes, cause.OfRecord(ctx))
	return nil
}

// checkInspection checks that inspect prints only orders that clients have sent, and that a build which cannot decode
// them says so. It returns the number of those orders.
func (l *workload) checkInspection(c server.Contents, args []string) (orders int, _ error) {
	again := c
	if c.Snapshot != nil {
		snapshot, err := io.ReadAll(c.Snapshot)
		if err != nil {
			return 0, serversim.SnapshotUnreadable.Mark(err)
		}
		c.Snapshot = bytes.NewReader(snapshot)
		again.Snapshot = bytes.NewReader(snapshot)
	}

	var text bytes.Buffer
	err := otherBuild[Order](l, args).(daemon.Inspector).Inspect("", c, &text)
	if cause.Of(err) == cause.EntriesUnreadable {
		return 0, err
	}
	if (err != nil) != c.Incomplete {
		return 0, fmt.Errorf("the log is incomplete: %t; error: %v", c.Incomplete, err)
	}
	var printed struct {
		Commands []struct {
			Name     string
			Argument json.RawMessage
		}
	}
	if err := json.Unmarshal(text.Bytes(), &printed); err != nil {
		return 0, err
	}
	refusal := otherBuild[string](l, args).(daemon.Inspector).Inspect("", again, io.Discard)
	if cause.Of(refusal) == cause.EntriesUnreadable {
		return 0, refusal
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, command := range printed.Commands {
		if command.Name != "append" {
			continue
		}
		var order struct{ Number int }
		if json.Unmarshal(command.Argument, &order) != nil || order.Number < 1 || order.Number > len(l.writes) {
			return 0, fmt.Errorf("no client has sent %.200s", command.Argument)
		}
		if !errors.Is(refusal, server.ErrDirectory) {
			return 0, fmt.Errorf("a build that cannot decode write w%d reports: %v", order.Number, refusal)
		}
		orders++
	}
	return orders, nil
}

// masked never leaves a replica.
type masked string

func (masked) MarshalText() ([]byte, error) { return []byte(mask), nil }

const (
	mask    = "***"
	cutText = "caf\xc3"
)

// checkCutResult checks and removes what the quirk cutResult has added to a receipt. Corrections begin with dates.
func (u *user) checkCutResult(r *Receipt) {
	if r.Key != mask || (r.Filler != cutText && u.codec == nil && !r.Entry.Date.IsZero()) {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("a result has arrived with the key %q and the text %q", r.Key, r.Filler))
	}
	r.Key = ""
	r.Filler = ""
}
