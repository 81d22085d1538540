//go:build unix

package daemon

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/pflag"

	"github.com/seaworthy-raft/seaworthy/internal/host/logqueue"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

var plainProgram = &Program{Name: "test", Flags: func(*pflag.FlagSet) App { return plainStore{} }}

func namedPipe(t *testing.T) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// pipes return the name of a file that yields a short text once.
var pipes = map[string]func(t *testing.T, text string) string{
	"a named pipe": func(t *testing.T, text string) string {
		name := namedPipe(t)
		go func() { _ = os.WriteFile(name, []byte(text), 0o600) }() // the reader reports a failure
		return name
	},
	"process substitution": func(t *testing.T, text string) string {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Close() })
		defer w.Close()
		_, _ = w.WriteString(text) // likewise
		return fmt.Sprint("/dev/fd/", r.Fd())
	},
}

// A reload keeps the settings if one of their files was a pipe. It says so, and still reloads the token.
func TestReloadKeepsPipedSettings(t *testing.T) {
	t.Parallel()
	for kind, pipe := range pipes {
		for _, piped := range []string{"--config", "--member-file"} {
			t.Run(piped+" from "+kind, func(t *testing.T) {
				dir := t.TempDir()
				flags := []string{"--id=1", "--dir", filepath.Join(dir, "data")}
				for flag, text := range map[string]string{
					"--config": "max-cluster-version = 3", "--member-file": "1=" + addresses(t), "--token-file": "first",
				} {
					name := filepath.Join(dir, flag)
					write(t, name, text)
					if flag == piped {
						name = pipe(t, text)
					}
					flags = append(flags, flag, name)
				}

				o := &startOptions{program: plainProgram, log: new(logqueue.Queue)}
				defer o.log.Flush()
				cmd := o.command()
				if err := errors.Join(cmd.ParseFlags(flags), o.loadSettings(cmd.Flags())); err != nil {
					t.Fatal(err)
				}
				c, setup, err := o.prepare(t.Output())
				if err != nil {
					t.Fatal(err)
				}
				p, err := Launch(c, setup, o.app)
				if err != nil {
					t.Fatal(err)
				}

				write(t, o.files.Token, "second")
				err = o.reload(t.Context(), cmd, p, setup.Logger)
				if err == nil || !strings.Contains(err.Error(), "cannot be read again") {
					t.Errorf("the reload returns %v", err)
				}
				if limit, tokens := p.Replica.Tuning().ClusterVersionMax, setup.Secrets.Tokens(); limit != 3 || tokens[0] != "second" {
					t.Errorf("max-cluster-version is %d, and the tokens are %q", limit, tokens)
				}
				if err := p.Kill(); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// A signal ends a restore wherever it waits for its input, and the restore can then be repeated.
func TestRestoreObeysTheFirstSignal(t *testing.T) {
	t.Parallel()
	servers := servertest.Start(t, kv.New(kv.DefaultLimits()))
	testleader.Hold(t, servers)
	value := make([]byte, kv.ValueBytesMax) // more than the buffers hold, so that a write waits for the restore to begin
	_, _ = rand.Read(value)                 // it never fails
	if _, err := servers.Do(t.Context(), kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Value: value}), false); err != nil {
		t.Fatal(err)
	}
	var backup strings.Builder
	if _, err := servers[0].Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	whole := filepath.Join(t.TempDir(), "backup")
	write(t, whole, backup.String())

	const noWriter = -1
	for _, sent := range []int{noWriter, 0, backup.Len() - 1} {
		dir, member, pipe := filepath.Join(t.TempDir(), "data"), "1="+addresses(t), namedPipe(t)
		var out strings.Builder
		restore := func(ctx context.Context, file string) int {
			return plainProgram.Run(ctx, []string{"restore", file, "--dir", dir, "--cluster", "c", "--member", member}, &out, &out)
		}
		ctx, signal := context.WithCancel(t.Context())
		exited := make(chan int)
		go func() { exited <- restore(ctx, pipe) }()

		if sent != noWriter {
			w, err := os.OpenFile(pipe, os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer w.Close()
			if _, err := w.WriteString(backup.String()[:sent]); err != nil {
				t.Fatal(err)
			}
		}
		signal()

		code := <-exited
		left, _ := os.ReadDir(dir) // it may not exist yet
		if code != ExitFailed || len(left) > 0 || !strings.Contains(out.String(), "nothing was restored") {
			t.Errorf("after %d bytes: exit code %d, with %q and the files %v", sent, code, &out, left)
		}
		if code := restore(t.Context(), whole); code != 0 {
			t.Errorf("after %d bytes, another restore has exit code %d, with %q", sent, code, &out)
		}
	}
}
