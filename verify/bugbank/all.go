package bugbank

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/pool"
)

// CheckAll applies each patch and checks that it compiles, using dir for temporary files. It returns all errors, in
// the order of the bugs.
func CheckAll(ctx context.Context, rows []*Bug, dir string) error {
	if len(rows) == 0 {
		return nil
	}
	checker, all := newTypeChecker(ctx, rows)
	if all != nil {
		return all
	}
	rows = slices.DeleteFunc(slices.Clone(rows), func(b *Bug) bool { return ctx.Err() != nil || checker.passes(b) })
	if len(rows) == 0 {
		return ctx.Err()
	}
	pool.Run(ctx, pool.Options{Jobs: uint64(len(rows))}, func(n uint64) error {
		return rows[n].Compile(ctx, dir)
	}, func(_ uint64, err error) (more bool) {
		all = errors.Join(all, err)
		return true
	})
	return errors.Join(all, ctx.Err())
}

// CampaignOptions configures HuntAll.
type CampaignOptions struct {
	HuntOptions
	// Bases lists the first seeds, one for each hunt. It overrides Base.
	Bases []uint64
	// Parallel is how many bugs are hunted concurrently; 0 means one per core. With more than one, each hunt has one
	// worker unless Jobs is set.
	Parallel int
	// Each, if not nil, is called with the result of each hunt when it finishes. Calls are never concurrent.
	Each func(*Bug, *Detection) error
}

// Check returns an error if the options are invalid for hunting these bugs.
func (o *CampaignOptions) Check(rows []*Bug) error {
	c := hunt.Options{Seeds: 1, Jobs: o.Jobs}
	if err := c.Check(); err != nil {
		return err
	}
	c.Jobs = o.Parallel
	if err := c.Check(); err != nil {
		return fmt.Errorf("bugs at the same time: %w", err)
	}
	switch {
	case len(o.Bases) == 0:
		return errors.New("no bases: there must be at least one")
	case o.CPU < 0:
		return fmt.Errorf("%s of CPU time: must not be negative", o.CPU)
	case o.Limit < 0:
		return fmt.Errorf("a limit of %s: must not be negative", o.Limit)
	}
	c.Jobs = 0
	for i, base := range o.Bases {
		if slices.Contains(o.Bases[:i], base) {
			return fmt.Errorf("two hunts from base %d would be the same", base)
		}
		c.Base = base
		for _, r := range rows {
			c.Seeds = cmp.Or(o.Seeds, r.Seeds)
			if err := c.Check(); err != nil {
				return err
			}
		}
	}
	return hunt.CheckDir(o.Dir)
}

// HuntAll hunts each bug from every first seed, replays its first detection, and returns the results as a table. There
// must be at least one bug, all from the same bank, and the options must have passed Check. Programs are built in dir.
// The bugs that change only function bodies share one program, in which one of them is turned on at a time.
//
// An error with one bug does not stop the others. If the unpatched code or the shared program cannot be built, HuntAll
// returns no table. It also returns an error if any seed fails without a bug.
func HuntAll(ctx context.Context, rows []*Bug, dir string, o CampaignOptions) (*Table, error) {
	unmutated, err := BuildUnmutated(ctx, rows[0].root, dir)
	if err != nil {
		return nil, err
	}
	merged, err := buildMerged(ctx, rows, dir)
	if err != nil {
		return nil, err
	}

	if o.Parallel <= 0 {
		o.Parallel = runtime.GOMAXPROCS(0)
	}
	if o.Jobs == 0 && o.Parallel > 1 && len(rows) > 1 {
		o.Jobs = 1
	}
	if each := o.Each; each != nil {
		var one sync.Mutex
		o.Each = func(r *Bug, f *Detection) error {
			one.Lock()
			defer one.Unlock()
			return each(r, f)
		}
	}
	t := &Table{}
	type hunted struct {
		finds []*Detection
		err   error
	}
	pool.Run(ctx, pool.Options{Workers: o.Parallel, Jobs: uint64(len(rows))}, func(n uint64) (h hunted) {
		h.finds, h.err = o.huntRow(ctx, rows[n], dir, unmutated, merged)
		return h
	}, func(n uint64, h hunted) (more bool) {
		if len(h.finds) > 0 {
			t.Add(rows[n], h.finds)
		}
		err = errors.Join(err, h.err)
		return true
	})
	err = errors.Join(err, ctx.Err())
	if failures := t.failsWithoutBug(); len(failures) > 0 {
		var seeds []string
		for _, f := range failures {
			seeds = append(seeds, fmt.Sprint(f.Seed))
		}
		err = errors.Join(err, fmt.Errorf("seeds that fail without the bug too: %s", strings.Join(slices.Compact(seeds), ", ")))
	}
	return t, err
}

// huntRow runs all hunts for one bug, which it builds first unless merged has it. An error in one hunt does not prevent
// the next.
func (o *CampaignOptions) huntRow(ctx context.Context, r *Bug, dir, unmutated string, merged mergedBuild) (finds []*Detection, all error) {
	program := merged.program
	env, shared := merged.env[r]
	if !shared {
		own, err := r.Build(ctx, dir)
		if err != nil {
			return nil, err
		}
		defer func() { _ = os.Remove(own) }()
		program = own
	}

	h, replayed := o.HuntOptions, false
	h.Env = slices.Concat(h.Env, env)
	for _, base := range o.Bases {
		h.Base = base
		f, err := r.Hunt(ctx, program, unmutated, h)
		if err == nil && f.Found && !replayed {
			err = r.replay(ctx, program, env, f)
			h.Dir, replayed = "", true // Writing a directory takes longer than most hunts.
		}
		all = errors.Join(all, err)
		if ctx.Err() != nil {
			return finds, all
		}
		if f == nil {
			continue
		}
		finds = append(finds, f)
		if o.Each != nil {
			if err := o.Each(r, f); err != nil {
				return finds, errors.Join(all, err)
			}
		}
	}
	return finds, all
}
