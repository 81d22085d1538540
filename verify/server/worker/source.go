package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
	"github.com/seaworthy-raft/seaworthy/internal/host/buildinfo"
)

const module = "github.com/seaworthy-raft/seaworthy"

// ErrNoSource means that the go command is missing, or cannot get the source of this module or of its dependencies.
var ErrNoSource = errors.New("the simulation of the server is built from source")

// buildDir returns the root of the module in which to build the worker, and the flags that the go command needs there.
// It may write to tmp.
func buildDir(ctx context.Context, tmp string) (dir string, flags []string, err error) {
	dir, err = sourceDir(ctx)
	if err != nil {
		return "", nil, err
	}
	cache, err := gocmd.Run(ctx, dir, nil, "env", "GOMODCACHE")
	if err != nil {
		return "", nil, fmt.Errorf("%w, which needs a go command that works in %s: %w", ErrNoSource, dir, err)
	}

	// The go command refuses overlays inside the module cache. With -trimpath, neither the build cache nor the worker
	// depends on the place of the copy.
	if inside, err := filepath.Rel(string(bytes.TrimSpace(cache)), dir); err == nil && filepath.IsLocal(inside) {
		copied := filepath.Join(tmp, "source")
		if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
			return "", nil, err
		}
		dir, flags = copied, []string{"-trimpath"}
	}

	// This downloads the dependencies, so that a missing one is not taken for an error in the source.
	if _, err := gocmd.Run(ctx, dir, nil, "list", "-deps", "-f", "{{.Name}}", workerPackage); err != nil {
		return "", nil, fmt.Errorf("%w, which needs the dependencies of seaworthy; check GOPROXY: %w", ErrNoSource, err)
	}
	return dir, flags, nil
}

// sourceDir returns the root of this module's source. That is the first of these:
//
//   - the checkout that holds the current directory;
//   - the directory from which this program was built;
//   - a download of this program's version;
//   - the copy that the current module requires, which serves a program whose own version is not published.
func sourceDir(ctx context.Context) (string, error) {
	if _, err := exec.LookPath("go"); err != nil {
		return "", fmt.Errorf("%w, which needs Go; install it, and put the go command on the PATH", ErrNoSource)
	}

	here := moduleAt(ctx, ".")
	if here.Main {
		return here.Dir, nil
	}

	// After a build with -trimpath, this is an import path.
	if _, self, _, _ := runtime.Caller(0); filepath.IsAbs(self) {
		if built := moduleAt(ctx, filepath.Dir(self)); built.Main {
			return built.Dir, nil
		}
	}

	dir, err := download(ctx, buildinfo.Version())
	if err == nil {
		return dir, nil
	}
	if here.Dir != "" {
		return here.Dir, nil
	}
	return "", fmt.Errorf("%w, but %w\nRun this command in a checkout of seaworthy, or in a module that requires it, "+
		"or set GOPROXY or GOPRIVATE so that the go command can download it", ErrNoSource, err)
}

// listedModule is part of what the go command prints about a module.
type listedModule struct {
	Dir  string
	Main bool
}

// moduleAt returns this module as the go command sees it in dir. The result is zero if it has no source there.
func moduleAt(ctx context.Context, dir string) (m listedModule) {
	// Listing a package, unlike listing its module, downloads the source. GOFLAGS must not let that add a requirement to a
	// user's module.
	out, err := gocmd.Run(ctx, dir, nil, "list", "-mod=readonly", "-find", "-json=Module", workerPackage)
	var listed struct{ Module listedModule }
	if err != nil || json.Unmarshal(out, &listed) != nil {
		return listedModule{}
	}
	return listed.Module
}

// download returns the directory of a version of this module in the module cache.
func download(ctx context.Context, version string) (string, error) {
	if version == "devel" || strings.HasSuffix(version, "+dirty") {
		return "", errors.New("this program was not built from a version that can be downloaded")
	}

	// Outside any module, the go command neither reads nor changes the user's go.mod and go.sum.
	outside, err := os.MkdirTemp("", "download")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(outside)

	query, env := module+"@"+version, []string{"GOWORK=off"}
	var out []byte
	if _, err = gocmd.Run(ctx, outside, env, "mod", "download", query); err == nil {
		out, err = gocmd.Run(ctx, outside, env, "mod", "download", "-json", query) // this form prints no errors
	}
	var m listedModule
	if err == nil {
		err = json.Unmarshal(out, &m)
	}
	if err != nil {
		return "", fmt.Errorf("version %s cannot be downloaded: %w", version, err)
	}
	return m.Dir, nil
}
