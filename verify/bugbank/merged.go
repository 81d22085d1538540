package bugbank

import (
	"context"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
	"github.com/seaworthy-raft/seaworthy/verify/patchset"
)

// mergedBuild is a simrun that holds many bugs, each behind a switch. Building simrun takes far longer than most hunts.
type mergedBuild struct {
	program string
	// env has the environment that turns on each bug in the program. A bug without an entry needs a build of its own.
	env map[*Bug][]string
}

// buildMerged builds simrun into dir, with those of the bugs that can be merged.
func buildMerged(ctx context.Context, bugs []*Bug, dir string) (mergedBuild, error) {
	var candidates []*Bug
	var patches []patchset.Patch
	for _, bug := range bugs {
		// If a patch does not apply, the bug's own build reports that.
		if text, err := bug.patchedText(); err == nil {
			candidates = append(candidates, bug)
			patches = append(patches, patchset.Patch{File: bug.File, Text: text})
		}
	}
	if len(candidates) < 2 {
		return mergedBuild{}, nil
	}

	dir, err := filepath.Abs(dir)
	if err != nil {
		return mergedBuild{}, err
	}
	root := bugs[0].root
	merged := mergedBuild{program: filepath.Join(dir, "merged-simrun"), env: map[*Bug][]string{}}
	switches, err := patchset.Merge(ctx, root, dir, patches, func(replace map[string]string) error {
		overlay := filepath.Join(dir, "merged.json")
		if err := WriteOverlay(overlay, replace); err != nil {
			return err
		}
		_, err := gocmd.Run(ctx, root, nil, "build", "-overlay", overlay, "-o", merged.program, "./cmd/simrun")
		return err
	})
	if err != nil {
		return mergedBuild{}, err
	}

	for i, bug := range candidates {
		if switches[i] != "" {
			// The name of the overlay goes into failure directories, so that bugbank replay can build the bug again.
			merged.env[bug] = []string{switches[i], "SEAWORTHY_OVERLAY=" + bug.ID}
		}
	}
	return merged, nil
}

// patchedText returns the content of the bug's file with the patch applied.
func (r *Bug) patchedText() ([]byte, error) {
	original, err := os.ReadFile(filepath.Join(r.root, filepath.FromSlash(r.File)))
	if err != nil {
		return nil, err
	}
	return r.patch.Files[0].Apply(original)
}
