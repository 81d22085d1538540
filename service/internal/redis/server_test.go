package redis

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/host/node"
	"github.com/seaworthy-raft/seaworthy/internal/resp"
)

// While the budget is exhausted, large commands and replies are refused and small ones pass. All memory is returned.
func TestBudget(t *testing.T) {
	s := New(node.New(nil, node.Options{}), func(_ context.Context, c *Command, out *resp.Reply) {
		if c.Name == "panic" {
			panic("as told")
		}
		out.Bulk(make([]byte, 4*smallBytes))
	})
	talk := func(text string) string {
		near, far := net.Pipe()
		done := make(chan struct{})
		go func() { s.serve(far); close(done) }()
		go func() { _, _ = io.WriteString(near, text+"QUIT\r\n") }()
		replies, _ := io.ReadAll(near)
		<-done
		return string(replies[:min(len(replies), 8)])
	}
	large := "*1\r\n$200000\r\n" + strings.Repeat("x", 200000) + "\r\n"
	if got := talk(large) + talk("PANIC\r\n"); got != "$262144\r" || s.Budget.Used() != 0 {
		t.Errorf("%q, and %d bytes are left", got, s.Budget.Used())
	}
	s.Budget.Take(BudgetBytes)
	for text, want := range map[string]string{large: "-BUSY to", "GET\r\n": "-UNKNOWN", "PING\r\n": "+PONG\r\n+"} {
		if got := talk(text); got != want || s.Budget.Used() != BudgetBytes {
			t.Errorf("%.20q: %q, and %d bytes are in use", text, got, s.Budget.Used())
		}
	}
}
