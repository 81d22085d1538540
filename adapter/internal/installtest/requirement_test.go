package installtest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
)

var libraryRequirement = regexp.MustCompile(regexp.QuoteMeta(module) + ` (v\S+)`)

// requiredLibrary returns the version of the library that the adapter requires at a revision of the repository.
func requiredLibrary(t *testing.T, repository, revision string) string {
	t.Helper()
	var versions []string
	for _, name := range []string{"adapter/go.mod", "adapter/today.mod"} {
		match := libraryRequirement.FindStringSubmatch(run(t, repository, nil, "git", "show", revision+":"+name))
		if match == nil {
			t.Fatalf("%s does not require the library", name)
		}
		versions = append(versions, match[1])
	}
	if versions[0] != versions[1] {
		t.Fatalf("go.mod requires the library %s, but today.mod %s", versions[0], versions[1])
	}
	return versions[0]
}

// A user who installs only the adapter gets the library that it requires, which must have every released fix.
func TestAdapterRequiresTheLatestRelease(t *testing.T) {
	repository := publish(t)
	releases, err := gocmd.Releases(repository)
	if err != nil {
		t.Fatal(err)
	}
	latest := releases[len(releases)-1]

	t.Run("commit", func(t *testing.T) {
		version := requiredLibrary(t, repository, "HEAD")
		revision := version[strings.LastIndex(version, "-")+1:] // a tag, or the hash in a pseudo-version
		if _, err := output(repository, nil, "git", "merge-base", "--is-ancestor", revision, "HEAD"); err != nil {
			t.Fatalf("the adapter requires %s, which is not in the history; run .ci/raise-adapter\n%v", version, err)
		}
		if missing := run(t, repository, nil, "git", "rev-list", "--count", revision+".."+latest.Commit); missing != "0" {
			t.Errorf("the adapter requires %s, which lacks %s commits of %s; run .ci/raise-adapter",
				version, missing, latest.Version)
		}
	})

	t.Run("tag", func(t *testing.T) {
		run(t, repository, identity, "bash", ".ci/tag")
		tag := "adapter/" + latest.Version
		if got := requiredLibrary(t, repository, tag); got != latest.Version {
			t.Errorf("%s requires the library %s", tag, got)
		}
		changed := run(t, repository, nil, "git", "diff", "--name-only", latest.Commit, tag, "--", ":!adapter/*.mod")
		if changed != "" {
			t.Errorf("%s differs from the release in:\n%s", tag, changed)
		}
		if status := run(t, repository, nil, "git", "status", "--porcelain"); status != "" {
			t.Errorf("tagging has changed the clone:\n%s", status)
		}
	})
}
