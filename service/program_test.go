package service_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// lone is a cluster of one replica, which runs as a program within the test.
type lone struct {
	t                        testing.TB
	dir, peers, web, redisAt string
	client                   *service.Client
}

const token = "sesame"

func newLone(t testing.TB) *lone {
	l := &lone{t: t, dir: t.TempDir(), peers: must(loopback.Free()), web: must(loopback.Free()), redisAt: must(loopback.Free())}
	if err := os.WriteFile(filepath.Join(l.dir, "token"), []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	l.client = must(service.NewClient(client.Config{Addresses: []string{l.web}, Token: token}))
	t.Cleanup(l.client.Close)
	return l
}

type runFunc func(context.Context, []string, io.Writer, io.Writer) int

// start returns when the replica is ready.
func (l *lone) start(run runFunc, flags ...string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		if code := run(ctx, append([]string{"start", "--id=1", "--dir", filepath.Join(l.dir, "data"), "--log-level=warn",
			"--member=1=" + l.peers + "," + l.web, "--listen-redis", l.redisAt, "--token-file", filepath.Join(l.dir, "token")},
			flags...), io.Discard, l.t.Output()); code != 0 {
			l.t.Errorf("exit code %d", code)
		}
	}()
	stop = func() { cancel(); <-exited }
	l.t.Cleanup(stop)
	eventually(l.t, "readiness", func() bool { return l.ask("GET /readyz", "") == "200 ok" })
	return stop
}

func eventually(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if t.Failed() || time.Now().After(deadline) {
			t.Fatalf("%s has not happened", what)
		}
	}
}

// ask returns the status and body of a response. Each header is "Name: value".
func (l *lone) ask(request, body string, headers ...string) string {
	method, path, _ := strings.Cut(request, " ")
	q := must(http.NewRequest(method, "http://"+l.web+path, strings.NewReader(body)))
	q.Close = true
	for _, h := range append([]string{"Authorization: Bearer " + token}, headers...) {
		name, value, _ := strings.Cut(h, ": ")
		q.Header.Set(name, value)
	}
	r, err := http.DefaultClient.Do(q)
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	return fmt.Sprint(r.StatusCode, " ", strings.TrimSpace(string(must(io.ReadAll(r.Body)))))
}

func (l *lone) want(want, request, body string, headers ...string) {
	l.t.Helper()
	if got := l.ask(request, body, headers...); !strings.Contains(got, want) {
		l.t.Errorf("%s %.100s %s: got %.300s, want %s", request, body, headers, got, want)
	}
}

// session opens a session, and returns its header.
func (l *lone) session() string {
	var id uint64
	must(fmt.Sscanf(l.ask("POST /v1/sessions", ""), `200 {"session":%d}`, &id))
	return fmt.Sprint("Session: ", id)
}

// redis sends inline commands on one connection, and returns all replies.
func (l *lone) redis(commands ...string) string {
	conn := must(net.Dial("tcp", l.redisAt))
	defer conn.Close()
	must(io.WriteString(conn, strings.Join(commands, "\r\n")+"\r\nQUIT\r\n"))
	text, _ := io.ReadAll(bufio.NewReader(conn)) // a refusal may reset the connection
	return strings.Join(strings.Fields(strings.TrimSuffix(string(text), "+OK\r\n")), " ")
}

