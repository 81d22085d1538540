package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

const asKvctl = "kvctl-under-test"

func init() {
	if os.Args[0] == asKvctl {
		main()
	}
}

// spawn starts kvctl as the leader of a new session. What is written to its descriptor 3 can be read from report, which
// ends when kvctl and all its descendants have exited.
func (c *cluster) spawn(t *testing.T, terminal bool, args ...string) (kvctl *exec.Cmd, report *bufio.Reader) {
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	t.Cleanup(func() { _ = out.Close() })
	_ = out.SetReadDeadline(time.Now().Add(time.Minute))
	kvctl = &exec.Cmd{Path: "/proc/self/exe", Args: slices.Concat([]string{asKvctl}, c.flags, args),
		ExtraFiles: []*os.File{in}, SysProcAttr: &syscall.SysProcAttr{Setsid: true, Setctty: terminal}}
	if terminal {
		ptmx, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
		if err != nil {
			t.Skip("no terminals:", err)
		}
		t.Cleanup(func() { _ = ptmx.Close() })
		_ = unix.IoctlSetPointerInt(int(ptmx.Fd()), unix.TIOCSPTLCK, 0)
		n, _ := unix.IoctlGetInt(int(ptmx.Fd()), unix.TIOCGPTN)
		tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|syscall.O_NOCTTY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer tty.Close()
		kvctl.Stdin = tty
	}
	if err := kvctl.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = kvctl.Process.Kill() })
	return kvctl, bufio.NewReader(out)
}

// The job has no "#!". Each of its workers needs a moment to clean up, except one that ignores SIGTERM.
const jobScript = `
trap '' HUP
case $1 in
job)
	"$0" plain &
	setsid "$0" session &
	(setsid "$0" orphan &)
	setsid "$0" stopped &
	(setsid "$0" deaf &)
	trap 'exit 3' USR1
	echo "job $$ $PPID" >&3
	wait ;;
deaf)
	trap '' TERM
	echo "deaf $$" >&3
	exec sleep 100 ;;
*)
	trap 'sleep 0.05 && echo "$1 has cleaned up" >&3; exit' TERM
	sleep 100 &
	echo "$1 $$" >&3
	wait ;;
esac
`

func TestNoDescendantOutlivesTheLock(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	c, script := startCluster(t, 1), filepath.Join(t.TempDir(), "job")
	syscall.ForkLock.RLock() // a process that inherits the open file would make it busy
	err := os.WriteFile(script, []byte(jobScript), 0o700)
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	type victims struct {
		lock              string
		kvctl, guard, job int
	}
	var all sync.WaitGroup
	defer all.Wait()
	for name, end := range map[string]struct {
		cause func(victims)
		code  int
	}{
		"lost":         {func(v victims) { c.want("", 0, anything, "put", v.lock, "taken") }, exitLockLost},
		"exit":         {func(v victims) { _ = syscall.Kill(v.job, syscall.SIGUSR1) }, 3},
		"kvctl killed": {func(v victims) { _ = syscall.Kill(v.kvctl, syscall.SIGKILL) }, -1},
		"guard killed": {func(v victims) { _ = syscall.Kill(v.guard, syscall.SIGKILL) }, 128 + 9},
		"stopped":      {func(v victims) { _ = syscall.Kill(-v.kvctl, syscall.SIGSTOP) }, exitLockLost},
	} {
		for _, terminal := range []bool{false, true} {
			v := victims{lock: fmt.Sprint(name, ", terminal ", terminal)}
			all.Go(func() {
				t.Run(v.lock, func(t *testing.T) {
					kvctl, report := c.spawn(t, terminal, "lock", v.lock, "--ttl", "10s", "--", script, "job")
					v.kvctl = kvctl.Process.Pid
					var deaf int
					for range 6 {
						line, err := report.ReadString('\n')
						if err != nil {
							t.Fatal(err)
						}
						_, _ = fmt.Sscanf(line, "job %d %d", &v.job, &v.guard)
						_, _ = fmt.Sscanf(line, "deaf %d", &deaf)
						var stopped int
						if _, err := fmt.Sscanf(line, "stopped %d", &stopped); err == nil {
							_ = syscall.Kill(stopped, syscall.SIGSTOP)
						}
					}
					end.cause(v)
					if name == "stopped" { // the guard must do without kvctl
						for began := time.Now(); syscall.Kill(deaf, 0) == nil; time.Sleep(20 * time.Millisecond) {
							if time.Since(began) > time.Minute {
								t.Fatal("the job outlives a stopped kvctl")
							}
						}
						_ = syscall.Kill(-v.kvctl, syscall.SIGCONT)
					}
					rest, err := io.ReadAll(report)
					if strings.Count(string(rest), "has cleaned up") != 4 || err != nil {
						t.Errorf("the workers have reported %q (%v)", rest, err)
					}
					_ = kvctl.Wait()
					if kvctl.ProcessState.ExitCode() != end.code {
						t.Errorf("kvctl has ended with %v, want %d", kvctl.ProcessState, end.code)
					}
				})
			})
		}
	}
}

func TestTerminatedWaiterLeavesTheQueue(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.want("", 0, anything, "put", "helm", "taken")
	kvctl, _ := c.spawn(t, false, "lock", "helm", "--", "true")
	awaitTicket := func(want bool) {
		for began := time.Now(); strings.Contains(c.ok("scan", anything), "waiters") != want; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatalf("a ticket exists: %t", !want)
			}
		}
	}
	awaitTicket(true)
	_ = kvctl.Process.Signal(syscall.SIGTERM)
	_ = kvctl.Wait()
	if kvctl.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
		t.Errorf("kvctl has ended with %v", kvctl.ProcessState)
	}
	awaitTicket(false)
}
