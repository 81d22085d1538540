package httpapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// A long poll that outlasts the server's timeouts still reports its error, with HTTP/1 and HTTP/2.
func TestLateErrorOfALongPoll(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	const timeout = 300 * time.Millisecond
	for _, http2 := range []bool{false, true} {
		changes := store.NewChanges(kv.New(kv.DefaultLimits()))
		h := newHandler(t, changes)
		web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			time.AfterFunc(2*timeout, changes.Close)
			h.ServeHTTP(w, q)
		}))
		defer web.Close()
		web.Config.WriteTimeout, web.Config.ReadHeaderTimeout, web.EnableHTTP2 = timeout, time.Minute, http2
		if http2 {
			web.StartTLS()
		} else {
			web.Start()
		}
		r, err := web.Client().Get(web.URL + "/v1/watch?from=1&wait=1m")
		if err != nil {
			t.Fatalf("HTTP/2 %v: %v", http2, err)
		}
		defer r.Body.Close()
		if body, err := io.ReadAll(r.Body); err != nil || !strings.Contains(string(body), `"code":"stopped"`) {
			t.Errorf("%s: %s %s, %v", r.Proto, r.Status, body, err)
		}
	}
}
