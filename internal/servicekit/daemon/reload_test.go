package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/host/logqueue"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A reload applies new ticks, limits, snapshot settings, a token and a log level to the running replica. Invalid settings change
// nothing, but do not hold back a token.
func TestReloadTakesEffect(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config, tokenFile := filepath.Join(dir, "kvd.toml"), filepath.Join(dir, "token")
	write(t, config, "")
	write(t, tokenFile, "first\n")
	o := &startOptions{program: &Program{Name: "test", Flags: func(*pflag.FlagSet) App { return plainStore{} }},
		log: new(logqueue.Queue)}
	defer o.log.Flush()
	cmd := o.command()
	flags := []string{"--id=1", "--dir", filepath.Join(dir, "data"), "--member=1=" + addresses(t), "--config", config, "--token-file", tokenFile}
	if err := errors.Join(cmd.ParseFlags(flags), o.loadSettings(cmd.Flags())); err != nil {
		t.Fatal(err)
	}
	c, setup, err := o.prepare(t.Output())
	if err != nil {
		t.Fatal(err)
	}
	logger := setup.Logger
	p, err := Launch(c, setup, o.app)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := p.Kill(); err != nil {
			t.Error(err)
		}
	}()

	check := func(when string, electionTicks, heartbeatTicks uint32, validToken string, debug bool) {
		t.Helper()
		s, err := p.Replica.Settings(t.Context())
		if err != nil || s.ElectionTicks != electionTicks || s.HeartbeatTicks != heartbeatTicks {
			t.Errorf("%s: the replica has %d and %d ticks (%v), want %d and %d", when, s.ElectionTicks, s.HeartbeatTicks, err, electionTicks, heartbeatTicks)
		}
		for _, token := range []string{"first", "second", "third"} {
			cl, err := client.New(client.Config{Addresses: []string{o.clients}, Token: token})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := cl.Call(t.Context(), http.MethodGet, "/v1/status", nil); (err == nil) != (token == validToken) {
				t.Errorf("%s: with the token %q: %v; only %q should be valid", when, token, err, validToken)
			}
			cl.Close()
		}
		if logger.Enabled(t.Context(), slog.LevelDebug) != debug {
			t.Errorf("%s: debug logging should be %t", when, debug)
		}
	}
	check("at the start", 30, 5, "first", false)

	write(t, config, "election-ticks = 60\nheartbeat-ticks = 10\nlog-level = \"debug\"\n")
	write(t, tokenFile, "second\n")
	if err := o.reload(t.Context(), cmd, p, logger); err != nil {
		t.Fatal(err)
	}
	check("after a reload", 60, 10, "second", true)

	write(t, config, "snapshot-bytes = '1GiB'\nsnapshot-interval = '1h'\nretain-snapshots = 2\nmax-cluster-version = 3\n"+
		"trailing-log-bytes = 7\nsnapshot-chunk-bytes = 4096\n")
	if err := o.reload(t.Context(), cmd, p, logger); err != nil {
		t.Fatal(err)
	}
	want := server.Tuning{SnapshotBytes: 1 << 30, SnapshotInterval: time.Hour, LogMemoryBytes: 5 << 29, LogMemoryPercent: 9,
		RetainSnapshots: 2, ClusterVersionMax: 3}
	if s, err := p.Replica.Settings(t.Context()); err != nil || s.Limits.TrailingBytes != 7 || s.Limits.ChunkBytes != 4096 || p.Replica.Tuning() != want {
		t.Errorf("after a reload of snapshot and log settings: %+v and %+v (%v)", s.Limits, p.Replica.Tuning(), err)
	}

	for _, ticks := range []uint32{90, 20, 30, 60} {
		write(t, config, fmt.Sprintf("election-ticks = %d\n", ticks))
		if err := o.reload(t.Context(), cmd, p, logger); err != nil {
			t.Fatal(err)
		}
		check("after another reload", ticks, 5, "second", false)
	}

	write(t, config, "election-ticks = 30\nlog-level = \"loud\"\n")
	write(t, tokenFile, "third\n")
	if err := o.reload(t.Context(), cmd, p, logger); err == nil {
		t.Error("an invalid log level is accepted")
	}
	check("after a failed reload", 60, 5, "third", false)

	write(t, config, "election-ticks =")
	write(t, tokenFile, "first\n")
	if err := o.reload(t.Context(), cmd, p, logger); err == nil {
		t.Error("a malformed file is accepted")
	}
	check("after a malformed file", 60, 5, "first", false)

	write(t, config, "election-ticks = 45")
	write(t, tokenFile, "")
	if err := o.reload(t.Context(), cmd, p, logger); err == nil {
		t.Error("an empty token file is accepted")
	}
	check("after an empty token file", 45, 5, "first", false)
}

// plainStore is the key-value store without any settings.
type plainStore struct{}

func (plainStore) Check() error { return nil }
func (plainStore) Close() error { return nil }

func (s plainStore) Open(c *server.Config, _ int) (Instance, error) {
	c.Machine = kv.New(kv.DefaultLimits())
	return s, nil
}

func (plainStore) Serve(s *server.Server, setup *Setup) (Frontend, error) {
	redis := kvserver.NewRedis(s, kvserver.Options{Tokens: setup.Options().Tokens})
	return Frontend{HTTP: redis.Web(), Redis: redis, Limit: func(c *server.Config) { c.LogMemoryPercent = 9 }}, nil
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// addresses returns two free addresses, in the form of --member.
func addresses(t *testing.T) string {
	t.Helper()
	var list []string
	for range 2 {
		free, err := loopback.Free()
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, free)
	}
	return strings.Join(list, ",")
}
