package main

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/server/servertest"

	"github.com/seaworthy-raft/seaworthy/kv/bolt"
)

func TestCommandsLeaveARunningReplicaAlone(t *testing.T) {
	for engine := range engines {
		r := engineCluster(t, 1)[0]
		r.start(engine)
		r.wantKeys(0)
		scratch := filepath.Join(r.config.Dir, engineFile)
		write(t, scratch, "") // a start removes it
		start := "start --id 1 --member 1=" + addresses(t) + " --engine "
		for _, line := range []string{"refetch", "recover --accept-lost-writes", start + memory, start + "bbolt"} {
			var out strings.Builder
			code := run(t.Context(), append(strings.Fields(line), "--dir", r.config.Dir), &out, &out)
			if code != exitFailed || !strings.Contains(out.String(), "another process uses this directory") {
				t.Errorf("%s beside %s exits with %d: %s", line, engine, code, &out)
			}
			if _, err := os.Stat(scratch); err != nil || isBolt(filepath.Join(r.config.Dir, keysFile)) != (engine != memory) {
				t.Fatalf("%s has changed the files of %s", line, engine)
			}
		}
		r.put("k")
		r.stop()
		r.start(engine)
		r.wantKeys(1)
	}
}

// The engine resumes from the copy of an interrupted compaction if its file is missing.
func TestRefetchSetsAsideACompactedCopy(t *testing.T) {
	r := engineCluster(t, 1)[0]
	r.config.RetainSnapshots = 1
	r.start("bbolt")
	r.put("k")
	r.stop()
	keys := filepath.Join(r.config.Dir, keysFile)
	data, err := os.ReadFile(keys)
	r.must(err)
	write(t, keys+bolt.CompactSuffix, string(data))
	if code := r.command("refetch"); code != 0 {
		t.Fatalf("refetch exits with %d", code)
	}
	r.start("bbolt")
	r.wantKeys(1)
	if r.resumed != 0 {
		t.Errorf("the store has resumed from entry %d", r.resumed)
	}
}

func TestSwitchOfEngineIsReported(t *testing.T) {
	r := engineCluster(t, 1)[0]
	r.start("bbolt")
	r.put("k")
	r.stop()
	for engine := range engines {
		var log strings.Builder
		r.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		reportEngine(engine, &r.config)
		if strings.Contains(log.String(), "has used --engine bbolt") != (engine == memory) {
			t.Errorf("with %s, the log has %q", engine, &log)
		}
	}
}

// foreignMachine is the state machine of another program.
type foreignMachine struct{}

func (foreignMachine) Apply(_, _ uint64, _, reply []byte) []byte { return reply }
func (foreignMachine) Query(_, reply []byte) []byte              { return reply }
func (foreignMachine) Snapshot() io.WriterTo                     { return strings.NewReader("not a store") }
func (foreignMachine) Restore(io.Reader) error                   { return nil }
func (foreignMachine) Digest() uint64                            { return 0 }

func TestFlagsThatContradictTheDirectory(t *testing.T) {
	r := engineCluster(t, 1)[0]
	r.start(memory)
	r.put("k")
	var data bytes.Buffer
	_, err := r.Backup(t.Context(), &data)
	r.must(err)
	backup, dir := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	write(t, backup, data.String())
	write(t, backup+".damaged", strings.Replace(data.String(), "}\n", "}\n?", 1))
	data.Reset()
	foreign := servertest.Start(t, foreignMachine{})[0]
	eventually(t, "a backup", func() bool {
		_, err := foreign.Backup(t.Context(), &data)
		return err == nil
	})
	write(t, backup+".foreign", data.String())
	own, other := addresses(t), addresses(t)
	_, ownClients, _ := strings.Cut(own, ",")
	_, otherClients, _ := strings.Cut(other, ",")
	const start = "start --id 2 --cluster new --member 2="
	for _, c := range []struct {
		line, says string
		code       int
	}{
		{"restore " + backup + ".damaged --cluster new --member 2=" + own, "the backup is damaged", daemon.ExitFailed},
		{"restore " + backup + ".foreign --cluster new --member 2=" + own, "this build cannot start from it", exitRefused},
		{"restore " + backup + " --cluster new --member 2=" + own, "start replica 2", 0},
		{"start --id 2 --member 2=" + own, `belongs to cluster "new", not "kvd"`, exitRefused},
		{start + own + " --member 1=" + other, "Restore on one machine only", exitRefused},
		{start + own + " --join " + otherClients + "," + ownClients, "Restore on one machine only", exitRefused},
		{start + own + " --join " + ownClients + "," + otherClients, "a new history begins", 0},
		{start + own + " --join " + otherClients, "--join names none of its other members", 0},
		{start + own + " --member 3=" + other, "founders are not members", 0},
		{start + own + ", --listen-clients " + ownClients, "ignoring this replica's new address", 0},
		{start + own + " --engine bbolt", "has no file of --engine bbolt", 0},
	} {
		ctx, stop := context.WithCancel(t.Context())
		var out logBuffer
		exited := make(chan int, 1)
		go func() { exited <- run(ctx, append(strings.Fields(c.line), "--dir", dir), &out, &out) }()
		eventually(t, c.says, func() bool { return len(exited) > 0 || strings.Contains(out.String(), c.says) })
		stop()
		if code := <-exited; code != c.code || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s exits with %d, want %d and %q:\n%s", c.line, code, c.code, c.says, out.String())
		}
	}
}
