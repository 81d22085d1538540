package mutation

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/bluekeyes/go-gitdiff/gitdiff"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
)

// changeDirs are the directories in which MutateChanges looks by default.
var changeDirs = []string{"core", "replica", "wal", "server"}

// MutateChanges is like [Mutate], but its places are those on the lines in which the working tree differs from a commit.
// It looks in dirs, which are relative to root, and below them. Without any, it looks in core, replica, wal and server.
func MutateChanges(ctx context.Context, root, dir, commit string, dirs ...string) (*Source, error) {
	if len(dirs) == 0 {
		dirs = changeDirs
	}
	changed, err := changedLines(ctx, root, commit)
	if err != nil {
		return nil, err
	}
	return newSource(ctx, root, dir, withSubpackages(dirs), changed)
}

func withSubpackages(dirs []string) (patterns []string) {
	for _, dir := range dirs {
		patterns = append(patterns, strings.TrimSuffix(dir, "/")+"/...")
	}
	return patterns
}

// lines has ranges of lines, by the name of their file relative to the module's root. Nil means all lines of all files.
type lines map[string][]lineRange

type lineRange struct{ first, last int }

// overlap reports whether any line of a file from first to last is among l.
func (l lines) overlap(file string, first, last int) bool {
	return l == nil || slices.ContainsFunc(l[file], func(r lineRange) bool { return r.first <= last && first <= r.last })
}

// changedLines returns the lines of the working tree that a commit lacks, including those of untracked files.
func changedLines(ctx context.Context, root, commit string) (lines, error) {
	// The flags override what the user may have configured.
	diff, err := gocmd.Git(ctx, root, "diff", "--unified=0", "--inter-hunk-context=0", "--find-renames", "--ignore-all-space",
		"--relative", "--no-color", "--no-ext-diff", "--src-prefix=a/", "--dst-prefix=b/", "--end-of-options", commit, "--", "*.go")
	if err != nil {
		return nil, err
	}
	files, _, err := gitdiff.Parse(bytes.NewReader(diff))
	if err != nil {
		return nil, fmt.Errorf("reading the changes since %s: %w", commit, err)
	}

	changed := lines{}
	for _, file := range files {
		for _, hunk := range file.TextFragments {
			if first := int(hunk.NewPosition); hunk.NewLines > 0 {
				changed[file.NewName] = append(changed[file.NewName], lineRange{first, first + int(hunk.NewLines) - 1})
			}
		}
	}

	untracked, err := gocmd.Git(ctx, root, "ls-files", "-z", "--others", "--exclude-standard", "--", "*.go")
	for name := range strings.SplitSeq(string(untracked), "\x00") {
		if name != "" {
			changed[name] = []lineRange{{1, math.MaxInt}}
		}
	}
	return changed, err
}
