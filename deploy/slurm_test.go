package deploy

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
)

var slurm = flag.String("slurm", "", "run a hunt with these `flags`, such as --seeds 480, under a Slurm of its own, with tasks that are preempted")

// A hunt under a real Slurm, with preempted tasks, gives the same result as a single process.
func TestSlurm(t *testing.T) {
	if *slurm == "" {
		t.Skip("without -slurm")
	}
	if runtime.GOOS != "linux" || os.Getuid() != 0 {
		t.Skip("slurmd starts jobs as root on Linux")
	}
	for _, program := range []string{"munged", "slurmctld", "slurmd", "sbatch", "squeue"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%v: install the packages slurmctld, slurmd, slurm-client and munge", err)
		}
	}
	ctx := t.Context()
	if end, ok := t.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, end.Add(-time.Minute)) // in time to stop the daemons
		defer cancel()
	}
	dir := startSlurm(ctx, t)

	// The same way as in the comment of hunt.sh.
	script, err := filepath.Abs("slurm/hunt.sh")
	if err != nil {
		t.Fatal(err)
	}
	output(t, exec.Command("go", "build", "-o", dir, "../cmd/simrun"))
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "SLURM_CONF="+filepath.Join(dir, "slurm.conf"))
		return strings.TrimSpace(output(t, cmd))
	}
	flags := append(strings.Fields(*slurm), "--json")
	job := run("sbatch", append([]string{"--parsable", "--cpus-per-task=1", script}, flags...)...)

	// The first two shards occupy all processors. Once both have made progress, another job preempts them.
	logs := func(task int) string {
		text, _ := os.ReadFile(filepath.Join(dir, fmt.Sprintf("hunt-%s-%d.log", job, task)))
		return string(text)
	}
	until(ctx, t, "two shards run", func() bool {
		return strings.Count(logs(1), `"type":"run"`) > 2 && strings.Count(logs(2), `"type":"run"`) > 2
	})
	run("sbatch", "--wait", "--partition=day", "--ntasks=2", "--output=day.log", "--wrap", "squeue")
	until(ctx, t, "the array is done", func() bool { return run("squeue", "--noheader") == "" })
	for task := 1; task <= 8; task++ {
		preempted := strings.Contains(logs(task), "resuming after the first")
		if text := logs(task); preempted != (task <= 2) || !strings.Contains(text, fmt.Sprintf("shard %d/8, from SLURM_ARRAY_TASK_ID=%d", task, task)) {
			t.Errorf("task %d:\n%s", task, text)
		}
	}

	type summary struct {
		Seeds         uint64
		TraceHash     string `json:"trace_hash"`
		Marks, Faults map[string]uint64
	}
	summarize := func(args ...string) (s summary) {
		out := run("./simrun", args...)
		last := out[strings.LastIndexByte(out, '\n')+1:]
		if err := json.Unmarshal([]byte(last), &s); err != nil || len(s.Marks) == 0 {
			t.Fatalf("%v: %s", err, last)
		}
		t.Logf("%s: %d seeds, trace hash %s", args[0], s.Seeds, s.TraceHash)
		return s
	}
	if merged, whole := summarize("merge", "simrun-out", "--json"), summarize(append([]string{"hunt"}, flags...)...); !reflect.DeepEqual(merged, whole) {
		t.Errorf("the array comes to %+v, one process to %+v", merged, whole)
	}
}

// startSlurm starts a Slurm cluster that stops with the test, and returns its directory.
func startSlurm(ctx context.Context, t *testing.T) string {
	dir := t.TempDir()
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	host, _, _ = strings.Cut(host, ".")
	template, err := os.ReadFile("testdata/slurm.conf")
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]string{"HOST": host, "PORT1": freePort(t), "PORT2": freePort(t), "DIR": dir}
	conf := os.Expand(string(template), func(name string) string { return values[name] })
	for name, text := range map[string]string{"slurm.conf": conf, "munge.key": strings.Repeat("not a secret\n", 80)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"state", "spool"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	for _, args := range [][]string{
		{"munged", "--foreground", "--force", "--key-file=" + in("munge.key"), "--socket=" + in("munge.socket"),
			"--pid-file=" + in("munge.pid"), "--seed-file=" + in("munge.seed"), "--log-file=" + in("munge.log")},
		{"slurmctld", "-D", "-f", in("slurm.conf")},
		{"slurmd", "-D", "-f", in("slurm.conf")},
	} {
		log, err := os.Create(in(args[0] + ".out"))
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Stdout, cmd.Stderr = log, log
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Signal(os.Interrupt)
			_ = cmd.Wait()
			if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
				t.Logf("%s:\n%s", args[0], text)
			}
			_ = log.Close()
		})
		if args[0] == "munged" {
			until(ctx, t, "munged runs", func() bool { _, err := os.Stat(in("munge.socket")); return err == nil })
		}
	}
	until(ctx, t, "the machine is ready", func() bool {
		cmd := exec.CommandContext(ctx, "sinfo", "--noheader", "--format=%T")
		cmd.Env = append(os.Environ(), "SLURM_CONF="+in("slurm.conf"))
		out, _ := cmd.Output()
		return strings.HasPrefix(string(out), "idle")
	})
	return dir
}

func freePort(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

// until polls until done returns true.
func until(ctx context.Context, t *testing.T, what string, done func() bool) {
	t.Helper()
	for !done() {
		select {
		case <-ctx.Done():
			t.Fatalf("%s: not in time", what)
		case <-time.After(500 * time.Millisecond):
		}
	}
}
