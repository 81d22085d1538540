// Command goodput hunts for operating points at which a cluster serves less than its healthy replicas could, or less than
// an earlier release did. See package verify/goodput.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
)

const usage = `usage: go run ./verify/cmd/goodput [flags]

Runs operating points, which it draws from consecutive seeds, in virtual time, and
prints those that fall short. Run it in the root of the repository.

  -seeds N      number of points (default 100)
  -base N       the first seed (default 1)
  -no-faults    skip the seeds whose points have a hung or full disk
  -replay N     run only this seed, and print the replicas' logs
  -new COMMIT   the build to judge (default: the working tree)
  -old COMMITS  the builds to compare it with, separated by commas, or none
                (default: the latest release, if git has it)
  -jobs N       number of workers (default: one per core)
  -json         write one object for each point, and then the summary

All builds must be v0.4.0 or later. For example:

  go run ./verify/cmd/goodput -seeds 1000 -base 5000 -old ecaae9e4,c21881f7
  go run ./verify/cmd/goodput -replay 42

The exit code is 1 if mean goodput is below 95 %, if bystanders get less than 99 %
of their answers, if more than 2 % of the points serve less than 90 % of what is
possible, if one is clearly worse than in an old build, or if the number of flawed
points exceeds that of the last old build by more than five. It is 2 after any
other error. See verify/goodput/README.md.`

var errFailed = errors.New("the hunt has failed")

func main() {
	h := hunt{out: os.Stdout}
	flag.Uint64Var(&h.seeds, "seeds", 100, "")
	flag.Uint64Var(&h.base, "base", 1, "")
	flag.IntVar(&h.jobs, "jobs", 0, "")
	flag.BoolVar(&h.json, "json", false, "")
	flag.BoolVar(&h.noFaults, "no-faults", false, "")
	replay := flag.Uint64("replay", 0, "")
	newer := flag.String("new", workingTree, "")
	older := flag.String("old", "", "")
	flag.Usage = func() { fmt.Fprintln(os.Stderr, usage) }
	flag.Parse()
	if flag.NArg() > 0 || h.seeds == 0 {
		flag.Usage()
		os.Exit(2)
	}
	if *replay != 0 {
		h.base = *replay
		h.seeds = 1
		h.noFaults = false
		h.logs = os.Stderr
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, &h, *newer, *older)
	stop()
	switch {
	case errors.Is(err, errFailed):
		os.Exit(1)
	case err != nil:
		fmt.Fprintln(os.Stderr, "goodput:", err)
		os.Exit(2)
	}
}

func run(ctx context.Context, h *hunt, newer, older string) error {
	names, err := oldBuilds(ctx, older)
	if err != nil {
		return err
	}
	tmp, err := os.MkdirTemp("", "goodput")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)

	for _, name := range append([]string{newer}, names...) {
		b, err := compile(ctx, name, tmp)
		if err != nil {
			return err
		}
		h.builds = append(h.builds, b)
	}
	return h.run(ctx)
}

// oldBuilds returns the commits that the flag -old names.
func oldBuilds(ctx context.Context, list string) ([]string, error) {
	releases, err := gocmd.Releases(".")
	switch {
	case err != nil || list == "none":
		return nil, err
	case list != "":
		return strings.Split(list, ","), nil
	}

	latest := releases[len(releases)-1]
	if _, err := gocmd.CommitFiles(ctx, ".", latest.Commit); err != nil {
		fmt.Fprintf(os.Stderr, "goodput: the comparison with %s is SKIPPED: %v\n", latest.Version, err)
		return nil, nil
	}
	return []string{latest.Commit}, nil
}
