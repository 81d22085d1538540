package procs

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
)

// roleVariable makes the test binary print its value, and then exit or wait for the end of its input.
const roleVariable = "PROCS_TEST_ROLE"

func TestMain(m *testing.M) {
	role := os.Getenv(roleVariable)
	if role == "" {
		os.Exit(m.Run())
	}
	fmt.Println(role)
	if role == "serve" {
		_, _ = os.Stdin.Read(make([]byte, 1))
	}
	os.Exit(3)
}

func TestRestart(t *testing.T) {
	c, err := NewCluster(t.TempDir(), 1, func() (string, error) { return "127.0.0.1:1", nil })
	if err != nil {
		t.Fatal(err)
	}
	c.Found(os.Args[0])
	r := c[0]
	start := func(role string) int {
		r.Env = []string{roleVariable + "=" + role}
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		return r.PID()
	}
	if first, second := start("serve"), start("serve"); first == 0 || second != first {
		t.Errorf("the process IDs are %d and %d, want one process", first, second)
	}
	if err := c.Await(t.Context(), "output", func(context.Context) bool { return r.Output() != "" }); err != nil {
		t.Error(err)
	}
	if err := c.Kill(); err != nil || r.PID() != 0 || r.State.ExitCode() == 3 {
		t.Errorf("Kill: %v; process %d, %v", err, r.PID(), r.State)
	}
	start("exit")
	r.Wait(t.Context())
	if r.State.ExitCode() != 3 {
		t.Errorf("the process has ended with %v", r.State)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.Await(ended, "nothing", func(context.Context) bool { return false }); !strings.HasSuffix(fmt.Sprint(err), "serve\nexit\n") {
		t.Errorf("the error lacks the output of both runs: %v", err)
	}
}
