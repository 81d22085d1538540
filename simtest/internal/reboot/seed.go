package reboot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/dirimage"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/rebuilt"
)

// A seedRun runs the processes of one seed.
type seedRun struct {
	workers   *runner.Runner
	subject   *calls.Subject
	plan      plan
	artifacts string

	scratch string
	// limit is the real time that a boot may use.
	limit time.Duration
	// boots has the results since the directory was last empty, and found the files with which the latest boot began, if
	// there are artifacts.
	boots []*result
	found dirimage.Image

	refusal, report string
	crashes         map[string]int
	losses          int
	changed         bool
}

const (
	bootsMax = 24
	// The theme FirstOpen starts over with an empty directory, because nothing else is new in it.
	firstOpenRounds, firstOpenBoots = 5, 3
	// A boot may take bootTimeMin, and referenceFactor times as long as the reference. An endless loop over a damaged
	// file is a common failure, so the usual limit of minutes is too long.
	bootTimeMin     = 10 * time.Second
	referenceFactor = 10
)

func (s *seedRun) run(ctx context.Context) {
	s.crashes = map[string]int{}
	var err error
	s.scratch, err = os.MkdirTemp("", "simtest-power-")
	if err == nil {
		defer os.RemoveAll(s.scratch)
		err = s.runRounds(ctx)
	}
	if err != nil {
		s.refusal = "the test's own files have failed: " + err.Error()
	}
}

func (s *seedRun) runRounds(ctx context.Context) error {
	if err := s.emptyDisk(); err != nil {
		return err
	}
	reference, cpu, err := s.exec(ctx, job{Describe: -1})
	if err != nil {
		return err
	}
	s.changed = reference.Changed
	s.limit = bootTimeMin + referenceFactor*cpu.Round(time.Second)
	s.refusal = reference.Refusal
	if reference.Failure != "" {
		s.report = fmt.Sprintf("seed %d, without any crash: %s\n", s.plan.Seed, reference.Failure)
	}

	rounds, boots := 1, bootsMax
	if s.plan.Theme == rebuilt.FirstOpen {
		rounds, boots = firstOpenRounds, firstOpenBoots
	}
	for round := 0; round < rounds && s.passes() && err == nil; round++ {
		err = s.runBoots(ctx, 1+round*boots, boots)
	}
	return err
}

func (s *seedRun) passes() bool { return s.refusal == "" && s.report == "" }

// runBoots takes a replica from an empty directory through about n boots, which are numbered from first.
func (s *seedRun) runBoots(ctx context.Context, first, n int) error {
	if err := s.emptyDisk(); err != nil {
		return err
	}
	s.boots = nil

	for j := (job{Boot: first}); ; j.Boot++ {
		j.Last = len(s.boots) >= n-1 || j.History.Reached == s.plan.Entries
		if err := s.prepareBoot(&j.History); err != nil {
			return err
		}
		r, _, err := s.exec(ctx, j)
		if err != nil {
			return err
		}

		s.boots = append(s.boots, r)
		s.refusal = r.Refusal
		s.losses += r.Losses
		if r.Crash != "" {
			s.crashes[r.Crash]++
		}
		if r.Failure != "" {
			return s.explain(ctx)
		}
		if !s.passes() || (j.Last && r.History.FailedStarts == 0) {
			return nil
		}
		j.History = r.History
	}
}

func (s *seedRun) prepareBoot(h *history) (err error) {
	if h.Unsynced == nil {
		err = os.RemoveAll(s.path(atticName))
	}
	if err == nil && s.artifacts != "" {
		s.found, err = dirimage.Take(s.path(diskName))
	}
	return err
}

func (s *seedRun) path(name string) string { return filepath.Join(s.scratch, name) }

func (s *seedRun) emptyDisk() error {
	dir := dataName
	if s.subject.WorkingDir {
		dir = diskName
	}
	return cmp.Or(os.RemoveAll(s.path(diskName)), os.RemoveAll(s.path(atticName)),
		os.MkdirAll(s.path(dir), 0o700), os.MkdirAll(s.path(snapshotsName), 0o700))
}

// exec runs a worker. If that dies, the result has a Failure.
func (s *seedRun) exec(ctx context.Context, j job) (*result, time.Duration, error) {
	j.Plan = s.plan
	if err := cmp.Or(save(s.path(jobName), &j), os.RemoveAll(s.path(resultName))); err != nil {
		return nil, 0, err
	}
	output, cpu, died := s.workers.Exec(ctx, s.scratch, s.limit)
	if ctx.Err() != nil {
		return nil, cpu, ctx.Err()
	}
	if died != nil {
		return &result{Failure: fmt.Sprintf("the process has died: %v\n%s", died, fatalText(output))}, cpu, nil
	}

	r, err := load[result](s.path(resultName))
	if errors.Is(err, os.ErrNotExist) {
		return &result{Refusal: "the test must reach its call of PowerLoss in every process, but one has ended with:\n" + output}, cpu, nil
	}
	return r, cpu, err
}

// explain writes the report of the latest boot, which has failed.
func (s *seedRun) explain(ctx context.Context) error {
	failed := s.boots[len(s.boots)-1]
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %s\n", s.plan.Seed, strings.TrimSpace(failed.Failure))

	// The record has only hashes, so the reference runs again to tell what the state should be.
	if failed.State != nil {
		if err := s.emptyDisk(); err != nil {
			return err
		}
		reference, _, err := s.exec(ctx, job{Describe: failed.Position})
		if err != nil {
			return err
		}
		b.WriteString(differences(failed.State, reference.State))
	}
	b.WriteString(storyOf(s.boots))

	if s.artifacts == "" {
		b.WriteString("run it with -artifacts to keep the files that the last boot has found\n")
	} else {
		dir := filepath.Join(s.artifacts, fmt.Sprint("seed-", s.plan.Seed))
		if err := cmp.Or(os.MkdirAll(dir, 0o755), s.found.Replace(dir)); err != nil {
			return err
		}
		fmt.Fprintf(&b, "the files that the last boot has found are in %s\n", dir)
	}
	s.report = b.String()
	return nil
}

// addTo adds a finished run to an answer, and reports whether it has passed.
func (s *seedRun) addTo(a *rebuilt.Answer) bool {
	if !s.passes() {
		a.Refusal = s.refusal
		a.Failure = s.report
		a.Seed = s.plan.Seed
		return false
	}

	a.Seeds++
	a.Losses += s.losses
	a.Changed = a.Changed || s.changed
	for call, n := range s.crashes {
		a.Crashes[call] += n
	}
	return true
}
