package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

var kills = flag.Int("kills", 4, "how often a host is killed")

// TestMain lets the test binary stand in for the program.
func TestMain(m *testing.M) {
	if os.Getenv("SHARDED_HOST") == "" {
		os.Exit(m.Run())
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // until the test has ended
		os.Exit(1)
	}()
	main()
}

func fetch(ctx context.Context, method, url string) (string, bool) {
	q, _ := http.NewRequestWithContext(ctx, method, url, nil)
	response, err := http.DefaultClient.Do(q)
	if err != nil {
		return "", false
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return strings.TrimSpace(string(body)), err == nil && response.StatusCode == http.StatusOK
}

func TestSumsAreExactThroughKillsAndANewHost(t *testing.T) {
	testsize.Slow(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	// Each step waits for its event, however slow the machine is. The test gives up only shortly before go test would,
	// so that it can print the logs.
	if deadline, ok := t.Deadline(); ok {
		defer time.AfterFunc(time.Until(deadline)*9/10, cancel).Stop()
	}

	var addresses, urls []string
	for range 4 {
		peers, err := loopback.Free()
		clients, err2 := loopback.Free()
		if err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		addresses, urls = append(addresses, peers+" "+clients), append(urls, "http://"+clients)
	}
	dir, hosts := t.TempDir(), make([]*procs.Process, 4)
	for i := range hosts {
		data := filepath.Join(dir, strconv.Itoa(i))
		hosts[i] = &procs.Process{Env: []string{"SHARDED_HOST=1"}, Log: data + ".log",
			Args: []string{os.Args[0], "-dir", data, "-address", addresses[i], "-founders", strings.Join(addresses[:3], ","), "-tick", "15ms"}}
		defer func() {
			_ = hosts[i].Kill()
			if t.Failed() {
				log := hosts[i].Output()
				t.Logf("host %d:\n%s", i, log[max(len(log)-4000, 0):])
			}
		}()
	}
	start := func(i int) {
		if err := hosts[i].Start(); err != nil {
			t.Fatal(err)
		}
	}
	// insist repeats a request at random hosts until it succeeds.
	insist := func(method, path string) (body string, ok bool) {
		for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			if body, ok = fetch(ctx, method, urls[rand.N(4)]+path); ok {
				break
			}
		}
		return body, ok
	}
	await := func(what string, done func() bool) {
		for ; !done(); time.Sleep(20 * time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatalf("timed out before %s", what)
			}
		}
	}

	var sums [64]atomic.Int64
	var additions atomic.Int64
	var stop atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for i := range 3 {
		start(i)
	}
	for client := range 8 {
		clients.Go(func() {
			for serial := 1; !stop.Load() && ctx.Err() == nil; serial++ {
				key, by := rand.N(len(sums)), rand.N[int64](1000)+1
				if _, ok := insist("POST", fmt.Sprintf("/counters/k%d?by=%d&client=c%d&serial=%d", key, by, client, serial)); ok {
					sums[key].Add(by)
					additions.Add(1)
				}
			}
		})
	}
	progress := func(n int64) {
		target := additions.Load() + n
		await("the store serves", func() bool { return additions.Load() >= target })
	}
	progress(100)
	for kill, running := 0, 3; kill < *kills; kill++ {
		if kill == *kills/2 {
			start(3)
			running = 4
		}
		victims := rand.Perm(running)[:1]
		if kill%10 == 3 { // so that only the disks have the data
			victims = rand.Perm(running)
		}
		for _, i := range victims {
			_ = hosts[i].Kill()
		}
		if len(victims) == 1 && kill%2 == 0 {
			progress(20)
		}
		for _, i := range victims {
			start(i)
		}
		progress(100)
	}
	start(3)
	await("the fourth host has its share", func() bool {
		var status multiraft.Status
		var placement map[string][]string
		text, _ := fetch(ctx, "GET", urls[3]+"/status")
		list, _ := fetch(ctx, "GET", urls[3]+"/placement")
		if json.Unmarshal([]byte(text), &status) != nil || json.Unmarshal([]byte(list), &placement) != nil {
			return false
		}
		share := 0
		for _, hosts := range placement {
			if len(hosts) == 3 && slices.Contains(hosts, addresses[3]) {
				share++
			}
		}
		return share >= shards*3/4-1 && status.Running >= share && status.Leading > 0 && len(status.Attention) == 0
	})
	stop.Store(true)
	clients.Wait()
	_ = hosts[0].Kill() // so that the fourth host's replicas count
	for key := range sums {
		if got, _ := insist("GET", fmt.Sprint("/counters/k", key)); got != fmt.Sprint(sums[key].Load()) {
			t.Errorf("k%d is %q, want %d", key, got, sums[key].Load())
		}
	}
	if err := hosts[1].Stop(os.Interrupt); err != nil || !hosts[1].State.Success() {
		t.Errorf("a host has not stopped cleanly: %v, %v", err, hosts[1].State)
	}
	t.Logf("%d additions, %d kills", additions.Load(), *kills)
}
