package main

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// Each archive in testdata was written by a release (see record.sh there). It has the data directory of a sole voter,
// compacted under a marker, after a shutdown and after a kill, and a backup.
func TestDataOfEarlierReleases(t *testing.T) {
	archives := must(filepath.Glob("testdata/*.zip"))
	if len(archives) == 0 {
		t.Fatal("no archives in testdata")
	}
	for _, name := range archives {
		archive := must(zip.OpenReader(name))
		defer archive.Close()
		for _, source := range []string{"stopped", "killed", "backup"} {
			t.Run(filepath.Base(name)+"/"+source, func(t *testing.T) { checkRelease(t, archive, source) })
		}
	}
}

func checkRelease(t *testing.T, archive fs.FS, source string) {
	p := &process{Replica: must(procs.NewCluster(t.TempDir(), 1, loopback.Free))[0]}
	p.Args = []string{must(os.Executable()), "start", "--id=1", "--dir=" + p.Data, "--listen-peers=" + p.Peers, "--listen-clients=" + p.HTTP}
	if source == "backup" {
		file := filepath.Join(t.TempDir(), "backup")
		must(0, os.WriteFile(file, must(fs.ReadFile(archive, source)), 0o600))
		if code := ledger.Run(t.Context(), []string{"restore", file, "--dir=" + p.Data, "--cluster=restored",
			p.Member()}, io.Discard, t.Output()); code != 0 {
			t.Fatalf("restore has exited with %d", code)
		}
		p.Args = append(p.Args, "--cluster=restored")
	} else {
		must(0, os.CopyFS(p.Data, must(fs.Sub(archive, source))))
	}
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Log(p.Output())
		}
	})
	for range 2 { // The second start opens whatever the first has migrated.
		p.start()
		eventually(t, "the start", func() bool {
			if strings.Contains("\n"+p.Output(), "\nledger: ") {
				t.Fatal("the replica has exited")
			}
			return p.get("/readyz") != nil
		})
		for sessions := json.NewDecoder(must(archive.Open("sessions.jsonl"))); sessions.More(); {
			var s struct{ Session, Payment, Reply json.RawMessage }
			must(0, sessions.Decode(&s))
			p.expect(t, "receipt", s.Reply, nil, []byte(`"AP8K"`))
			if source != "backup" { // A restore ends all sessions.
				p.expect(t, "transfer", s.Payment, http.Header{"Session": {string(s.Session)}, "Serial": {"1"}}, s.Reply)
			}
		}
		p.expect(t, "audit", nil, nil, must(fs.ReadFile(archive, "audit.json")))
		p.kill()
	}
}

// expect calls an operation over HTTP, and compares the answer with want.
func (p *process) expect(t *testing.T, name string, argument []byte, header http.Header, want []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	url := fmt.Sprintf("http://%s/v1/call/%s", p.HTTP, name)
	request := must(http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(argument)))
	request.Header, request.Close = header, true
	if header == nil {
		request.Header = http.Header{}
	}
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	if got := must(io.ReadAll(response.Body)); !bytes.Equal(bytes.TrimSpace(got), bytes.TrimSpace(want)) {
		t.Errorf("%s %s: got %s, want %s", name, argument, got, want)
	}
}
