package patchset

import (
	"context"
	"os"
	"sync"
	"time"
)

// Result is the result of the hunt for one patch.
type Result struct {
	// Found reports whether a seed fails only with the patch. If so, Seed, Property and Detail describe the first one.
	Found            bool
	Seed             uint64
	Property, Detail string
	// CPU and Seeds are what a plain hunt would have taken.
	CPU   time.Duration
	Seeds int
	// Reached counts the seeds that executed the changed code, Rerun those that were run with the patch, and Differed
	// those that then passed with another hash.
	Reached, Rerun, Differed int
	// FailsClean lists the seeds that fail without any patch. They count only towards CPU and Seeds.
	FailsClean []uint64
	// OwnBuild is the reason why the patch could not be merged, or empty. Such a patch has no probes, so Reached is 0.
	OwnBuild string
	// Inexact reports that runs do not repeat exactly, so that every seed was rerun and no hashes were compared.
	Inexact bool
}

// Hunt runs the seeds from base on with the patch that has the given index, until one fails or the budget of CPU time
// is used up. The last seed may exceed the budget. Hunts share their clean runs, so they must also share ctx.
func (s *Set) Hunt(ctx context.Context, index int, base uint64, budget time.Duration) (Result, error) {
	var result Result
	program := s.merged
	if reason := s.unmerged[index]; reason != nil {
		p := s.patches[index]
		own, err := s.build(ctx, map[string]string{p.File: string(p.Text)})
		if err != nil {
			return result, err
		}
		program = own
		result.OwnBuild = reason.Error()
	}

	for seed := base; !result.Found && result.CPU <= budget && len(result.FailsClean) < cleanFailuresMax; seed++ {
		if err := s.trySeed(ctx, program, index, seed, &result); err != nil {
			return result, err
		}
	}
	return result, nil
}

// cleanFailuresMax ends a hunt in a broken simulation. A program that cannot start would never use up the budget.
const cleanFailuresMax = 100

// trySeed adds one seed to result.
func (s *Set) trySeed(ctx context.Context, program Program, index int, seed uint64, result *Result) error {
	clean, err := s.sharedCleanRun(ctx, seed)
	if err != nil {
		return err
	}
	result.Seeds++
	if clean.Property != "" {
		result.CPU += clean.CPU
		result.FailsClean = append(result.FailsClean, seed)
		return nil
	}

	if clean.reached[index] != unreached {
		result.Reached++
	}
	if clean.Exact && s.unmerged[index] == nil && clean.reached[index] != mayDiffer {
		result.CPU += clean.CPU
		return nil
	}

	run, err := program(ctx, seed, switchOn(index), probesVariable+"=")
	if err != nil {
		return err
	}
	result.CPU += run.CPU
	result.Rerun++

	switch {
	case run.Property != "":
		result.Found = true
		result.Seed = seed
		result.Property = run.Property
		result.Detail = run.Detail
	case !clean.Exact:
		result.Inexact = true
	case run.Hash != clean.Hash:
		result.Differed++
	}
	return nil
}

// cleanRun is a run with all patches off.
type cleanRun struct {
	Run
	reached []reach // for each patch
}

func (s *Set) sharedCleanRun(ctx context.Context, seed uint64) (cleanRun, error) {
	s.mu.Lock()
	once := s.clean[seed]
	if once == nil {
		once = sync.OnceValues(func() (cleanRun, error) { return s.runClean(ctx, seed) })
		s.clean[seed] = once
	}
	s.mu.Unlock()

	return once()
}

func (s *Set) runClean(ctx context.Context, seed uint64) (cleanRun, error) {
	probes, err := os.CreateTemp(s.tmp, "probes")
	if err != nil {
		return cleanRun{}, err
	}
	defer os.Remove(probes.Name())
	if err := probes.Close(); err != nil {
		return cleanRun{}, err
	}

	run, err := s.merged(ctx, seed, onVariable+"=", probesVariable+"="+probes.Name())
	if err != nil {
		return cleanRun{}, err
	}
	recorded, err := os.ReadFile(probes.Name())
	if err != nil {
		return cleanRun{}, err
	}

	// The file stays empty if no probe ran.
	reached := make([]reach, len(s.patches))
	for i, value := range recorded {
		reached[i] = reach(value)
	}
	return cleanRun{Run: run, reached: reached}, nil
}
