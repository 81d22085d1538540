package progsim_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// observers runs two machines that print the symptoms of faults. Machine a pings b, and syncs a file.
func observers(w *progsim.World) {
	timed := func(symptom string, f func() error) error {
		began := time.Now()
		err := f()
		if time.Since(began) > 100*time.Millisecond {
			fmt.Println("symptom:", symptom)
		}
		return err
	}
	var paths []string
	w.Machine("a", func(dir string) error {
		if _, err := os.Stat(filepath.Join(dir, "file")); err == nil {
			fmt.Println("symptom: boot")
		}
		for _, earlier := range paths {
			if _, err := os.Stat(filepath.Join(earlier, "file")); err != nil || earlier == dir {
				w.Failf("Paths", "%s follows %s: %v", dir, earlier, err)
			}
		}
		paths = append(paths, dir)
		w.OnShutdown(func() { fmt.Println("symptom: shutdown") })
		file, err := os.Create(filepath.Join(dir, "file"))
		w.Repeat(10*time.Millisecond, func(context.Context) error { return timed("sync", file.Sync) })
		w.Repeat(time.Second, func(context.Context) error { return timed("rare-sync", file.Sync) })
		w.Repeat(10*time.Millisecond, func(context.Context) error {
			return timed("clock", func() error { <-time.After(90 * time.Millisecond); return nil })
		})
		for range 8 {
			var c net.Conn
			w.Repeat(100*time.Millisecond, func(context.Context) (err error) {
				if c == nil {
					c, err = net.Dial("tcp", "b:1")
					return err
				}
				return timed("ping", func() error {
					_, sent := c.Write([]byte{1})
					if _, err := c.Read(make([]byte, 1)); err != nil || sent != nil {
						fmt.Println("symptom: broken")
						c = nil
					}
					return nil
				})
			})
		}
		return err
	})
	w.Machine("b", func(string) error {
		l, err := net.Listen("tcp", ":1")
		for err == nil {
			var c net.Conn
			if c, err = l.Accept(); err == nil {
				go func() { _, _ = io.Copy(c, c) }()
			}
		}
		return err
	})
}

// testFaults runs observers with one fault at a time. The final shutdown is a symptom of every run.
func testFaults(t *testing.T, r *runner.Runner, test program.Test) {
	const second = time.Second
	for _, c := range []struct {
		step engine.Step
		want string
	}{
		{engine.Step{Kind: program.Delay, Variant: 0}, ""},
		{engine.Step{Kind: program.Delay, Variant: 3}, "ping"},
		{engine.Step{Kind: program.Partition, Variant: 2}, "ping"},
		{engine.Step{Kind: program.Partition, Variant: 3}, "ping"},
		{engine.Step{Kind: program.Stall, Variant: 2}, "ping"},
		{engine.Step{Kind: program.Reset}, "broken"},
		{engine.Step{Kind: program.Kill}, "boot"},
		{engine.Step{Kind: program.Kill, Target: 1}, "broken"},
		{engine.Step{Kind: program.Kill, Target: 1, Variant: 1}, "broken ping"},
		{engine.Step{Kind: program.Restart}, "boot shutdown"},
		{engine.Step{Kind: program.Freeze, Target: 1}, "ping"},
		{engine.Step{Kind: program.Pause, Target: 1, Variant: 5, For: 30 * second}, "ping"},
		{engine.Step{Kind: program.SlowDisk, For: 5 * second}, "rare-sync sync"},
		{engine.Step{Kind: program.SlowDisk, On: program.RareSyncing, For: 105 * time.Millisecond, Target: 1}, ""},
		{engine.Step{Kind: program.Kill, On: program.RareSynced, Target: engine.Active}, "boot"},
		{engine.Step{Kind: program.Kill, On: program.Connected}, ""}, // all connections are open by then
	} {
		s := c.step
		s.At = 2 * second
		if s.For == 0 {
			s.For = second
		}
		run := r.Run(&program.Plan{Format: program.Format, Test: test, Seed: 1, Duration: 8 * second,
			Latency: time.Millisecond, SyncTime: time.Millisecond, Steps: []engine.Step{s}})
		during, _, _ := strings.Cut(string(run.Timeline), "the machines have recovered")
		var got []string
		for _, m := range regexp.MustCompile(`symptom: (\S+)`).FindAllStringSubmatch(during, -1) {
			got = append(got, m[1])
		}
		slices.Sort(got)
		if got := strings.Join(slices.Compact(got), " "); got != c.want || run.Property != "" {
			t.Errorf("%s: the symptoms are %q, want %q; %s %s", run.Plan.Describe(s), got, c.want, run.Property, run.Detail)
		}
	}
}
