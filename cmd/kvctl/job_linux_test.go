package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"testing"
)

// Under a terminal there is no process group to signal. The grandchild ignores SIGTERM, and loses its parent to it.
func TestSharedJobKillsOrphanedDescendants(t *testing.T) {
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	j := &job{shared: true, cmd: exec.Command("sh", "-c", `(trap "" TERM; echo started; exec sleep 3600) & wait`)}
	j.cmd.Stdout = in
	if err := j.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = in.Close()
	_, _ = bufio.NewReader(out).ReadString('\n')
	j.terminate()
	_ = j.cmd.Wait()
	if code, _ := lockExit(j.result(), io.Discard); code != 128+15 || len(j.doomed) != 2 {
		t.Fatalf("exit code %d, with %d processes signaled", code, len(j.doomed))
	}
	j.kill()
	_, _ = io.ReadAll(out) // it ends when the grandchild is dead
}
