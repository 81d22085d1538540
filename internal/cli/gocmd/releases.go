package gocmd

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// A Release is a published version of this module.
type Release struct {
	// Commit is what git knows the release by: a hash, or the tag Version.
	Version, Commit string
}

// releaseRow matches the first row of a release in docs/reference/releases.md, with its version and, unless it has a
// tag, its commit.
var releaseRow = regexp.MustCompile("(?m)^\\| (v[0-9.]+) \\| (?:`([0-9a-f]+)`|its tag) \\|")

// Releases returns the releases of the repository at root, oldest first. There is at least one.
func Releases(root string) ([]Release, error) {
	name := filepath.Join(root, "docs", "reference", "releases.md")
	page, err := os.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("run this in the root of the repository: %w", err)
	}

	var releases []Release
	for _, row := range releaseRow.FindAllStringSubmatch(string(page), -1) {
		releases = append(releases, Release{Version: row[1], Commit: cmp.Or(row[2], row[1])})
	}
	if len(releases) == 0 {
		return nil, fmt.Errorf("%s lists no release", name)
	}
	return releases, nil
}
