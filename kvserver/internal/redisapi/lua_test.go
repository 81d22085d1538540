package redisapi

import (
	"os"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// Each line of testdata/scripts.lua gets the same reply as from a real redis-server.
func TestScriptsAgainstRealRedis(t *testing.T) {
	t.Parallel()
	real := testkit.DialRedis(t, realRedis(t))
	addresses, _, _ := startRedis(t, 1, store.Options{})
	ours := testkit.DialRedis(t, addresses[0])
	compare := func(command string) {
		t.Helper()
		if got, want := ours.Do(command), real.Do(command); got != want {
			t.Errorf("%q\nours %.400q\nreal %.400q", command, got, want)
		}
	}
	text, err := os.ReadFile("testdata/scripts.lua")
	if err != nil {
		t.Fatal(err)
	}
	for _, hello := range []string{"HELLO 2", "HELLO 3"} {
		ours.Do(hello)
		real.Do(hello)
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "--") {
				compare(eval(line, "2", "a", "b", "10", "x y"))
			}
		}
	}
	for _, count := range []string{"x", "-1", "2"} {
		compare(eval("return 1", count, "a"))
	}

	for _, n := range []int{49, 50, 51, 100} {
		for _, tail := range []string{"", "unpack{7, 8}", "x = 1", "[KEYS] = {}, 9", "x = 1, unpack{7, 8}"} {
			compare(eval("return {"+strings.Repeat("1, ", n)+tail+"}", "0"))
		}
	}
}
