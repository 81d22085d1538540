package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
)

// A reload applies new ticks, a new token and a new log level to the running replica. Invalid settings change
// nothing, but do not hold back a token.
func TestReloadTakesEffect(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config, tokenFile := filepath.Join(dir, "kvd.toml"), filepath.Join(dir, "token")
	write(t, config, "")
	write(t, tokenFile, "first\n")
	o := new(startOptions)
	cmd := o.command()
	flags := []string{"--id=1", "--dir", filepath.Join(dir, "data"), "--member=1=" + addresses(t), "--config", config, "--token-file", tokenFile}
	if err := errors.Join(cmd.ParseFlags(flags), loadSettings(cmd)); err != nil {
		t.Fatal(err)
	}
	c, a, logger, err := o.prepare(t.Output())
	if err != nil {
		t.Fatal(err)
	}
	p, err := launch(c, storeOptions{engine: memory}, o.peers, o.clients, "", a, false, 100, logger)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := p.kill(); err != nil {
			t.Error(err)
		}
	}()

	check := func(when string, electionTicks, heartbeatTicks uint32, validToken string, debug bool) {
		t.Helper()
		s, err := p.replica.Settings(t.Context())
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
