package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
	"github.com/seaworthy-raft/seaworthy/service"
)

var (
	kills = flag.Int("kills", 6, "how many replicas TestSumsSurviveKills kills")
	mib   = flag.Int64("mib", 20, "the size to which TestLargeLedger grows the database, in MiB")
)

// replicaVariable makes the test binary run as the program.
const replicaVariable = "RUN_LEDGER"

func TestMain(m *testing.M) {
	if os.Getenv(replicaVariable) != "" {
		go func() { // The test holds the other end, so no replica outlives it.
			_, _ = os.Stdin.Read(make([]byte, 1))
			os.Exit(1)
		}()
		main()
	}
	os.Exit(m.Run())
}

// process is a replica in a process of its own.
type process struct {
	*procs.Replica
	client *service.Client // of this replica alone
}

// newCluster returns three replicas that are not started yet, and a client of all of them.
func newCluster(t *testing.T, flags ...string) (all []*process, c *service.Client) {
	cluster := must(procs.NewCluster(t.TempDir(), 3, loopback.Free))
	cluster.Found(must(os.Executable()), flags...)
	t.Cleanup(func() {
		_ = cluster.Kill()
		if t.Failed() {
			t.Log(cluster.Output())
		}
	})
	var addresses []string
	for _, r := range cluster {
		all = append(all, &process{r, must(service.NewClient(client.Config{Addresses: []string{r.HTTP}}))})
		addresses = append(addresses, r.HTTP)
	}
	return all, must(service.NewClient(client.Config{Addresses: addresses}))
}

func (p *process) start() {
	p.Env = []string{replicaVariable + "=1"}
	must(0, p.Start())
}

// kill ends the process at once, and returns the CPU time of its latest run.
func (p *process) kill() (cpu time.Duration) {
	_ = p.Kill()
	if p.State != nil {
		cpu = p.State.UserTime() + p.State.SystemTime()
	}
	return cpu
}

// get returns the body of a page, or nil unless its status is 200.
func (p *process) get(path string) []byte {
	if body, err := p.Call(context.Background(), http.MethodGet, path, ""); err == nil {
		return []byte(body)
	}
	return nil
}

func (p *process) metric(t *testing.T, name string) float64 {
	t.Helper()
	found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(p.get("/metrics"))
	if found == nil {
		t.Fatalf("there is no metric %s", name)
	}
	return must(strconv.ParseFloat(string(found[1]), 64))
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) || t.Failed() {
			t.Fatalf("%s has not happened", what)
		}
	}
}

const (
	payers  = 4
	opening = amountMax // balance of each payer
)

// books is what the clients know that the ledger must hold. They never give up on a call, so they know every outcome.
type books struct {
	transfers, transferred, receiptBytes atomic.Int64
	balances                             [payers]atomic.Int64
}

func openBooks(t *testing.T, c *service.Client) *books {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	b := new(books)
	for n := range payers {
		b.balances[n].Store(must(Deposit.Call(ctx, c, Payment{To: fmt.Sprint(n), Amount: opening})))
	}
	return b
}

// pay makes transfers with incompressible receipts until done, and returns a function that waits for the last of them.
func (b *books) pay(t *testing.T, c *service.Client, receiptBytes int, done func() bool) (wait func()) {
	var paying sync.WaitGroup
	for from := range payers {
		paying.Go(func() {
			for receipt := make([]byte, receiptBytes); !done(); {
				_, _ = rand.Read(receipt) // it cannot fail
				to, amount := mathrand.IntN(payers), 1+mathrand.Int64N(100)
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				_, err := Transfer.Call(ctx, c, Payment{From: fmt.Sprint(from), To: fmt.Sprint(to), Amount: amount, Receipt: receipt})
				cancel()
				if err != nil {
					t.Errorf("a transfer: %v", err)
					return
				}
				b.balances[from].Add(-amount)
				b.balances[to].Add(amount)
				b.transfers.Add(1)
				b.transferred.Add(amount)
				b.receiptBytes.Add(int64(receiptBytes))
			}
		})
	}
	t.Cleanup(paying.Wait)
	return paying.Wait
}

// check compares each replica's own database with the books.
func (b *books) check(t *testing.T, all []*process) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	want := Totals{payers * opening, b.transfers.Load(), b.transferred.Load(), b.receiptBytes.Load()}
	for i, p := range all {
		if got, err := Audit.Call(ctx, p.client, struct{}{}); got != want || err != nil {
			t.Fatalf("replica %d has %+v (%v), want %+v", i+1, got, err, want)
		}
		for n := range payers {
			if got, err := Balance.Call(ctx, p.client, fmt.Sprint(n)); got != b.balances[n].Load() || err != nil {
				t.Errorf("replica %d: account %d has %d (%v), want %d", i+1, n, got, err, b.balances[n].Load())
			}
		}
	}
}

