package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/format"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
)

const (
	module = "github.com/seaworthy-raft/seaworthy"
	// outDir is within the module, so that the tests can import internal packages, and the commands that simrun prints
	// work as they are. Git and patterns such as ./... ignore it. Its name is fixed, so that the build cache stays
	// valid.
	outDir = ".cache/mixed"

	kvdDir      = "cmd/kvd"
	programsDir = "verify/mixed/programs"
)

// link writes the directories old and new below outDir, and the tests that use both.
func link(root string, older, newer build) error {
	out := filepath.Join(root, outDir)
	return errors.Join(older.write(root, "old"), newer.write(root, "new"),
		writeFile(filepath.Join(out, "mixed_test.go"), fmt.Appendf(nil, testsSource, module, outDir)))
}

// write writes a build to a directory below outDir.
func (b build) write(root, dir string) error {
	own := path.Join(module, outDir, dir)
	c := copier{to: filepath.Join(root, outDir, dir), module: own, commit: b.files}
	today := os.DirFS(root)

	var err error
	if b.files == nil {
		c.module = module
		err = c.copy(today, kvdDir)
	} else {
		// Both builds run today's programs, in place of any that the commit has.
		err = errors.Join(
			c.copy(b.files, "."),
			os.RemoveAll(filepath.Join(c.to, programsDir)),
			c.copy(today, programsDir))
	}

	source := fmt.Appendf(nil, buildSource, module, own, c.module, b.name)
	return errors.Join(err,
		writeFile(filepath.Join(c.to, kvdDir, "linked.go"), []byte(kvdSource)),
		writeFile(filepath.Join(c.to, "build", "build.go"), source))
}

// A copier copies source to a directory, and makes it import the library's packages from below another path.
type copier struct {
	to, module string
	commit     fs.FS // the files of that library, or nil for the working tree
}

var (
	// importLine matches the beginning of an import of the library, in formatted source.
	importLine  = regexp.MustCompile(`(?m)^(import |\t)(\S+ )?"` + regexp.QuoteMeta(module) + `/`)
	packageMain = regexp.MustCompile(`(?m)^package main$`)
)

// copy copies the packages in and below dir, without their tests. It leaves out the other modules.
func (c copier) copy(from fs.FS, dir string) error {
	return fs.WalkDir(from, dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			_, missing := fs.Stat(from, path.Join(name, "go.mod"))
			if name != "." && (missing == nil || d.Name() == "testdata") {
				return fs.SkipDir
			}
			return nil
		}
		// The root has go.mod, which would make the copy a module of its own, and no package that a program needs.
		if path.Dir(name) == "." || strings.HasSuffix(name, "_test.go") {
			return nil
		}

		content, err := fs.ReadFile(from, name)
		if err == nil && path.Ext(name) == ".go" {
			content, err = c.rewrite(name, content)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return writeFile(filepath.Join(c.to, filepath.FromSlash(name)), content)
	})
}

// rewrite changes the imports of a file, and turns kvd into a package that can be imported. It formats the result,
// because gofmt also checks outDir.
func (c copier) rewrite(name string, source []byte) ([]byte, error) {
	if path.Dir(name) == kvdDir {
		source = packageMain.ReplaceAll(source, []byte("package kvd"))
	}
	if !bytes.Contains(source, []byte(module)) {
		return source, nil
	}
	if c.commit != nil {
		source = gocmd.AdaptImports(source, c.commit)
	}
	return format.Source(importLine.ReplaceAll(source, []byte(`$1$2"`+c.module+"/")))
}

func writeFile(name string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, content, 0o644)
}

const kvdSource = `package kvd

// Run runs a command of kvd.
var Run = program.Run
`

// buildSource needs the module, the import path of the copy, that of the build's library, and the build's name.
const buildSource = `// Package build has the programs of one build.
package build

import kvd "%[2]s/cmd/kvd"
import "%[3]s/verify/mixed/programs"
import "%[1]s/verify/mixed"

func init() { programs.UseSmallSegments() }

var Build = &mixed.Build{
	Name:          %[4]q,
	Store:         kvd.Run,
	Service:       programs.RunService,
	StoreClient:   func(addresses ...string) (mixed.Client, error) { return programs.NewStoreClient(addresses...) },
	ServiceClient: func(addresses ...string) (mixed.Client, error) { return programs.NewServiceClient(addresses...) },
	Host:          func(dir, address string) (mixed.Host, error) { return programs.StartHost(dir, address) },
}
`

// testsSource needs the module and outDir.
const testsSource = `package mixed_test

import (
	"testing"

	newer "%[1]s/%[2]s/new/build"
	older "%[1]s/%[2]s/old/build"
	"%[1]s/verify/mixed"
	"%[1]s/progsim"
)

func simulate(t *testing.T, setup func(*progsim.World, mixed.Builds)) {
	progsim.Run(t, 10, func(w *progsim.World) { setup(w, mixed.Builds{Old: older.Build, New: newer.Build}) })
}

func TestStore(t *testing.T)   { simulate(t, mixed.Store) }
func TestService(t *testing.T) { simulate(t, mixed.Service) }
func TestGroups(t *testing.T)  { simulate(t, mixed.Groups) }
`
