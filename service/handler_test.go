package service_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/admin"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/service"
)

// serve returns the status and body of a handler's response. header holds names and values in turn.
func serve(h http.Handler, request, body string, header ...string) string {
	method, path, _ := strings.Cut(request, " ")
	q := httptest.NewRequest(method, path, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		q.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, q)
	return fmt.Sprint(w.Code, " ", w.Body)
}

func TestHandler(t *testing.T) {
	t.Parallel()
	replicas := make(chan *service.Replica, 1)
	early := make(chan string, 1)
	s := *House
	s.Setup = func(r *service.Replica) error {
		go func() { early <- serve(r.HandlerFor(nil), "GET /v1/call/secret", "") }()
		r.Handle("GET /own", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		r.Handle("own.example/", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		r.Use(func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				if q.URL.Path == "/v1/call/secret" {
					http.Error(w, "denied", http.StatusForbidden)
					return
				}
				next.ServeHTTP(w, q)
			})
		})
		replicas <- r
		return nil
	}
	l := newLone(t)
	stop := l.start(s.Run, "--profile")
	r := <-replicas
	if got := <-early; got != "403 denied\n" {
		t.Errorf("a request during Setup has missed the middleware: %s", got)
	}

	want := func(want, request, body string, header ...string) {
		t.Helper()
		if got := serve(r.HandlerFor(nil), request, body, header...); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %.200s, want %s", request, got, want)
		}
	}
	events := []string{"Accept", "text/event-stream"}
	want(`200 {"lot":"vase"`, "POST /v1/call/place", `{"lot":"vase","amount":5}`, "Origin", "https://shop.example")
	want(`422 {"code":"rejected"`, "POST /v1/call/place", `{"lot":"vase","amount":5}`)
	want(`200 {"entries":[{"index"`, "GET /v1/streams/bids?from=1", "")
	want(`403 {"code":"forbidden"`, "POST /v1/sessions", "")
	want("410", "GET /v1/streams/bids?from=1000", "", events...)
	want("404", "GET /v1/streams/none", "", events...)

	absent := []string{"GET /own", "GET /metrics", "GET /debug/pprof/", "POST /redis/ping", "GET /v1/call/../backup",
		"GET /v1/call/%2e%2e%2fbackup", "GET /v1//call/leading", "GET http://own.example/v1/call/leading"}
	for _, route := range new(admin.Handler).Routes() {
		absent = append(absent, strings.TrimSuffix(route.Pattern, "{$}"))
	}
	for _, request := range absent {
		want("404", request, "", "Authorization", "Bearer "+token)
	}

	buffered := http.TimeoutHandler(r.HandlerFor(nil), time.Hour, "")
	if got := serve(buffered, "GET /v1/streams/bids", "", events...); !strings.Contains(got, "cannot flush") {
		t.Errorf("a stream through middleware that buffers: %s", got)
	}

	// No mounted handler reaches the session of the replica's own client, which holds the reply to this call.
	must(Place.Call(t.Context(), r.Client(), Offer{Lot: "urn", Amount: 1}))
	for session := 1; session < 20; session++ {
		header := []string{"Session", fmt.Sprint(session), "Serial", "1", "Cookie", "user=eve"}
		want("403", "POST /v1/call/place", "", header...)
		if got := serve(r.HandlerFor(userOf), "POST /v1/call/place", "", header...); !strings.HasPrefix(got, "410") {
			t.Errorf("a user in session %d: %s", session, got)
		}
	}

	// A client with the token that uses that session costs the replica's own client one call at most.
	for session := 1; session < 20; session++ {
		l.want("", "POST /v1/call/place", "", fmt.Sprint("Session: ", session), "Serial: 1000")
	}
	if _, err := Place.Call(t.Context(), r.Client(), Offer{Lot: "urn", Amount: 2}); !errors.Is(err, service.ErrUnknown) {
		t.Errorf("a call in a session that another client has used: %v", err)
	}
	must(Place.Call(t.Context(), r.Client(), Offer{Lot: "urn", Amount: 3}))

	stop()
	want(`503 {"code":"stopped"`, "POST /v1/call/place", "", events...)
	want("200 retry: 1000\nunavailable: stopped\n", "GET /v1/streams/bids", "", events...)
}

func TestSessionsBelongToUsers(t *testing.T) {
	t.Parallel()
	replicas := make(chan *service.Replica, 1)
	s := *Service
	s.Setup = func(r *service.Replica) error { replicas <- r; return nil }
	l := newLone(t)

	var r *service.Replica
	want := func(want, user, request, session, serial string) string {
		t.Helper()
		header := []string{"Cookie", "user=" + user}
		argument := ""
		if session != "" {
			header = append(header, "Session", session, "Serial", serial)
			argument = `{"from":"mint","to":"ada","amount":5}`
		}
		got := serve(r.HandlerFor(userOf), request, argument, header...)
		if !strings.HasPrefix(got, want) {
			t.Fatalf("%s by %q: got %s, want %s", request, user, got, want)
		}
		return got
	}
	const open, pay, unknown = "POST /v1/sessions", "POST /v1/call/pay", `410 {"code":"session_unknown"`

	stop := l.start(s.Run, "--max-cluster-version=1")
	r = <-replicas
	want("409", "ada", open, "", "")
	want("409", "ada", pay, "1", "1")
	stop()

	stop = l.start(s.Run)
	r = <-replicas
	eventually(t, "the revision", func() bool { return r.Server().Version().Revision > 0 })
	want("403", "", open, "", "")
	session := strings.Trim(want("200", "ada", open, "", ""), "{}\n")[len(`200 {"session":`):]
	want("200 999995", "ada", pay, session, "1")
	l.want("200", "POST /v1/snapshot", "")
	stop()

	l.start(s.Run)
	r = <-replicas
	want(unknown, "eve", pay, session, "1")
	want(unknown, "eve", pay, session, "9")
	want("403", "", pay, session, "1")
	l.want(unknown, pay, "", "Session: "+session, "Serial: 9")
	want(unknown, "eve", pay, strings.TrimPrefix(l.session(), "Session: "), "1")
	want("200 999995", "ada", pay, session, "1")
	want("200 999990", "ada", pay, session, "2")
}

