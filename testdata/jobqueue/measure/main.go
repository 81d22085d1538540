// Measure hunts each bug of the job queue once, from seed 1, for at most 20 CPU seconds. It needs Linux. Run it from
// the root of the repository, optionally with the names of bugs:
//
//	go run ./testdata/jobqueue/measure
package main

import (
	"bytes"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/testdata/jobqueue"
)

const budget = 20 * time.Second

func main() {
	bugs := os.Args[1:]
	if len(bugs) == 0 {
		for _, bug := range jobqueue.Bugs {
			bugs = append(bugs, string(bug))
		}
	}

	dir, err := os.MkdirTemp("", "jobqueue-")
	if err != nil {
		log.Fatal(err)
	}
	simrun := filepath.Join(dir, "simrun")
	hunt := func(test string, flags ...string) *exec.Cmd {
		args := []string{"program", "hunt", "./testdata/jobqueue", "--test", test, "--out", dir}
		args = append(args, "--jobs", "1", "--shrink", "0", "--failures", "1")
		return exec.Command(simrun, append(args, flags...)...)
	}

	// One seed of the correct program fills the build cache, so that no bug pays for compilation.
	for _, cmd := range []*exec.Cmd{exec.Command("go", "build", "-o", simrun, "./cmd/simrun"), hunt("TestQueue", "--seeds", "1")} {
		if out, err := cmd.CombinedOutput(); err != nil {
			log.Fatalf("%v: %v\n%s", cmd, err, out)
		}
	}

	found := 0
	for _, bug := range bugs {
		cmd := hunt("TestBug/" + bug)
		var out bytes.Buffer
		cmd.Stdout = &out
		cmd.Stderr = &out
		cpu, err := runWithinBudget(cmd)
		if err := errors.Join(err, os.WriteFile(filepath.Join(dir, bug+".txt"), out.Bytes(), 0o644)); err != nil {
			log.Fatal(err)
		}

		// The exit codes 1, 3 and 4 report a violation of safety, a violation of liveness and a panic.
		verdict := "missed"
		code := cmd.ProcessState.ExitCode()
		if cpu <= budget && (code == 1 || code == 3 || code == 4) {
			verdict = "found"
			found++
		}
		fmt.Printf("%-20s %-6s %4.1f CPU s, exit code %d\n", bug, verdict, cpu.Seconds(), code)
	}
	fmt.Printf("found %d of %d; the output of each hunt is in %s\n", found, len(bugs), dir)
}

// runWithinBudget runs cmd, interrupts it at the end of the budget, and returns the CPU time of all its processes.
func runWithinBudget(cmd *exec.Cmd) (time.Duration, error) {
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	done := make(chan struct{})
	go func() {
		cmd.Wait() // The caller reads the exit code.
		close(done)
	}()

	interrupted := false
	for {
		select {
		case <-done:
			return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
		case <-time.After(200 * time.Millisecond):
			if !interrupted && treeCPU(strconv.Itoa(cmd.Process.Pid)) > budget {
				interrupted = true
				cmd.Process.Signal(os.Interrupt)
			}
		}
	}
}

// treeCPU returns the CPU time of a running process and of its descendants, whether or not they have ended.
func treeCPU(pid string) time.Duration {
	stat, err := os.ReadFile("/proc/" + pid + "/stat")
	if err != nil {
		return 0
	}

	// The fields utime, stime, cutime and cstime count hundredths of a second.
	var total time.Duration
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	for _, field := range fields[11:15] {
		ticks, _ := strconv.Atoi(field)
		total += time.Duration(ticks) * 10 * time.Millisecond
	}

	lists, _ := filepath.Glob("/proc/" + pid + "/task/*/children")
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for child := range strings.FieldsSeq(string(children)) {
			total += treeCPU(child)
		}
	}
	return total
}
