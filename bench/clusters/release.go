package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
)

// release returns the contestant for an earlier release of seaworthy.
func release(name, commit string) contestant {
	return contestant{
		name:     name,
		settings: "package `server` of that release, under today's benchmark",
		commit:   commit,
		start:    startSeaworthy,
	}
}

// fromToday lists the benchmark and the helpers that it imports, which a release lacks or has at other paths. The server of
// v0.10.0 imports none of them.
var fromToday = []string{"bench/clusters", "internal/cli", "internal/host", "internal/testutil"}

// program returns the build of this benchmark that measures the contestant. For a release, it compiles the source in the
// working directory against that commit, below dir.
func (c contestant) program(ctx context.Context, dir string) (string, error) {
	if c.commit == "" {
		return os.Executable()
	}

	files, err := gocmd.CommitFiles(ctx, ".", c.commit)
	if err != nil {
		return "", err
	}
	root := filepath.Join(dir, c.commit)
	if err := os.CopyFS(root, files); err != nil {
		return "", err
	}
	for _, dir := range fromToday {
		if err := os.RemoveAll(filepath.Join(root, dir)); err != nil {
			return "", err
		}
		if err := os.CopyFS(filepath.Join(root, dir), os.DirFS(filepath.Join("..", "..", dir))); err != nil {
			return "", err
		}
	}

	program := filepath.Join(root, "clusters.exe")
	_, err = gocmd.Run(ctx, filepath.Join(root, "bench", "clusters"), nil, "build", "-o", program, ".")
	return program, err
}
