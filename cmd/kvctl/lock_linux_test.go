package main

import (
	"bufio"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestLockRunsACommand(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	sh := func(script string) []string { return []string{"lock", "helm", "--ttl", "1h", "--", "sh", "-c", script} }
	c.want("input", 0, `input 1\n`, sh(`echo $(cat) $KVCTL_LOCK_TOKEN`)...)
	c.want("", 42, `3\n`, sh(`echo $KVCTL_LOCK_TOKEN; exit 42`)...)
	c.want("", 128+9, ``, sh(`kill -9 $$`)...)
	c.want("", 0, `late\n`, sh(`(sleep 0.1; echo late) &`)...)
	c.want("", 0, `kvctl: warning: .* were terminated.*\n`, sh(`setsid sleep 3600 &`)...)
	c.want("", exitNoSuchBinary, `kvctl: .*not found.*\n`, "lock", "helm", "--", "no-such-command")
	c.want("", exitCannotRun, `kvctl: .*\n`, "lock", "helm", "--", t.TempDir())
	for _, line := range []string{"lock helm true", "lock helm --", "lock -- true", "lock helm --ttl 1ms -- true"} {
		c.want("", exitUsage, anything, strings.Fields(line)...)
	}
	c.want("", exitNotFound, anything, "get", "helm")
	c.want("", 0, anything, "put", "helm", "\x1b[2J")
	c.want("", exitConflict, `kvctl: lock "helm" .* holder was "\\x1b\[2J"\n`, "lock", "helm", "--wait", "0", "--", "echo")
	c.want("", exitConflict, `kvctl: lock "helm" was not acquired .*\n`, "lock", "helm", "--wait", "50ms", "--", "echo")
}

// The command ignores SIGTERM, and has a child of its own. The pipe is closed only when both are dead.
func TestLockKillsTheCommandAfterALoss(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	code := make(chan int)
	go func() {
		defer close(code)
		args := []string{"lock", "helm", "--ttl", "3s", "--", "sh", "-c", `trap "" TERM; sleep 3600 & echo started; wait`}
		n := run(t.Context(), slices.Concat(c.flags, args), strings.NewReader(""), in, in)
		_ = in.Close()
		code <- n
	}()
	lines := bufio.NewReader(out)
	_, _ = lines.ReadString('\n')
	c.want("", 0, anything, "put", "helm", "taken")
	if rest, _ := io.ReadAll(lines); <-code != exitLockLost || !strings.Contains(string(rest), "the lock was lost") {
		t.Errorf("kvctl has printed %q", rest)
	}
	c.ok("get helm", `taken\n?`)
}
