package compat

import (
	"bytes"
	"context"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
)

// A program that leaves its time zone to the host, as those of earlier releases do, gets a warning outside UTC.
func TestZoneWarning(t *testing.T) {
	testsize.Slow(t)
	if runtime.GOOS == "windows" {
		t.Skip("Go ignores TZ on Windows")
	}
	const line = `func init() { time.Local = time.FixedZone(`
	agenda, jobqueue := build(t, "internal/verify/compat/testdata/agenda"), build(t, "service/jobqueue")
	kvctl := build(t, "cmd/kvctl")

	for _, test := range []struct {
		name, program, zone string
		warns               bool
	}{
		{"a host in Berlin", agenda, "Europe/Berlin", true},
		{"a host in UTC", agenda, "UTC", false},
		{"a program that sets its zone", jobqueue, "Europe/Berlin", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := &process{clients: freeAddress(t)}
			cmd := exec.CommandContext(t.Context(), test.program, "start", "--id=1", "--dir="+t.TempDir(),
				"--member=1="+freeAddress(t)+","+p.clients)
			var log bytes.Buffer
			cmd.Env = append(os.Environ(), "TZ="+test.zone)
			cmd.Stderr = &log
			must(0, cmd.Start())
			t.Cleanup(func() { _ = cmd.Wait() }) // The test's context kills it.
			at := p.client(t)
			retry(t, func(ctx context.Context) error {
				_, err := at.Call(ctx, http.MethodGet, "/readyz", nil)
				return err
			})

			status := must(exec.CommandContext(t.Context(), kvctl, "--at", p.clients, "status").CombinedOutput())
			must(0, cmd.Process.Signal(os.Interrupt))
			must(0, cmd.Wait())
			for _, output := range []string{string(status), log.String()} {
				if warns := strings.Contains(output, line) && strings.Contains(output, test.zone); warns != test.warns {
					t.Errorf("want a warning: %t, but the output is:\n%s", test.warns, output)
				}
			}
		})
	}
}
