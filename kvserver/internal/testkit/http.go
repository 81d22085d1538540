// Package testkit has the clients and helpers that the tests of kvserver and its protocols share.
package testkit

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// Ask makes a request, "METHOD PATH", with headers "NAME: VALUE" and a body. It returns "STATUS BODY".
func Ask(t *testing.T, url, request string, headers []string, body string) string {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	q, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	q.URL.Opaque = strings.TrimPrefix(url, "http:") + path // not cleaned or escaped
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		q.Header.Set(name, value)
	}
	r, err := http.DefaultTransport.RoundTrip(q)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(r.StatusCode, " ", strings.TrimSpace(string(text)))
}

// Events opens a watch as an event stream.
func Events(t *testing.T, url, query string, last uint64) (lines *bufio.Reader, end func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/watch?"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	q.Header.Set("Accept", "text/event-stream")
	if last > 0 {
		q.Header.Set("Last-Event-ID", fmt.Sprint(last))
	}
	r, err := http.DefaultClient.Do(q)
	if err != nil {
		t.Fatal(err)
	}
	return bufio.NewReader(r.Body), func() {
		cancel()
		r.Body.Close()
	}
}

// ReadEvent reads one event.
func ReadEvent(t *testing.T, in *bufio.Reader) string {
	t.Helper()
	var text strings.Builder
	for !strings.HasSuffix(text.String(), "\n\n") {
		line, err := in.ReadString('\n')
		if err != nil {
			t.Fatalf("%v after %q", err, text.String())
		}
		text.WriteString(line)
	}
	return text.String()
}