func TestHTTP(t *testing.T) {
	t.Parallel()
	l := newLone(t)
	stop := l.start(Service.Run, "--snapshot-bytes=1")
	const pay, five = "POST /v1/call/pay", `{"from":"mint","to":"ada","amount":5}`
	l.want("422", pay, "{}")
	l.want(`"history":`, "GET /v1/status", "") // without any session
	l.want("200 0", "GET /v1/call/balance?consistency=stale&max_age=1ns", "")
	l.want("400", "GET /v1/call/balance?max_age=1s", "")
	session := l.session()
	l.want("200 999995", pay, five, session, "Serial: 1")
	l.want("200 999995", pay, five, session, "Serial: 1")
	l.want(`409 {"code":"serial_reused"`, pay, `{"amount":6}`, session, "Serial: 1")
	l.want("200 999990", pay, five, session, "Serial: 2")
	l.want(`410 {"code":"serial_old"`, pay, five, session, "Serial: 1")
	l.want(`410 {"code":"session_unknown"`, pay, five, "Session: 99999", "Serial: 1")
	l.want("400", pay, five, session)
	l.want(`422 {"code":"rejected","message":"insufficient funds: bob has 0","applied":"no"}`, pay, `{"from":"bob","amount":1}`)
	l.want(`unknown field \"sum\"`, pay, `{"sum":1}`)
	l.want("more than one JSON value", pay, five+five)
	l.want("400", pay, `{"amount":"5"}`)
	l.want("413", pay, strings.Repeat(" ", 1<<20+1))
	l.want("405", "GET /v1/call/pay", "")
	l.want("400", pay+"?consistency=stale", five)
	l.want("401", pay, five, "Authorization: Bearer guess")
	l.want("only balance, pay", "POST /v1/call/steal", "")
	l.want("404", "POST /redis/grant", "")
	l.want("200 0", "GET /v1/call/balance", "")
	l.want("Replica 1 leads", "GET /", "")

	l.want("200", "POST /v1/snapshot", "")
	stop()
	l.start(Service.Run)
	l.want("200 999990", pay, five, session, "Serial: 2") // the snapshot has the session
	l.want("200 10", "POST /v1/call/balance?consistency=stale", `"ada"`)
	if got, err := Balance.Call(t.Context(), l.client.WithLevel(server.Stale), "ada"); got != 10 || err != nil {
		t.Errorf("a stale query: %d, %v", got, err)
	}
	if _, err := Pay.Call(t.Context(), l.client, Payment{"ada", "bob", 11}); !errors.Is(err, ErrFunds) || errors.Is(err, service.ErrUnknown) {
		t.Errorf("a rejected payment: %v", err)
	}
}

// Middleware sees every protocol, and a service can add flags, routes, Redis commands and metrics.
func TestExtensions(t *testing.T) {
	t.Parallel()
	extended := *Service
	extended.Setup, extended.Flags = setup, flags
	l := newLone(t)
	stop := l.start(extended.Run, "--read-only=false")
	const auth, call = "AUTH " + token, `CALL pay '{"from":"ada","to":"bob","amount":2}'`
	for _, c := range []struct {
		commands []string
		want     string
	}{
		{[]string{"GRANT ada 5", "AUTH guess"}, "-NOAUTH Authentication required. -WRONGPASS"},
		{[]string{auth, "PING", "grant ada 5", call}, "+OK +PONG :999995 $1 3"},
		{[]string{auth, "GRANT ada 2000000", "GRANT", "STEAL", "CALL ../status"},
			"+OK -ERR insufficient funds: mint has 999995 -ERR want GRANT account amount -ERR unknown command 'steal' -ERR want CALL"},
	} {
		if got := l.redis(c.commands...); !strings.HasPrefix(got, c.want) {
			t.Errorf("%q: got %s, want %s", c.commands, got, c.want)
		}
	}
	l.redis(auth, "POST / HTTP/1.1", "GRANT ada 5") // what a web page can make a browser send
	l.want("200 3", "GET /accounts/ada", "")
	l.want("401", "GET /accounts/ada", "", "Authorization: none")
	stop()

	l.start(extended.Run, "--read-only")
	l.want("403 this replica is read-only", "POST /v1/call/pay", "{}")
	if got := l.redis(auth, call, "GRANT ada 1"); got != "+OK"+strings.Repeat(" -ERR 403 this replica is read-only", 2) {
		t.Errorf("a Redis command has bypassed the middleware: %s", got)
	}
	l.want("bank_refused_total 3", "GET /metrics", "")
	l.want("200 3", "GET /accounts/ada", "")
	l.want(`route="GET /accounts/{name}"`, "GET /metrics", "")
}

