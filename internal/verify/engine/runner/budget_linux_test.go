package runner

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cputime"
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
	for cputime.Process() < 100*time.Millisecond {
	}
	before := cputime.Process()
	got := cpuTime(os.Getpid())
	if got < before-30*time.Millisecond || got > cputime.Process()+30*time.Millisecond {
		t.Errorf("got %v, want about %v", got, before)
	}
}
