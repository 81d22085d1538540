package failover

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

// streamer answers each request with a stream.
type streamer func(*http.Request) io.Reader

func (s streamer) RoundTrip(q *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Request: q, Body: io.NopCloser(s(q))}, nil
}

// followOnce follows one stream from index 5, and returns its entries and where the client resumes.
func followOnce(t *testing.T, first streamer) (got string) {
	c, err := New(Config{Addresses: []string{"replica.invalid:1"}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()

	requests := 0
	c.HTTP.Transport = streamer(func(q *http.Request) io.Reader {
		requests++
		if requests == 1 {
			return first(q)
		}
		got += q.URL.RawQuery
		cancel()
		return http.NoBody
	})
	_ = c.Follow(ctx, "/", url.Values{}, 5, func(index uint64, data []byte) (bool, error) {
		got += fmt.Sprintf("%d%s ", index, data)
		return true, nil
	})
	return got
}

func TestFollowReadsEverySpellingOfEvents(t *testing.T) {
	const stream = "id: 5\ndata: [1,\ndata: 2]\n\nid: 7\ndata: [3]\n\nid: 9\nevent: progress\ndata: []\n\nid: 11\ndata: [4]\n"
	for _, rewrite := range [][2]string{
		{"\n", "\r\n"},
		{"\n", "\r"},
		{": ", ":"},
		{"id: 5", "\ufeffid: 5"},
		{"\n", "\n: ping\n"},
		{"id:", ":\n\n\nretry: 5\n\nid:"},
		{"id:", "event: ping\ndata: [0]\n\nid:"},
		{"id:", "event: ping\nid: 99\ndata: {}\n\nid:"},
		{"id:", "data: keep-alive\n\nid:"},
		{"id: 7\n", "id: 7\n: ping\n\n"},
		{"id: 7\ndata: [3]", "event: message\ndata: [3]\nid: 7"},
		{"event: progress\ndata: []\n", ""},
	} {
		got := followOnce(t, func(*http.Request) io.Reader {
			return iotest.OneByteReader(strings.NewReader(strings.ReplaceAll(stream, rewrite[0], rewrite[1])))
		})
		if want := "5[1,2] 7[3] from=10"; got != want {
			t.Errorf("with %q for %q: %s, want %s", rewrite[1], rewrite[0], got, want)
		}
	}
}

func TestCommentsDoNotHideAHungReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := followOnce(t, func(q *http.Request) io.Reader {
			r, w := io.Pipe()
			go func() {
				defer w.Close()
				for ; q.Context().Err() == nil; ctxtime.Sleep(q.Context(), time.Second) {
					fmt.Fprint(w, ": ping\n\n")
				}
			}()
			return r
		})
		if got != "from=5" {
			t.Errorf("the client has gone on with %q", got)
		}
	})
}

// After a silent attempt, a watch asks for brief streams. It returns to lasting ones unless a proxy buffers the responses.
func TestBriefStreamsEndUnlessAProxyBuffers(t *testing.T) {
	for buffers, want := range map[bool]string{false: "lasting brief lasting", true: "lasting brief brief brief brief"} {
		synctest.Test(t, func(t *testing.T) {
			c, err := New(Config{Addresses: []string{"replica.invalid:1"}})
			if err != nil {
				t.Fatal(err)
			}

			var asked []string
			c.HTTP.Transport = streamer(func(q *http.Request) io.Reader {
				brief := q.Header.Get(kvapi.BriefHeader) != ""
				asked = append(asked, map[bool]string{false: "lasting", true: "brief"}[brief])
				silent := len(asked) == 1 || (buffers && !brief)

				r, w := io.Pipe()
				go func() {
					defer w.Close()
					if silent {
						<-q.Context().Done()
					} else {
						streamChanges(q, w, brief, buffers)
					}
				}()
				context.AfterFunc(q.Context(), func() { _ = r.Close() })
				return r
			})

			changes := 0
			_ = c.Follow(t.Context(), "/", url.Values{}, 5, func(uint64, []byte) (bool, error) { // it returns nil
				changes++
				return changes < 4, nil
			})
			if got := strings.Join(asked, " "); got != want {
				t.Errorf("with buffering %v, the streams are %q, want %q", buffers, got, want)
			}
		})
	}
}

// streamChanges writes a progress event, and then a change every second until the request or a brief stream ends.
func streamChanges(q *http.Request, w io.Writer, brief, buffers bool) {
	if buffers {
		buffer := bufio.NewWriter(w)
		defer buffer.Flush()
		w = buffer
	}

	index, _ := strconv.Atoi(q.URL.Query().Get("from")) // Follow has set it
	fmt.Fprintf(w, "id: %d\nevent: progress\ndata: []\n\n", index-1)
	for ; q.Context().Err() == nil; index++ {
		ctxtime.Sleep(q.Context(), time.Second)
		fmt.Fprintf(w, "id: %d\ndata: [1]\n\n", index)
		if brief {
			return
		}
	}
}
