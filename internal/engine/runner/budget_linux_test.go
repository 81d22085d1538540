package runner

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

func TestWorkerIsKilledAtItsBudget(t *testing.T) {
	full := t.TempDir()
	if err := os.WriteFile(filepath.Join(full, "file"), bytes.Repeat([]byte{1}, 33<<20), 0o644); err != nil {
		t.Fatal(err)
	}
	for want, b := range map[string]budget{
		"real time":   {time.Millisecond, 1 << 30},
		"of memory":   {time.Hour, 1},
		"of disk":     {time.Hour, 32 << 20},
		"interrupted": {time.Hour, 1 << 30},
	} {
		cmd := exec.Command("sleep", "600")
		cmd.Dir = t.TempDir() // for a core file
		err := supervise(cmd, full, b, func() bool { return want == "interrupted" })
		if err == nil || !strings.Contains(err.Error(), want) || cmd.ProcessState == nil {
			t.Errorf("%v, and the process is %v; want %q", err, cmd.ProcessState, want)
		}
	}
}

func TestOutputIsClipped(t *testing.T) {
	var c clippedBuffer
	c.Write([]byte("first"))
	for range 5 {
		c.Write(make([]byte, clipBytes))
	}
	c.Write([]byte("last"))
	out := c.Bytes()
	if len(out) > 3*clipBytes+100 || !bytes.HasPrefix(out, []byte("first")) || !bytes.HasSuffix(out, []byte("last")) {
		t.Errorf("%d bytes, from %q to %q", len(out), out[:5], out[len(out)-4:])
	}
}

func TestCPUTimeIsThatOfTheProcess(t *testing.T) {
	for cli.CPUTime() < 100*time.Millisecond {
	}
	before := cli.CPUTime()
	got := cpuTime(os.Getpid())
	if got < before-30*time.Millisecond || got > cli.CPUTime()+30*time.Millisecond {
		t.Errorf("got %v, want about %v", got, before)
	}
}

// superviseScript supervises a shell script, which may use so much time.
func superviseScript(t *testing.T, script string, limit time.Duration, interrupted func(pid int) bool) error {
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = t.TempDir() // for a core file
	return supervise(cmd, cmd.Dir, budget{limit, 1 << 30}, func() bool { return interrupted(cmd.Process.Pid) })
}

func TestLoopingWorkerIsHung(t *testing.T) {
	err := superviseScript(t, "while :; do :; done", 20*time.Millisecond, func(int) bool { return false })
	if err == nil || !strings.Contains(err.Error(), "has not ended") {
		t.Errorf("the run ends with %v", err)
	}
}

// The worker stops itself, and is continued after several times its budget.
func TestStoppedWorkerIsNotHung(t *testing.T) {
	polls := 0
	err := superviseScript(t, "kill -STOP $$", 2*pollInterval, func(pid int) bool {
		polls++
		if polls >= 6 {
			_ = syscall.Kill(pid, syscall.SIGCONT) // it may have exited
		}
		return false
	})
	if err != nil {
		t.Error(err)
	}
}

// The supervisor itself stalls for longer than the budget, as in a hunt that is suspended.
func TestSuspendedHuntFindsNoHang(t *testing.T) {
	const limit = 4 * pollInterval
	polls := 0
	err := superviseScript(t, "exec sleep 600", limit, func(int) bool {
		polls++
		if polls == 1 {
			time.Sleep(limit + pollInterval)
		}
		return polls == 3
	})
	if !errors.Is(err, errInterrupted) {
		t.Errorf("the run ends with %v before its third poll", err)
	}
}

func TestKilledWorkerHasNotCrashed(t *testing.T) {
	for script, want := range map[string]engine.Property{"kill -KILL $$": engine.ValidTest, "exit 2": engine.NoCrash} {
		r := &Runner{Program: "sh", Args: []string{"-c", script}, budget: budget{time.Hour, 1 << 30}}
		if run := r.Run(nil); run.Property != want {
			t.Errorf("%s: %q (%s), want %q", script, run.Property, run.Detail, want)
		}
	}
}

func TestKilledRepetitionIsNoNondeterminism(t *testing.T) {
	for _, killed := range []string{"1", "2"} {
		script := `echo >>runs; [ $(wc -l <runs) = ` + killed + ` ] && kill -KILL $$; echo '{}'`
		r := &Runner{Program: "sh", Args: []string{"-c", script}, Dir: t.TempDir(), budget: budget{time.Hour, 1 << 30}}
		run := r.Run(nil)
		r.Repeat(t.Context(), run)
		if run.Property != engine.ValidTest {
			t.Errorf("run %s is killed: %q (%s)", killed, run.Property, run.Detail)
		}
	}
}

// Without ulimit -v, only an absurd allocation fails in this way, and that is the program's fault.
func TestOutOfMemoryIsACrashUnlessTheAddressSpaceIsLimited(t *testing.T) {
	defer func(real func() bool) { limitsAddressSpace = real }(limitsAddressSpace)
	for limited, want := range map[bool]engine.Property{true: engine.ValidTest, false: engine.NoCrash} {
		limitsAddressSpace = func() bool { return limited }
		script := "echo 'fatal error: runtime: out of memory' >&2; exit 2"
		r := &Runner{Program: "sh", Args: []string{"-c", script}, budget: budget{time.Hour, 1 << 30}}
		if run := r.Run(nil); run.Property != want {
			t.Errorf("with a limit: %t; %q, want %q", limited, run.Property, want)
		}
	}
}
