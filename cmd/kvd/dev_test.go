package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
)

// The cluster of kvd dev survives the death of its leader, which can then be restarted through the control port.
func TestDevCluster(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	d, exited := startDev(ctx, t)
	control := func(path string) string {
		t.Helper()
		r, err := http.Post("http://"+d.at(0)+path, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		text, _ := io.ReadAll(r.Body) // an error shows as a wrong text
		return string(text)
	}
	dial := func(addresses ...string) *client.Client {
		t.Helper()
		c, err := client.New(client.Config{Addresses: addresses})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}

	for _, foreign := range []func(*http.Request){
		func(q *http.Request) { q.Header.Set("Origin", "http://other.test") },
		func(q *http.Request) { q.Host = "other.test" },
	} {
		q, err := http.NewRequest(http.MethodPost, "http://"+d.at(0)+"/kill/leader", nil)
		if err != nil {
			t.Fatal(err)
		}
		foreign(q)
		r, err := http.DefaultClient.Do(q)
		if err != nil || r.Body.Close() != nil || r.StatusCode != http.StatusForbidden {
			t.Fatalf("the request of a foreign page: %v, %v", r, err)
		}
	}

	var killed int
	text := control("/kill/leader")
	if _, err := fmt.Sscanf(text, "replica %d was killed", &killed); err != nil {
		t.Fatal(text)
	}
	if text := control(fmt.Sprint("/kill/", killed)); !strings.Contains(text, "is not running") {
		t.Errorf("a second kill: %s", text)
	}
	if _, err := dial(d.at(1), d.at(2), d.at(3)).Put(ctx, "ship", []byte("Fram")); err != nil {
		t.Fatal(err)
	}
	if text := control(fmt.Sprint("/start/", killed)); text != fmt.Sprintf("replica %d runs again\n", killed) {
		t.Fatal(text)
	}
	if value, _, err := dial(d.at(killed)).Get(ctx, "ship"); err != nil || string(value) != "Fram" {
		t.Errorf("the restarted replica has %q: %v", value, err)
	}
	stop()
	if code := <-exited; code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// startDev runs kvd dev until ctx is done. It needs ten consecutive ports, and tries others if one of them is in use.
func startDev(ctx context.Context, t *testing.T) (d *devCluster, exited chan int) {
	t.Helper()
	var output *logBuffer
	for range 5 {
		d, exited, output = &devCluster{port: 10_000 + rand.IntN(20_000)}, make(chan int, 1), new(logBuffer)
		args := []string{"dev", "--dir", t.TempDir(), "--port", fmt.Sprint(d.port)}
		go func() { exited <- run(ctx, args, output, output) }()
		running := func() bool { return strings.Contains(output.String(), "Ctrl-C") }
		eventually(t, "the start of kvd dev", func() bool { return running() || len(exited) > 0 })
		if running() {
			return d, exited
		}
	}
	t.Fatal(output)
	return nil, nil
}
