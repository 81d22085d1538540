package service_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

// mountAPI lets signed-in users bid and follow the bids, from the pages of site.
func mountAPI(mux *http.ServeMux, r *service.Replica, site string) error {
	forgery := http.NewCrossOriginProtection()
	if err := forgery.AddTrustedOrigin(site); err != nil {
		return err
	}

	calls := forgery.Handler(http.StripPrefix("/api", r.HandlerFor(userOf)))
	api := func(w http.ResponseWriter, q *http.Request) {
		w.Header().Set("Access-Control-Allow-Origin", site)
		w.Header().Set("Access-Control-Allow-Credentials", "true")
		w.Header().Set("Access-Control-Allow-Headers", "Content-Type, Last-Event-ID, Session, Serial")
		w.Header().Set("Access-Control-Expose-Headers", "Index, Tag")
		switch {
		case q.Method == http.MethodOptions: // a preflight has no credentials
		case userOf(q) == "":
			http.Error(w, "not allowed", http.StatusForbidden)
		default:
			calls.ServeHTTP(w, q)
		}
	}
	mux.HandleFunc("/api/v1/sessions", api)
	mux.HandleFunc("/api/v1/call/place", api)
	mux.HandleFunc("/api/v1/call/leading", api)
	mux.HandleFunc("/api/v1/streams/bids", api)
	return nil
}

// userOf stands for the application's authentication.
func userOf(q *http.Request) string {
	cookie, err := q.Cookie("user")
	if err != nil {
		return ""
	}
	return cookie.Value
}

// bidsPage places the first bid, and reports each bid that it sees to its own server.
const bidsPage = `<!doctype html><script type="module">
const api = %q;
let reports = Promise.resolve();
const report = body => reports = reports.then(() => fetch("/report", {method: "POST", body}));
const call = (name, argument) => fetch(api + "/v1/call/" + name, {method: "POST", credentials: "include",
	headers: {"Content-Type": "application/json"}, body: JSON.stringify(argument)});
try {
	const now = await call("leading", "vase");
	const from = BigInt(now.headers.get("Index")) + 1n;
	const bids = new EventSource(api + "/v1/streams/bids?from=" + from, {withCredentials: true});
	bids.onmessage = e => JSON.parse(e.data).forEach(bid => report(bid.amount));
	bids.onerror = () => bids.readyState === EventSource.CLOSED && report("the stream is closed");
	while ((await call("place", {lot: "vase", amount: 1})).status >= 500);
} catch (e) {
	report(String(e));
}
</script>`

// A page of another origin follows a stream without a gap or a repeat, while the leader that serves it fails.
func TestBrowserFollowsStreamAcrossFailover(t *testing.T) {
	testsize.Slow(t)
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is not installed")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()

	type backend struct {
		*service.Replica
		mux     *http.ServeMux
		streams atomic.Int32
	}
	var current atomic.Pointer[backend]
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		b := current.Load()
		if q.Method == http.MethodGet {
			b.streams.Add(1)
		}
		b.mux.ServeHTTP(w, q)
	}))
	t.Cleanup(balancer.Close)

	reports := make(chan string, 100)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.Method == http.MethodPost {
			reports <- string(must(io.ReadAll(q.Body)))
			return
		}
		http.SetCookie(w, &http.Cookie{Name: "user", Value: "ada"})
		fmt.Fprintf(w, bidsPage, balancer.URL+"/api")
	}))
	t.Cleanup(site.Close)

	started := make(chan *backend, 3)
	s := *House
	s.Setup = func(r *service.Replica) error {
		b := &backend{Replica: r, mux: http.NewServeMux()}
		defer func() { started <- b }()
		return mountAPI(b.mux, r, site.URL)
	}
	c, _ := servicetest.Start(t, &s)
	backends := []*backend{<-started, <-started, <-started}
	leader := 0
	eventually(t, "an election", func() bool {
		leader = (leader + 1) % len(backends)
		return must(backends[leader].Server().Status(ctx)).Role == core.RoleLeader
	})
	current.Store(backends[leader])

	log := openBrowser(t, chromium, site.URL)
	bid := func(amount int64) { must(Place.Call(ctx, c, Offer{Lot: "vase", Amount: amount})) }
	expect := func(amounts ...string) {
		t.Helper()
		for _, want := range amounts {
			select {
			case got := <-reports:
				if got != want {
					t.Fatalf("the page reports %q, want %s", got, want)
				}
			case <-ctx.Done():
				t.Fatalf("the page has not seen bid %s\n%s", want, log())
			}
		}
	}
	expect("1")
	bid(2)
	expect("2")

	// The balancer is slow to notice, and sends the browser back to the failed replica.
	backends[leader].streams.Store(0)
	if err := backends[leader].Server().Close(); err != nil {
		t.Fatal(err)
	}
	balancer.CloseClientConnections()
	bid(3)
	bid(4)
	eventually(t, "reconnecting", func() bool { return backends[leader].streams.Load() >= 2 || len(reports) > 0 })

	current.Store(backends[(leader+1)%len(backends)])
	expect("3", "4")
	bid(5)
	expect("5")
}

// openBrowser shows a page until the test ends, or until stop is called, which returns the browser's output.
func openBrowser(t *testing.T, chromium, url string) (stop func() string) {
	// The browser's child processes may still write here when it has exited, which would fail a t.TempDir.
	profile := must(os.MkdirTemp("", "chromium"))
	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--no-proxy-server", "--user-data-dir=" + profile,
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // it does not start as root otherwise
	}

	var output strings.Builder
	browser := exec.Command(chromium, append(args, url)...)
	browser.Stderr = &output
	browser.WaitDelay = 5 * time.Second
	if err := browser.Start(); err != nil {
		t.Fatal(err)
	}
	stop = func() string {
		_ = browser.Process.Kill()
		_ = browser.Wait()
		_ = os.RemoveAll(profile)
		return output.String()
	}
	t.Cleanup(func() { stop() })
	return stop
}
