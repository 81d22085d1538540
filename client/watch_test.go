package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// watched starts a fake replica that answers watches with f, which receives the parameter "from".
func watched(t *testing.T, f func(w http.ResponseWriter, from string)) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		f(w, q.URL.Query().Get("from"))
	}))
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://")
}

func compacted(w http.ResponseWriter, _ string) {
	w.WriteHeader(http.StatusGone)
	_, _ = io.WriteString(w, `{"code":"compacted","message":"gone","applied":"no","oldest":9}`)
}

// Wherever a stream breaks, the watch resumes with the next change. An incomplete event is requested again, and a
// complete one is not.
func TestWatchGoesOn(t *testing.T) {
	var mu sync.Mutex
	var asked []string
	breaks := func(w http.ResponseWriter, from string) {
		mu.Lock()
		defer mu.Unlock()
		asked = append(asked, from)
		_, _ = io.WriteString(w, map[string]string{
			"":  "retry: 200\nid: 4\n\n",
			"5": "retry: 200\nid: 4\n\nid: 6\ndata: [{\"index\":6,\"key\":\"a\",\"value\":\"\"},\ndata: {\"index\":6,\"key\":\"b\",\"gone\":\"expired\"}]\n\nid: 8\ndata: [{\"index\":8,\"key\":\"a\",\n",
			"7": "retry: 200\nid: 6\n\nid: 7\n\nid: 8\ndata: [{\"index\":8,\"key\":\"a\",\"gone\":\"deleted\"}]\n\n",
			"9": "id: 8\n\nid: 9\ndata: [{\"index\":9,\"key\":\"end\",\"value\":\"x\"}]\n\n",
		}[from])
	}
	var got []string
	for c, err := range dial(t, watched(t, breaks), watched(t, compacted)).Watch(t.Context(), WatchOptions{}) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, fmt.Sprintf("%d %s=%s%s", c.Index, c.Key, c.Value, c.Gone))
		if string(c.Key) == "end" {
			break
		}
	}
	if want := []string{"6 a=", "6 b=expired", "8 a=deleted", "9 end=x"}; !slices.Equal(got, want) {
		t.Errorf("it delivers %q, want %q", got, want)
	}
	if want := []string{"", "5", "7", "9"}; !slices.Equal(asked, want) {
		t.Errorf("it asks for %q, want %q", asked, want)
	}
}

// A replica that was removed or is cut off accepts a watch, and closes it without ever having the next change.
func TestWatchReportsCompactionBesideAReplicaThatIsCutOff(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var attempts atomic.Int32
	cutOff := func(w http.ResponseWriter, _ string) {
		if attempts.Add(1) > 10 {
			cancel()
		}
		_, _ = io.WriteString(w, "id: 4\n\n")
	}

	var err error
	for _, err = range dial(t, watched(t, cutOff), watched(t, compacted)).Watch(ctx, WatchOptions{From: 5}) {
	}
	if !errors.Is(err, ErrCompacted) {
		t.Errorf("after %d attempts, the watch ends with %v", attempts.Load(), err)
	}
}

// A watch that cannot continue yields exactly one error.
func TestWatchEnds(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	busy := func(w http.ResponseWriter, _ string) { w.WriteHeader(http.StatusTooManyRequests) }
	unauthorized := func(w http.ResponseWriter, _ string) { w.WriteHeader(http.StatusUnauthorized) }
	for _, c := range []struct {
		what string
		ctx  context.Context
		f    func(http.ResponseWriter, string)
		want func(error) bool
	}{
		{"compacted everywhere", t.Context(), compacted, func(err error) bool {
			var e *Error
			return errors.Is(err, ErrCompacted) && errors.As(err, &e) && e.Oldest == 9
		}},
		{"no token", t.Context(), unauthorized, func(err error) bool {
			var e *Error
			return errors.As(err, &e) && e.Status == http.StatusUnauthorized
		}},
		{"no time", ctx, busy, func(err error) bool { return errors.Is(err, context.DeadlineExceeded) }},
	} {
		n := 0
		for _, err := range dial(t, watched(t, c.f), watched(t, c.f)).Watch(c.ctx, WatchOptions{From: 5}) {
			n++
			if !c.want(err) {
				t.Errorf("%s: %v", c.what, err)
			}
		}
		if n != 1 {
			t.Errorf("%s: %d errors", c.what, n)
		}
	}
}
