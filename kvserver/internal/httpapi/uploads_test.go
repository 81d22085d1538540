package httpapi

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// countedBody is a body of spaces that counts how much of it was read.
type countedBody struct{ size, read int }

func (b *countedBody) Read(p []byte) (int, error) {
	n := copy(p, strings.Repeat(" ", min(len(p), b.size-b.read)))
	b.read += n
	if n == 0 {
		return 0, io.EOF
	}
	return n, nil
}

func reserve(t *testing.T, s *store.Service, bytes int64) {
	u, err := s.ReserveUpload(t.Context(), bytes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.Keep(0) })
}

// While the budget is exhausted, no route reads more than the beginning of a large body, and small requests still work.
func TestUploadsAreBounded(t *testing.T) {
	h := newHandler(t, nil)
	for range node.UploadsBytesMax / kv.CommandBytesMax {
		reserve(t, h.service, kv.CommandBytesMax)
	}
	reserve(t, h.service, node.LongUploadsBytesMax)
	for _, route := range h.Routes() {
		for _, length := range []int64{kv.ValueBytesMax, -1} {
			method, path, _ := strings.Cut(route.Pattern, " ")
			path = strings.TrimSuffix(path, "{$}")
			if route.Pattern == "POST /v1/kv/{key}" {
				path += "?append"
			}
			body, w := &countedBody{size: kv.ValueBytesMax}, httptest.NewRecorder()
			q := httptest.NewRequest(method, "http://127.0.0.1"+path, body)
			q.ContentLength = length
			q.Header.Set("Timeout-Ms", "1")
			h.ServeHTTP(w, q)
			if body.read > 32<<10 || (route.Traits&web.Body != 0 && w.Code != http.StatusTooManyRequests) {
				t.Errorf("%s, length %d: read %d bytes, and answered %d %s", route.Pattern, length, body.read, w.Code, w.Body)
			}
		}
	}
	server := httptest.NewServer(h)
	defer server.Close()
	want(t, "a small write", testkit.Ask(t, server.URL, "PUT /v1/kv/k", nil, "v"), `200 {"version":1}`)
}

// A client that stops sending loses its memory to one that waits for it, and every request returns its memory.
func TestStalledUploadGivesWay(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	h := newHandler(t, nil)
	server := httptest.NewServer(h)
	defer server.Close()
	for range node.UploadsBytesMax/kv.CommandBytesMax - 1 {
		reserve(t, h.service, kv.CommandBytesMax)
	}
	stalled, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer stalled.Close()
	fmt.Fprintf(stalled, "PUT /v1/kv/stalled HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n%s",
		kv.CommandBytesMax, make([]byte, 20<<10))
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(stalled).ReadString('\n')
		answer <- line
	}()
	value := strings.Repeat("v", kv.ValueBytesMax)
	for puts := 0; puts < 4 || len(answer) == 0; puts++ {
		if got := testkit.Ask(t, server.URL, "PUT /v1/kv/k", nil, value); !strings.HasPrefix(got, "200 ") {
			t.Fatalf("put %d: %s", puts, got)
		}
	}
	want(t, "the stalled upload", <-answer, "HTTP/1.1 429 Too Many Requests\r\n")
}

// A transaction with a vast number of empty parts is refused before they are allocated. Commas in values do not count.
func TestTransactionIsNotParsedBeyondItsBounds(t *testing.T) {
	server := httptest.NewServer(newHandler(t, nil))
	defer server.Close()
	body := `{"write":[` + strings.Repeat("{},", 1<<20) + `{}]}`
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := testkit.Ask(t, server.URL, "POST /v1/txn", nil, body)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; !strings.HasPrefix(got, "413 ") || allocated > 32<<20 {
		t.Errorf("%s, after allocating %d bytes", got, allocated)
	}
	body = `{"write":[{"key":"k","put":"\"` + strings.Repeat(",", 2*txnCommasMax) + `"}]}`
	want(t, "commas in a value", testkit.Ask(t, server.URL, "POST /v1/txn", nil, body), `200 {"version":1,"items":[]}`)
}