// The context tells a mounted handler's request from one at the replica's own port.
func TestMiddlewareThatDropsTheContextSharesNoSession(t *testing.T) {
	t.Parallel()
	replicas := make(chan *service.Replica, 1)
	s := *Service
	s.Setup = func(r *service.Replica) error {
		r.Use(func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				if q.Header.Get("Drop") != "" {
					q = q.WithContext(t.Context())
				}
				next.ServeHTTP(w, q)
			})
		})
		replicas <- r
		return nil
	}
	l := newLone(t)
	l.start(s.Run)
	const open = "POST /v1/sessions"
	l.want("200", open, "", "Drop: yes") // nothing is mounted yet

	mounted := (<-replicas).HandlerFor(userOf)
	l.want("200", open, "")
	got := serve(mounted, open, "", "Cookie", "user=eve", "Drop", "yes")
	if !strings.HasPrefix(got, "403") || !strings.Contains(got, "Request.Context") {
		t.Errorf("a session without its user: %s", got)
	}
}

func TestAdminToken(t *testing.T) {
	t.Parallel()
	l := newLone(t)
	file := filepath.Join(l.dir, "admin-token")
	if err := os.WriteFile(file, []byte("root"), 0o600); err != nil {
		t.Fatal(err)
	}
	l.start(Service.Run, "--admin-token-file", file)

	const root = "Authorization: Bearer root"
	for _, route := range new(admin.Handler).Routes() {
		if route.Traits&web.Admin != 0 || !strings.HasPrefix(route.Pattern, "GET") {
			l.want(`403 {"code":"forbidden"`, route.Pattern, "")
			l.want("400", route.Pattern+"?unknown", "", root)
		}
	}
	l.want("200 0", "GET /v1/call/balance", "")
	l.want("200 0", "GET /v1/call/balance", "", root)
	l.want(`"admin_token":true`, "GET /v1/status", "")
	if got := l.redis("AUTH "+token, "RAFT SNAPSHOT", "CALL ../snapshot"); strings.Count(got, "-ERR") != 2 {
		t.Errorf("a Redis client has tried to administer the cluster: %s", got)
	}

	newLone(t).start(func(ctx context.Context, args []string, stdout, stderr io.Writer) int {
		for i := range args {
			args[i] = strings.NewReplacer("--id=1", "--id=2", "--member=1", "--member=2").Replace(args[i])
		}
		return Service.Run(ctx, args, stdout, stderr)
	}, "--admin-token-file", file, "--join", l.web)
}

func TestShutdownWaitsForWorker(t *testing.T) {
	t.Parallel()
	result := make(chan error, 1)
	s := *Service
	s.Setup = func(r *service.Replica) error {
		r.Worker("payer", func(ctx context.Context) error {
			<-r.Stopping()
			<-ctx.Done()
			time.Sleep(100 * time.Millisecond)
			_, err := Pay.Call(context.WithoutCancel(ctx), r.Client(), Payment{From: "mint", To: "ada", Amount: 1})
			result <- err
			return err
		})
		return nil
	}

	l := newLone(t)
	stop := l.start(s.Run)
	eventually(t, "the start of the worker", func() bool {
		return strings.Contains(l.ask("GET /metrics", ""), `seaworthy_worker_running{worker="payer"} 1`)
	})
	stop()
	if err := <-result; err != nil {
		t.Errorf("the worker's last command: %v", err)
	}
}

// Stalled uploads lose their memory to another client, even if middleware hides the connection's deadlines.
func TestSlowUploadsAreInterruptedBehindMiddleware(t *testing.T) {
	t.Parallel()
	const uploads = 32 // together they exhaust the budget
	arrived := make(chan struct{}, uploads)
	s := *Service
	s.Setup = func(r *service.Replica) error {
		r.Use(func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				if q.Header.Get("Stalls") != "" {
					arrived <- struct{}{}
				}
				next.ServeHTTP(struct{ http.ResponseWriter }{w}, q)
			})
		})
		return nil
	}
	l := newLone(t)
	l.start(s.Run, "--log-level=error")

	const format = "POST /v1/call/balance HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nStalls: yes\r\n" +
		"Content-Length: %d\r\n\r\n%s"
	for range uploads {
		conn, err := net.Dial("tcp", l.web)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, err = fmt.Fprintf(conn, format, l.web, token, 1<<20-1024, strings.Repeat(" ", 20<<10))
		if err != nil {
			t.Fatal(err)
		}
		<-arrived
	}

	time.Sleep(500 * time.Millisecond) // for the last upload to reserve its memory
	l.want("200 0", "POST /v1/call/balance", `"ada"`+strings.Repeat(" ", 100<<10))
}
