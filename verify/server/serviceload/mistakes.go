package serviceload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service"
)

// program is the method Run of a service.
type program func(ctx context.Context, args []string, stdout, stderr io.Writer) int

func buildWith[S any]() program { return (&service.Service[S]{Name: "mistaken"}).Run }

// lossyBuilds have states that a default snapshot would not keep.
var lossyBuilds = []program{
	buildWith[struct{ once sync.Once }](),
	buildWith[struct{ Value fmt.Stringer }](),
	buildWith[struct{ Wake chan int }](),
	buildWith[struct{ Seen map[*Position]bool }](),
	buildWith[struct{ Texts map[string]strings.Builder }](),
}

// startMistakenly tries to start a process with a lossy build, or with an invalid value of the service's own flag. The
// program must stop before it opens the data directory.
func (l *workload) startMistakenly(p *serversim.Process, right program, args []string) {
	r := l.world.NewRandom()
	run, want := pick(r, lossyBuilds...), daemon.ExitFailed
	if r.IntN(4) == 0 {
		run, want, args = right, daemon.ExitUsage, append(slices.Clone(args), "--slot=none")
	}
	var output strings.Builder
	right(context.Background(), append(slices.Clone(args), "--print-config"), &output, &output)
	if !strings.Contains(output.String(), `slot = "`+strings.TrimPrefix(args[len(args)-1], "--slot=")+`"`) {
		l.world.Fail(plan.TruthfulAnswers, "--print-config lacks the value of the service's own flag: "+output.String())
	}
	if code := run(daemon.Embed(context.Background(), func(*daemon.Setup, daemon.App) {}), args, &output, &output); code != want {
		l.world.Fail(plan.Refusals, fmt.Sprintf("a mistaken start of %v has exited with %d instead of %d: %s", p, code, want, &output))
	}
}

var errSetup = errors.New("the service cannot be set up")

// failSetup checks that a replica whose Setup fails does not serve, and says why.
func (t *tap) failSetup(instance daemon.Instance, setup *daemon.Setup) {
	t.setupFails = true
	_, err := instance.Serve(t.process.Server, setup)
	t.setupFails = false
	if !errors.Is(err, errSetup) {
		t.load.world.Fail(plan.Refusals, fmt.Sprintf("the Setup of %v has failed, and its start reports: %v", t.process, err))
	}
}

// checkMisuse checks that a replica's Setup cannot take a name twice, or create something that would fail later.
func checkMisuse(r *service.Replica) error {
	panics := func(f func()) (did bool) {
		defer func() { did = recover() != nil }()
		f()
		return false
	}
	s := &service.Service[Ledger]{Name: "misused", New: func() *Ledger { return nil }}
	define(s)
	_, noState := s.Machine("")
	_, noName := new(service.Service[Ledger]).Machine("")
	_, noAddress := service.NewClient(client.Config{})
	if !panics(func() { r.HandleRedis("Ping", nil) }) || !panics(func() { define(s) }) || noState == nil || noName == nil || noAddress == nil {
		return errors.New("a taken name, a nil state, a service without a name or a client without an address was accepted")
	}
	return nil
}

// restores reports whether a build accepts a snapshot.
func restores[S any](version uint32, snapshot []byte) bool {
	m, err := (&service.Service[S]{Name: "reader", Version: version}).Machine("")
	return err == nil && m.Restore(bytes.NewReader(snapshot)) == nil
}

// blankMarkBytes is the length of the mark after a snapshot's JSON. It and the exact encoding after it are white space.
const blankMarkBytes = 4

// truncate cuts a snapshot short. It keeps that mark or cuts the JSON, because the JSON alone is a whole snapshot in the
// format of earlier releases.
func truncate(r *rand.Rand, snapshot []byte) []byte {
	n, endOfJSON := r.IntN(len(snapshot)), len(bytes.TrimRight(snapshot, " \t\r\n"))
	if n >= endOfJSON && n < endOfJSON+blankMarkBytes {
		n = endOfJSON - 1
	}
	return snapshot[:n]
}

// checkRefusals checks that no build accepts a snapshot from which it would lose something.
func checkRefusals(r *rand.Rand, snapshot []byte, state *Ledger) error {
	for what, accepted := range map[string]bool{
		"a truncated one":                  restores[stampedLedger](latestVersion, truncate(r, snapshot)),
		"another program's":                restores[stampedLedger](latestVersion, append([]byte("other"), snapshot...)),
		"one of a later version":           state.Receipt.Entry.Version > 1 && restores[stampedLedger](1, snapshot),
		"one with fields that it lacks":    state.Receipt.Count > 0 && restores[struct{ Receipt Receipt }](latestVersion, snapshot),
		"one with a field of another type": restores[struct{ Receipt string }](latestVersion, snapshot),
	} {
		if accepted {
			return fmt.Errorf("a service has accepted, as a snapshot, %s", what)
		}
	}
	return nil
}

// submitMalformed passes bytes that are no command and no query directly to a replica's server, as code in Setup could.
// They must change nothing, and halt no replica.
func (u *user) submitMalformed(ctx context.Context) {
	all := u.history.cluster.Processes()
	if len(all) == 0 {
		return
	}
	s := pick(u.Random, all...).Server
	input := []byte(pick(u.Random, "?", "c\xff", "c\x00\x00\x7fappend", "c\x01\x00\x06append", "c\x00\x00\x04read{"))
	var result server.Result
	var err error
	if bytes.Contains(input, []byte("read")) || u.Random.IntN(2) == 0 {
		result, err = s.Read(ctx, input, server.Stale)
	} else {
		result, err = s.Submit(ctx, input)
	}
	if err == nil && bytes.HasPrefix(result.Reply, []byte("=")) {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("the malformed input %q has the reply %q", input, result.Reply))
	}
}
