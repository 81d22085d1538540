package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
	"github.com/seaworthy-raft/seaworthy/bench/report"
)

// contestant is a program with a number of entries that wait for one sync.
type contestant struct {
	log             string
	writes, entries int       // entries in each write
	nanos           []float64 // until all are durable
	times           []float64 // as long as raw, in the same round
	syncs           int
}

// waiting is how many entries wait for the same sync.
func (c *contestant) waiting() int { return c.writes * c.entries }

// inRound is how often each contestant saves in a round.
const inRound = 10

// measure has all logs write to the same disk, in turn.
func (o *options) measure() error {
	if err := o.build(append([]string{"raw"}, o.logs...)); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.dir, "syncs")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	all := []*contestant{{log: "raw", writes: 1, entries: 1}, {log: "raw", writes: 1, entries: 16}, {log: "raw", writes: 1, entries: 256}}
	for _, name := range o.logs {
		all = append(all, &contestant{log: name, writes: 1, entries: 1})
		if name == "seaworthy" {
			for _, n := range []int{16, 256} {
				all = append(all, &contestant{log: name, writes: n, entries: 1}, &contestant{log: name, writes: 1, entries: n})
			}
		}
	}
	programs := map[string]*writer{}
	for _, c := range all {
		if programs[c.log] == nil {
			w, err := write(filepath.Join(o.bin, c.log), filepath.Join(dir, c.log))
			if err != nil {
				return err
			}
			defer w.end()
			programs[c.log] = w
		}
	}
	for round := range o.rounds + 1 {
		for _, i := range rand.Perm(len(all)) { // Shuffle, so that no log always follows the same one.
			c := all[i]
			sum := 0.0
			for range inRound {
				s, err := programs[c.log].save(c.writes, c.entries)
				if err != nil {
					return fmt.Errorf("%s: %w", c.log, err)
				}
				sum += float64(s.Nanos) / inRound
				if round > 0 {
					c.syncs += s.Syncs
				}
			}
			if round > 0 { // The first round is a warm-up.
				c.nanos = append(c.nanos, sum)
			}
		}
	}
	t := table{title: fmt.Sprintf("Entries of %d bytes made durable, in %s: medians of %d rounds, each of %d syncs of each log, in turn",
		trial.EntryBytes, filepath.Dir(dir), o.rounds, inRound)}
	t.row("log", "entries", "in writes", "µs until durable", "entries/s", "times raw", "syncs")
	for _, c := range all {
		raw := all[slices.IndexFunc(all, func(r *contestant) bool { return r.waiting() == c.waiting() })]
		for i, n := range c.nanos {
			c.times = append(c.times, n/raw.nanos[i])
		}
		syncs := "–"
		if c.syncs > 0 {
			syncs = fmt.Sprintf("%.2f", float64(c.syncs)/float64(o.rounds*inRound))
		}
		nanos := report.Median(c.nanos)
		t.row(c.log, c.waiting(), c.writes, fmt.Sprintf("%.0f", nanos/1e3), int(float64(c.waiting())*1e9/nanos),
			fmt.Sprintf("%.2f", report.Median(c.times)), syncs)
	}
	fmt.Print(t.text(o.markdown))
	return nil
}

// writer is a program that writes and syncs on request.
type writer struct {
	command *exec.Cmd
	in      io.WriteCloser
	out     *bufio.Reader
}

func write(program, dir string) (*writer, error) {
	c := exec.Command(program, "sync", dir)
	c.Stderr = os.Stderr
	in, err := c.StdinPipe()
	out, err2 := c.StdoutPipe()
	if err := errors.Join(err, err2); err != nil {
		return nil, err
	}
	return &writer{c, in, bufio.NewReader(out)}, c.Start()
}

func (w *writer) save(writes, entries int) (s trial.Synced, err error) {
	if _, err := fmt.Fprintln(w.in, writes, entries); err != nil {
		return s, err
	}
	line, err := w.out.ReadBytes('\n')
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(line, &s)
}

func (w *writer) end() {
	_ = w.in.Close()
	_ = w.command.Wait()
}
