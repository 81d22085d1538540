//go:build linux

package nemesis

import (
	"context"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// connectionKiB is the memory that an idle connection may take.
const connectionKiB = 16

// Many idle connections (10,000 at full size), and a tenth as many that send a request byte by byte, take little memory
// and do not lock other clients out. The test logs the effect on latency.
func TestCrowd(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	program := build(t)
	idle := testsize.Pick(2000, 10_000)
	trickling := idle / 10
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil || files.Max < uint64(idle+trickling+100) {
		t.Skipf("this process may open only %d files (%v)", files.Max, err)
	}
	c, cl := start(t, program, t.TempDir(), 3)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
	defer cancel()
	makeFirstLead(ctx, t, cl)
	before, memory := latency(ctx, t, cl), c.memoryKiB(t, 0, "VmRSS:")

	open := func(n int) (all []net.Conn) {
		for range n {
			one, err := net.Dial("tcp", c.Addresses()[0])
			if err != nil {
				t.Fatalf("after %d connections: %v", len(all), err)
			}
			t.Cleanup(func() { _ = one.Close() })
			all = append(all, one)
		}
		return all
	}
	open(idle)
	each := float64(c.memoryKiB(t, 0, "VmRSS:")-memory) / float64(idle)
	slow := open(trickling)
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		for _, b := range []byte("GET /v1/kv/ship HTTP/1.1\r\nHost: me\r\nX: and so on and so on and so on") {
			for _, one := range slow {
				_, _ = one.Write([]byte{b}) // the server may have closed it
			}
			select {
			case <-stop:
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	}()
	after := latency(ctx, t, cl)
	t.Logf("%.1f KiB for each idle connection; a write takes %v, and %v beside the others (medians)", each, before, after)
	if each > connectionKiB {
		t.Errorf("%.1f KiB for each idle connection, want %d at most", each, connectionKiB)
	}
}

// latency returns the median latency of a write.
func latency(ctx context.Context, t *testing.T, cl *client.Client) time.Duration {
	t.Helper()
	took := make([]time.Duration, testsize.Pick(50, 500))
	for i := range took {
		begin := time.Now()
		if _, err := cl.Put(ctx, "ship", []byte("Fram")); err != nil {
			t.Fatal(err)
		}
		took[i] = time.Since(begin)
	}
	slices.Sort(took)
	return took[len(took)/2]
}
