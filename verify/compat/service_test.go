package compat

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// post sends a request to a service, without the Go client, so that its routes and headers are tested too.
func (p *process) post(t *testing.T, path, body string, headers ...[2]string) (status int, answer []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(p.running, http.MethodPost, "http://"+p.clients+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range headers {
		request.Header.Set(h[0], h[1])
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if answer, err = io.ReadAll(response.Body); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, answer
}

// call calls an operation that must succeed.
func call[R any](t *testing.T, p *process, name, argument string, headers ...[2]string) R {
	t.Helper()
	status, answer := p.post(t, "/v1/call/"+name, argument, headers...)
	if status != http.StatusOK {
		t.Fatalf("%s %s: status %d: %s", name, argument, status, answer)
	}
	return decodeAll[R](t, answer)[0]
}

func inSession(session, serial uint64) [][2]string {
	return [][2]string{{"Session", fmt.Sprint(session)}, {"Serial", fmt.Sprint(serial)}}
}

func TestService(t *testing.T) {
	testsize.Slow(t)
	type counts struct{ Pushed, Waiting, Leased, Done int }
	type lease struct {
		Job struct {
			ID      uint64
			Payload string
		}
		Token uint64
	}
	jobqueue := build(t, "service/jobqueue")
	forEachRelease(t, "service", func(t *testing.T, f fixture) {
		for _, name := range []string{"stopped", "killed", "backup"} {
			t.Run(name, func(t *testing.T) {
				dir, backup := f.extract(t, name), ""
				var flags []string
				if name == "backup" {
					backup = dir
					dir = filepath.Join(t.TempDir(), "data")
					flags = []string{"--cluster", "restored"}
				}
				start := func(zone, backup string) *process {
					t.Setenv("TZ", zone)
					p := startAlone(t, jobqueue, dir, backup, flags...)
					if _, err := p.client(t).Call(p.running, http.MethodGet, "/readyz", nil); err != nil {
						t.Fatal(err)
					}
					return p
				}

				// The first start raises the revision, and the second is on a host in another zone.
				p := start("Europe/Berlin", backup)
				if got, want := call[counts](t, p, "count", ""), decode[counts](t, f, "count.json")[0]; got != want {
					t.Errorf("at the first start, got %+v, want %+v", got, want)
				}
				p.kill()
				p = start("Asia/Kolkata", "")
				sessions := decode[struct{ Session, Reply uint64 }](t, f, "sessions.jsonl")
				if name == "backup" { // A restore ends all sessions.
					sessions = nil
				}
				for _, s := range sessions {
					if got := call[uint64](t, p, "push", `"once"`, inSession(s.Session, 1)...); got != s.Reply {
						t.Errorf("retry in session %d: got %d, want the cached reply %d", s.Session, got, s.Reply)
					}
				}
				if got, want := call[counts](t, p, "count", ""), decode[counts](t, f, "count.json")[0]; got != want {
					t.Errorf("got %+v, want %+v", got, want)
				}
				for _, l := range decode[lease](t, f, "leases.jsonl") {
					call[struct{}](t, p, "finish", fmt.Sprint(l.Token))
				}
				for _, want := range decode[lease](t, f, "waiting.jsonl") {
					if got := call[lease](t, p, "take", "60"); got.Job != want.Job {
						t.Errorf("got the job %+v, want %+v", got.Job, want.Job)
					}
				}
				if status, answer := p.post(t, "/v1/call/take", "60"); status != http.StatusUnprocessableEntity ||
					decodeAll[struct{ Code string }](t, answer)[0].Code != "rejected" {
					t.Errorf("take from an empty queue: status %d: %s", status, answer)
				}
				_, answer := p.post(t, "/v1/sessions", "")
				opened := decodeAll[struct{ Session uint64 }](t, answer)[0].Session
				if id := call[uint64](t, p, "push", `"new"`, inSession(opened, 1)...); id <= opened {
					t.Errorf("a job in session %d has the ID %d", opened, id)
				}
			})
		}
	})
}
