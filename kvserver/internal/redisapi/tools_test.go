package redisapi

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// Unmodified redis-cli and redis-benchmark work against every replica.
func TestRedisTools(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	for _, tool := range []string{"redis-cli", "redis-benchmark"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	addresses, _, _ := startRedis(t, 3, store.Options{})
	for _, address := range addresses {
		_, port, _ := net.SplitHostPort(address)
		for _, c := range []struct{ tool, in, want string }{
			{"redis-cli -p PORT -e SET ship Fram", "", "OK"},
			{"redis-cli -p PORT -3 GET ship", "", "Fram"},
			{"redis-cli -p PORT", "MULTI\nSET n 1\nINCR n\nEXEC\n", "OK\nQUEUED\nQUEUED\nOK\n2"},
			{"redis-cli -p PORT --pipe", strings.Repeat("SET n 1\r\nINCR n\r\n", 500), "errors: 0, replies: 1000"},
			{"redis-cli -p PORT --scan --pattern s*", "", "ship"},
			{"redis-benchmark -p PORT -t ping,set,get,incr,mset -P 4 -q -n " + testsize.Pick("200", "2000"), "", "MSET (10 keys)"},
		} {
			words := strings.Fields(strings.ReplaceAll(c.tool, "PORT", port))
			cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
			cmd.Stdin = strings.NewReader(c.in)
			out, err := cmd.CombinedOutput()
			if err != nil || !strings.Contains(string(out), c.want) || strings.Contains(string(out), "WARNING") {
				t.Errorf("%s: %v\n%s", c.tool, err, out)
			}
		}
	}
}
