package nemesis

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

var overload = flag.Duration("overload", 0, "how long TestOverload has ten times as many clients as the cluster can serve, on a machine that does nothing else")

// crowdSize is the number of clients that saturates a small machine.
const crowdSize = 64

// Under 10× overload, memory stays bounded. With -overload, which needs an otherwise idle machine, the test also checks
// that throughput holds, the leader stays, and no write has an unknown outcome.
func TestOverload(t *testing.T) {
	testsize.Slow(t)
	c, cl := start(t, build(t), t.TempDir(), 3)
	quiet, lasts := *overload > 0, max(*overload, testsize.Pick(400*time.Millisecond, 2*time.Second))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute+3*lasts)
	defer cancel()
	makeFirstLead(ctx, t, cl)
	term := termOf(ctx, t, cl)
	load(ctx, t, c.Addresses()[0], crowdSize, min(lasts/2, time.Second)) // warm up
	peak, _, _ := load(ctx, t, c.Addresses()[0], crowdSize, lasts/2)
	good, refused, unknown := load(ctx, t, c.Addresses()[0], 10*crowdSize, lasts)
	t.Logf("%.0f writes a second by %d clients, %.0f by %d; %d were refused", peak, crowdSize, good, 10*crowdSize, refused)
	if quiet && good < 0.9*peak {
		t.Errorf("%.0f writes a second under ten times the load, %.0f before", good, peak)
	}
	if quiet && unknown > 0 {
		t.Errorf("the outcome of %d writes is unknown", unknown)
	}
	if now := termOf(ctx, t, cl); quiet && now != term {
		t.Errorf("term %d has become %d", term, now)
	}
	for i := range 3 {
		if peak := c.memoryKiB(t, i, "VmHWM:") >> 10; peak > memoryMiB {
			t.Errorf("replica %d needed %d MiB, more than %d", i+1, peak, memoryMiB)
		}
	}
}

func termOf(ctx context.Context, t *testing.T, cl *client.Client) uint64 {
	t.Helper()
	body, err := cl.Call(ctx, "GET", "/v1/status", nil)
	var status struct{ Term uint64 }
	if err == nil {
		err = json.Unmarshal(body, &status)
	}
	if err != nil {
		t.Fatal(err)
	}
	return status.Term
}

// load runs n writers against one replica for d. It returns the throughput, the number of writes refused without
// effect, and the number with an unknown outcome.
func load(ctx context.Context, t *testing.T, at string, n int, d time.Duration) (perSecond float64, refused, unknown int) {
	t.Helper()
	h := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: n}}
	defer h.CloseIdleConnections()
	var mu sync.Mutex
	good := 0
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			for begin := time.Now(); time.Since(begin) < d; {
				q, err := http.NewRequestWithContext(ctx, http.MethodPut, fmt.Sprintf("http://%s/v1/kv/%d", at, i), bytes.NewReader([]byte("sixteen bytes ..")))
				if err != nil {
					t.Error(err)
					return
				}
				r, err := h.Do(q)
				var said client.Error
				if err == nil {
					body, _ := io.ReadAll(r.Body)
					_ = r.Body.Close()
					_ = json.Unmarshal(body, &said)
				}
				mu.Lock()
				switch {
				case err == nil && r.StatusCode == http.StatusOK:
					good++
				case err == nil && said.Applied == "no":
					refused++
				default:
					unknown++
				}
				mu.Unlock()
			}
		})
	}
	all.Wait()
	return float64(good) / d.Seconds(), refused, unknown
}
