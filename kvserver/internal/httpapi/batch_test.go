package httpapi

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/metrics"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

func newBatchHandler(t testing.TB) *Handler {
	return batchHandlerOf(servertest.Start(t, kv.New(kv.DefaultLimits()))[0])
}

func batchHandlerOf(s *server.Server) *Handler {
	return New(store.New(s, store.Options{Hosts: []string{"*"}}), metrics.New(s), false)
}

func callOf(c kv.Command, query string) kvapi.Call {
	return kvapi.Call{TimeoutMillis: 10_000, Query: query, Command: kv.AppendCommand(nil, &c)}
}

func batchOf(calls ...kvapi.Call) []byte {
	b := []byte(kvapi.BatchPrefix)
	for i := range calls {
		b = kvapi.AppendCall(b, &calls[i])
	}
	return b
}

func serve(h *Handler, method, path string, body []byte) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, path, bytes.NewReader(body)))
	return w
}

// statusesOf returns the statuses of a batch's n answers, in the order of their calls.
func statusesOf(t *testing.T, w *httptest.ResponseRecorder, n int) []int {
	t.Helper()
	statuses := slices.Repeat([]int{-1}, n)
	for in := bufio.NewReader(w.Body); ; {
		a, err := kvapi.ReadAnswer(in)
		if err == io.EOF {
			return statuses
		}
		if err != nil || a.Call >= n || statuses[a.Call] != -1 {
			t.Fatalf("status %d, answer %+v, error %v", w.Code, a, err)
		}
		statuses[a.Call] = a.Status
	}
}

func wantStatuses(t *testing.T, h *Handler, want []int, calls ...kvapi.Call) {
	t.Helper()
	if got := statusesOf(t, serve(h, http.MethodPost, kvapi.BatchPath, batchOf(calls...)), len(calls)); !slices.Equal(got, want) {
		t.Errorf("statuses %v, want %v", got, want)
	}
}

func TestEachCallOfABatchHasItsOwnOutcome(t *testing.T) {
	h := newBatchHandler(t)
	serve(h, http.MethodPut, "/v1/kv/large", make([]byte, 100<<10))
	put := kv.Command{Op: kv.OpPut, Key: []byte("put")}
	withdrawn := callOf(kv.Command{Op: kv.OpPut, Key: []byte("withdrawn")}, "")
	withdrawn.TimeoutMillis = 0
	wantStatuses(t, h, []int{200, 200, 400, 400, 400, 504, kvapi.StatusAlone, kvapi.StatusAlone},
		callOf(put, "ttl=1h"),
		callOf(kv.Command{Op: kv.OpGet, Key: []byte("absent")}, "consistency=stale"),
		callOf(put, "if=7"),
		callOf(kv.Command{Op: kv.OpDelete}, "ttl=1h"),
		kvapi.Call{TimeoutMillis: 1000, Command: kv.New(kv.DefaultLimits()).UpgradeCommand(2, 1)},
		withdrawn,
		callOf(kv.Command{Op: kv.OpGet, Key: []byte("large")}, ""),
		callOf(kv.Command{Op: kv.OpGet, Session: 1, Serial: 1}, ""))

	if put, withdrawn := serve(h, http.MethodGet, "/v1/kv/put", nil), serve(h, http.MethodGet, "/v1/kv/withdrawn", nil); put.Code != 200 ||
		put.Header().Get("Ttl-Ms") == "" || withdrawn.Code != 404 {
		t.Errorf("statuses %d and %d", put.Code, withdrawn.Code)
	}
	if w := serve(h, http.MethodPost, kvapi.CommandPath, batchOf(callOf(put, ""))); w.Code != 400 {
		t.Errorf("a batch as a command has status %d", w.Code)
	}
	const counted = `seaworthy_http_request_duration_seconds_count{code="400",route="POST /v1/command"} 4`
	if !strings.Contains(serve(h, http.MethodGet, "/metrics", nil).Body.String(), counted) {
		t.Errorf("the metrics lack %s", counted)
	}
}

func TestBatchesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := batchHandlerOf(testkit.StartInBubble(t))
		get := callOf(kv.Command{Op: kv.OpGet, Key: []byte("key")}, "")
		if w := serve(h, http.MethodPost, kvapi.BatchPath, batchOf(kvapi.Call{Command: make([]byte, kvapi.BatchBytesMax)})); w.Code != 413 {
			t.Errorf("a long batch has status %d", w.Code)
		}

		var open []*store.Batch
		for len(open) < 1000 {
			b, err := h.service.BeginBatch(kvapi.BatchCallsMax, 0)
			if err != nil {
				break
			}
			open = append(open, b)
		}
		if w := serve(h, http.MethodPost, kvapi.BatchPath, batchOf(get)); w.Code != 429 {
			t.Errorf("with %d open batches, another has status %d", len(open), w.Code)
		}

		// One batch of the full size frees enough capacity for this one, but not for the replies to its reads.
		open[0].End()
		serve(h, http.MethodPut, "/v1/kv/key", make([]byte, 60<<10))
		gets := slices.Repeat([]kvapi.Call{get}, 100)
		got := statusesOf(t, serve(h, http.MethodPost, kvapi.BatchPath, batchOf(gets...)), len(gets))
		if !slices.Contains(got, 200) || !slices.Contains(got, kvapi.StatusAlone) {
			t.Errorf("statuses %v, want 200 and %d", got, kvapi.StatusAlone)
		}

		// Writes get their replies all the same, and no batch is admitted until the client has them.
		conflict := kv.Command{Op: kv.OpPutIfAbsent, Key: []byte("key")}
		b, err := h.service.BeginBatch(len(gets), 0)
		for i := 0; i < len(gets) && err == nil; i++ {
			_, err = b.Execute(t.Context(), &conflict, store.ExecOptions{})
		}
		if err != nil {
			t.Fatal(err)
		}
		if w := serve(h, http.MethodPost, kvapi.BatchPath, batchOf(get)); w.Code != 429 {
			t.Errorf("with unread replies, another batch has status %d", w.Code)
		}
		b.End()
		wantStatuses(t, h, []int{200}, get)
		for _, b := range open[1:] {
			b.End()
		}
	})
}

// Together these replies exceed what the sessions keep, so one that was dropped might be lost permanently.
func TestWritesOfABatchGetLargeReplies(t *testing.T) {
	testsize.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		h := batchHandlerOf(testkit.StartInBubble(t))
		value := make([]byte, 500<<10)
		serve(h, http.MethodPut, "/v1/kv/key", value)
		conflict := callOf(kv.Command{Op: kv.OpPutIfAbsent, Key: []byte("key")}, "")
		n := int(kv.DefaultLimits().SessionBytesMax)/len(value) + 10
		wantStatuses(t, h, slices.Repeat([]int{200}, n), slices.Repeat([]kvapi.Call{conflict}, n)...)
	})
}

// A batch ends only with its last call. That may wait for the memory of large replies, so the batch must not hold any.
func TestBatchesLeaveTheMemoryOfLargeReplies(t *testing.T) {
	h := newBatchHandler(t)
	serve(h, http.MethodPut, "/v1/kv/key", make([]byte, 60<<10))
	b, err := h.service.BeginBatch(2, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer b.End()
	for range 2 {
		if _, err := b.Execute(t.Context(), &kv.Command{Op: kv.OpGet, Key: []byte("key")}, store.ExecOptions{}); err != nil {
			t.Fatal(err)
		}
	}

	if !h.service.Replies.TryAcquire(node.RepliesBytesMax) {
		t.Fatal("the batch holds memory of large replies")
	}
	h.service.Replies.Release(node.RepliesBytesMax)
}

// A read that waits for memory does not hold up the answer behind it.
func TestAnswersAreStreamed(t *testing.T) {
	h := newBatchHandler(t)
	web := httptest.NewServer(h)
	defer web.Close()
	serve(h, http.MethodPut, "/v1/kv/large", make([]byte, 100<<10))
	h.service.Replies.TryAcquire(node.RepliesBytesMax)

	r, err := http.Post(web.URL+kvapi.BatchPath, "", bytes.NewReader(batchOf(
		callOf(kv.Command{Op: kv.OpGet, Key: []byte("large")}, ""), callOf(kv.Command{Op: kv.OpGet}, ""))))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	in := bufio.NewReader(r.Body)
	first, err1 := kvapi.ReadAnswer(in)
	h.service.Replies.Release(node.RepliesBytesMax)
	second, err2 := kvapi.ReadAnswer(in)
	if err1 != nil || err2 != nil || first.Call != 1 || second.Status != kvapi.StatusAlone {
		t.Errorf("answers %+v and %+v, errors %v and %v", first, second, err1, err2)
	}
}

func FuzzBatch(f *testing.F) {
	h := newBatchHandler(f)
	f.Add(batchOf(callOf(kv.Command{Op: kv.OpPut, Key: []byte("k"), Value: []byte("v"), Session: 3, Serial: 1}, "ttl=1s"),
		callOf(kv.Command{Op: kv.OpScanPrefix}, "consistency=stale&max_age=1s"),
		callOf(kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{{Op: kv.OpIncrement, Key: []byte("n"), Delta: 1}}}, "")))
	f.Fuzz(func(t *testing.T, body []byte) {
		w := serve(h, http.MethodPost, kvapi.BatchPath, body)
		calls, err := kvapi.DecodeBatch(body)
		if err != nil || len(body) > kvapi.BatchBytesMax {
			if w.Code != 400 && w.Code != 413 {
				t.Errorf("status %d", w.Code)
			}
			return
		}
		statusesOf(t, w, len(calls))
	})
}
