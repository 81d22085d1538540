package nemesis

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// Clients that request the largest values and never read them take bounded memory, and other clients are still served.
func TestSlowReaders(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	get := kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: []byte("cargo 0")})
	for _, c := range []struct {
		name, ask string
		redis     bool
	}{
		{name: "values", ask: "GET /v1/kv/cargo%200 HTTP/1.1\r\nHost: me\r\n\r\n"},
		{name: "scans", ask: "GET /v1/scan?prefix=cargo HTTP/1.1\r\nHost: me\r\n\r\n"},
		{name: "commands", ask: fmt.Sprintf("POST /v1/command HTTP/1.1\r\nHost: me\r\nContent-Length: %d\r\n\r\n%s", len(get), get)},
		{name: "Redis", ask: "*2\r\n$3\r\nGET\r\n$7\r\ncargo 0\r\n", redis: true},
		{name: "transactions of Redis", redis: true, ask: "MULTI\r\n" + string(bytes.Repeat([]byte("*2\r\n$3\r\nGET\r\n$7\r\ncargo 0\r\n"), 8)) + "EXEC\r\n"},
	} {
		t.Run(c.name, func(t *testing.T) { testSlowReaders(t, c.ask, c.redis) })
	}
}

func testSlowReaders(t *testing.T, ask string, redis bool) {
	c, cl := start(t, build(t), t.TempDir(), testsize.Pick(1, 3))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := range 8 {
		if _, err := cl.Put(ctx, fmt.Sprint("cargo ", i), bytes.Repeat([]byte("x"), kv.ValueBytesMax)); err != nil {
			t.Fatal(err)
		}
	}
	to := c.Addresses()[0]
	if redis {
		to = c.RedisAddresses()[0]
	}
	for range testsize.Pick(200, 1000) {
		one, err := net.Dial("tcp", to)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = one.Close() })
		if err := one.(*net.TCPConn).SetReadBuffer(4096); err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Fprint(one, ask); err != nil {
			t.Fatal(err)
		}
	}
	for i := range testsize.Pick(20, 100) {
		if _, err := cl.Put(ctx, "ship", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	peak := c.memoryKiB(t, 0, "VmHWM:") >> 10
	t.Logf("%d MiB at most", peak)
	if peak > memoryMiB {
		t.Errorf("a replica needed %d MiB, more than %d", peak, memoryMiB)
	}
}