// An operation that misbehaves gets an error that is true, and the replica keeps running.
func TestFailingOperations(t *testing.T) {
	t.Parallel()
	s := &service.Service[int]{Name: "failing"}
	huge := service.Command(s, "huge", func(n *int, _ service.Entry, _ string) (string, error) {
		*n++
		return strings.Repeat("x", 1<<20), nil
	})
	divide := service.Query(s, "divide", func(n *int, by int) (int, error) { return *n / by, nil })
	l := newLone(t)
	l.start(s.Run)
	if _, err := huge.Call(t.Context(), l.client, ""); !errors.Is(err, service.ErrUnknown) || !strings.Contains(err.Error(), "limit") {
		t.Errorf("a result that is too large: %v", err)
	}
	if _, err := huge.Call(t.Context(), l.client, strings.Repeat("x", 1<<20)); err == nil || errors.Is(err, service.ErrUnknown) {
		t.Errorf("an argument that is too large: %v", err)
	}
	if _, err := divide.Call(t.Context(), l.client, 0); err == nil || !strings.Contains(err.Error(), "divide by zero") {
		t.Errorf("a query that panics: %v", err)
	}
	if n, err := divide.Call(t.Context(), l.client, 1); n != 1 || err != nil {
		t.Errorf("the command ran %d times (%v)", n, err)
	}
}

type hexadecimal struct{}

func (hexadecimal) Marshal(v any) ([]byte, error) { return fmt.Appendf(nil, "%x", *v.(*int)), nil }

func (hexadecimal) Unmarshal(data []byte, v any) error {
	_, err := fmt.Sscanf(string(data), "%x", v)
	return err
}

func TestOwnCodec(t *testing.T) {
	t.Parallel()
	s := &service.Service[int]{Name: "hex", Codec: hexadecimal{}}
	add := service.Command(s, "add", func(sum *int, _ service.Entry, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	l := newLone(t)
	l.start(s.Run)
	l.want("200 ff", "POST /v1/call/add", "ff")
	l.want("400", "POST /v1/call/add", "zz")
	if sum, err := add.Call(t.Context(), l.client, 16); sum != 271 || err != nil {
		t.Errorf("%d, %v", sum, err)
	}
}

// Handlers learn that a Redis connection has closed, and that the replica is stopping. They can still call the service.
func TestHooks(t *testing.T) {
	t.Parallel()
	hooked, released := *Service, make(chan string, 4)
	hooked.Setup = func(r *service.Replica) error {
		r.HandleRedis("conn", func(ctx context.Context, _ []string) (any, error) { return r.RedisConn(ctx), nil })
		r.OnRedisClose(func(context.Context, uint64) { panic("the next hook still runs") })
		r.OnRedisClose(func(ctx context.Context, conn uint64) {
			_, err := Pay.Call(ctx, r.Client(), Payment{"mint", "ada", 1})
			released <- fmt.Sprint(conn, " ", err)
		})
		r.Handle("GET /forever", http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			released <- fmt.Sprint("waiting on ", r.RedisConn(q.Context()))
			<-r.Stopping()
			_, err := Balance.Call(q.Context(), r.Client(), "ada")
			fmt.Fprint(w, "stopping ", err)
		}))
		return nil
	}
	l := newLone(t)
	stop := l.start(hooked.Run, "--log-level=error")
	want := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	l.redis("CONN") // It has no token, so no handler sees it.
	want(l.redis("AUTH "+token, "CONN", "CONN"), "+OK :1 :1")
	want(<-released, "1 <nil>")

	open := must(net.Dial("tcp", l.redisAt))
	defer open.Close()
	must(io.WriteString(open, "AUTH "+token+"\r\nCONN\r\n"))
	must(io.ReadFull(open, make([]byte, len("+OK\r\n:2\r\n"))))
	answer := make(chan string)
	go func() { answer <- l.ask("GET /forever", "") }()
	want(<-released, "waiting on 0")
	stop()
	want(<-answer, "200 stopping <nil>")
	want(<-released, "2 <nil>")
}

func TestMetricsByOperation(t *testing.T) {
	t.Parallel()
	l := newLone(t)
	l.start(House.Run)
	for range 2 {
		l.ask("POST /v1/call/place", `{"amount":1}`)
	}
	l.ask("POST /v1/call/place", "[")
	l.ask("POST /v1/call/one", "")
	l.ask("POST /v1/call/other", "")
	l.redis("AUTH "+token, "CALL leading")
	for _, series := range []string{`code="ok",operation="place",reason=""} 1`, `code="rejected",operation="place",reason="too_low"} 1`,
		`code="bad_request",operation="place",reason=""} 1`, `code="not_found",operation="(unknown)",reason=""} 2`,
		`code="ok",operation="leading",reason=""} 1`} {
		l.want("seaworthy_call_duration_seconds_count{"+series, "GET /metrics", "")
	}
}