// Replicas are killed while transfers are in flight: one at a time, and sometimes all at once. The log is so short that
// a replica that stays down needs a snapshot.
func TestSumsSurviveKills(t *testing.T) {
	all, c := newCluster(t, "--snapshot-bytes=256KiB", "--trailing-log-bytes=1KiB", "--compare-interval=100ms")
	for _, p := range all {
		p.start()
	}
	b := openBooks(t, c)
	var stop atomic.Bool
	defer stop.Store(true)
	wait := b.pay(t, c, 1<<10, stop.Load)
	progress := func(transfers int64) {
		goal := b.transfers.Load() + transfers
		eventually(t, "progress", func() bool { return b.transfers.Load() >= goal })
	}
	for round, killed := 0, 0; killed < *kills; round++ {
		progress(1 + mathrand.Int64N(40))
		victims := all[round%3:][:1]
		if round%7 == 2 {
			victims = all
		}
		for _, p := range victims {
			p.kill()
			killed++
		}
		if len(victims) == 1 && round%2 == 0 {
			progress(150)
		}
		for _, p := range victims {
			p.start()
		}
	}
	progress(10)
	stop.Store(true)
	wait()
	b.check(t, all)
	t.Logf("%d transfers through %d kills", b.transfers.Load(), *kills)
}

// The database grows to a tenth of its size, and then to all of it. At each size a replica is killed and restarted. At
// the end the third replica returns, and needs a snapshot of everything. The test logs times, and asserts only counts.
func TestLargeLedger(t *testing.T) {
	const heapMax = 256 << 20
	var flags []string
	if *mib < 200 {
		flags = []string{"--snapshot-bytes=1MiB"}
	}
	all, c := newCluster(t, flags...)
	for _, p := range all {
		p.start()
	}
	b := openBooks(t, c)
	eventually(t, "the founding", func() bool { return all[0].get("/readyz") != nil && all[1].get("/readyz") != nil })
	all[2].kill()
	checkHeap := func(what string, p *process) {
		// The runtime never lowers this figure, so it is at least the peak.
		heap := p.metric(t, "go_memstats_heap_sys_bytes")
		t.Logf("%s: at most %.0f MiB of heap", what, heap/(1<<20))
		if heap > heapMax {
			t.Errorf("%s: the heap exceeds %d MiB", what, heapMax>>20)
		}
	}
	for _, size := range []int64{*mib / 10, *mib} {
		b.pay(t, c, 128<<10, func() bool { return b.receiptBytes.Load() >= size<<20 })()
		checkHeap(fmt.Sprintf("replica 1 at %d MiB", size), all[0])
		p := all[1]
		checkHeap(fmt.Sprintf("replica 2 at %d MiB", size), p)
		p.kill()
		var times, cpu []time.Duration
		for range 5 {
			began := time.Now()
			p.start()
			eventually(t, "the restart", func() bool { return p.get("/readyz") != nil })
			times = append(times, time.Since(began).Round(time.Millisecond))
			if n := p.metric(t, "seaworthy_restore_duration_seconds_count"); n > 0 {
				t.Errorf("the restart has restored %v snapshots", n)
			}
			cpu = append(cpu, p.kill().Round(time.Millisecond))
		}
		t.Logf("restarts at %d MiB, until ready: %v; CPU time: %v", size, times, cpu)
		p.start()
		b.check(t, all[:2])
	}
	for _, p := range all[:2] {
		files := must(filepath.Glob(filepath.Join(p.Data, "log", "snapshot-*")))
		if len(files) == 0 || slices.ContainsFunc(files, func(name string) bool {
			info, err := os.Stat(name) // a marker may just be replaced
			return err == nil && info.Size() > 64<<10
		}) {
			t.Errorf("no peer has needed a snapshot, but %v are not just markers", files)
		}
	}
	all[2].start()
	b.check(t, all)
	for i, p := range all {
		checkHeap(fmt.Sprintf("replica %d after the snapshot", i+1), p)
	}
	t.Logf("the database has %d MiB", must(os.Stat(filepath.Join(all[2].Data, "state", "ledger.db"))).Size()>>20)
}
