// Package compat tests that the current code opens the data that earlier releases wrote. See README.md.
package compat

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// A fixture is the directory into which the archive of a release was extracted.
type fixture string

func (f fixture) path(name string) string { return filepath.Join(string(f), filepath.FromSlash(name)) }

// forEachRelease runs test on a fresh copy of each release's fixture.
func forEachRelease(t *testing.T, test func(*testing.T, fixture)) {
	archives, err := filepath.Glob(filepath.Join("testdata", "*.zip"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no archives in testdata (%v)", err)
	}
	for _, name := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".zip"), func(t *testing.T) {
			archive, err := zip.OpenReader(name)
			if err != nil {
				t.Fatal(err)
			}
			defer archive.Close()
			dir := t.TempDir()
			if err := os.CopyFS(dir, archive); err != nil {
				t.Fatal(err)
			}
			test(t, fixture(dir))
		})
	}
}

// decode returns the JSON values in a file of the fixture.
func decode[T any](t *testing.T, f fixture, name string) []T {
	t.Helper()
	data, err := os.ReadFile(f.path(name))
	if err != nil {
		t.Fatal(err)
	}
	return decodeAll[T](t, data)
}

func decodeAll[T any](t *testing.T, data []byte) []T {
	t.Helper()
	var values []T
	for dec := json.NewDecoder(bytes.NewReader(data)); dec.More(); {
		var v T
		if err := dec.Decode(&v); err != nil {
			t.Fatalf("%v in %.200q", err, data)
		}
		values = append(values, v)
	}
	if len(values) == 0 {
		t.Fatal("no JSON values")
	}
	return values
}

// checkKeys compares the result of a full scan with the keys, values and versions that the release reported.
func (f fixture) checkKeys(t *testing.T, scan kv.Reply) {
	t.Helper()
	type item struct {
		Key, Value kv.Text
		Version    uint64
	}
	want := decode[struct{ Items []item }](t, f, "keys.json")[0].Items
	if scan.Status != kv.StatusOK || scan.More || len(scan.Items) != len(want) {
		t.Fatalf("scan: status %v, %d keys, more: %t; want %d keys", scan.Status, len(scan.Items), scan.More, len(want))
	}
	for i, got := range scan.Items {
		w := want[i]
		if !bytes.Equal(got.Key, w.Key) || !bytes.Equal(got.Value, w.Value) || got.Version != w.Version {
			t.Errorf("got %q = %.40q at version %d, want %q = %.40q at version %d",
				got.Key, got.Value, got.Version, w.Key, w.Value, w.Version)
		}
		// The fixture's TTL is one year, which is about 3.15e9 ticks of 10 ms.
		hasTTL := bytes.HasSuffix(got.Key, []byte("/ttl"))
		if hasTTL && (got.Deadline < 3.15e9 || got.Deadline > 3.16e9) || !hasTTL && got.Deadline != 0 {
			t.Errorf("%q has the deadline %d", got.Key, got.Deadline)
		}
	}
}

// build builds one of the module's programs and returns its path.
func build(t *testing.T, name string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), name)
	cmd := exec.Command("go", "build", "-pgo=off", "-o", binary, "github.com/seaworthy-raft/seaworthy/cmd/"+name)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return binary
}

// execute runs a program, checks its exit code, and returns its standard output.
func execute(t *testing.T, wantCode int, program string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != wantCode {
		t.Fatalf("%v: %v, want exit code %d\n%s%s", cmd.Args, err, wantCode, out, &stderr)
	}
	return out
}

// hangTimeout only ends a test that would otherwise hang.
const hangTimeout = 2 * time.Minute

// retry calls f until it succeeds.
func retry(t *testing.T, f func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	for {
		err := f(ctx)
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatal(err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}
