// Package patchset measures how soon a deterministic simulation finds each of a set of mistakes, in one build.
//
// Every function that a patch changes gets the patched body too, behind a run-time switch. The original body gets
// probes, which record whether a run reaches the change. Each seed runs once with all patches off, and again with a
// patch only if its probes say that the run could differ. A hunt is still charged for every seed, so it reports what a
// plain hunt in a build with that one patch would cost.
package patchset

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
)

// Patch is a mistake in one file.
type Patch struct {
	// File is relative to the module's root, and Text is its content with the mistake.
	File string
	Text []byte
}

// Run is the result of one seed.
type Run struct {
	// Property is the violated property, or empty if there is none.
	Property, Detail string
	// Hash identifies the run's behavior, provided that the program is deterministic, which Exact reports.
	Hash  uint64
	Exact bool
	CPU   time.Duration
}

// A Program runs one seed in a new process, with env added to its environment. It must be safe for concurrent use.
type Program func(ctx context.Context, seed uint64, env ...string) (Run, error)

// A Builder builds the simulation into dir. replace maps source files to their replacements. The error must include the
// compiler's messages.
type Builder func(ctx context.Context, dir string, replace map[string]string) (Program, error)

// Set is a simulation that was built with a set of patches. It is safe for concurrent use.
type Set struct {
	root, tmp string
	builder   Builder
	patches   []Patch
	unmerged  []error // for each patch, why it needs a build of its own, or nil
	merged    Program

	mu    sync.Mutex
	clean map[uint64]func() (cleanRun, error) // by seed
}

// Build builds the module at root with all the patches that can be merged. The absolute directory tmp must outlive the
// Set.
func Build(ctx context.Context, root, tmp string, patches []Patch, builder Builder) (*Set, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	module, err := gocmd.Run(ctx, root, []string{"GOWORK=off"}, "list", "-m")
	if err != nil {
		return nil, err
	}

	s := &Set{
		root:     root,
		tmp:      tmp,
		builder:  builder,
		patches:  patches,
		unmerged: make([]error, len(patches)),
		clean:    map[uint64]func() (cleanRun, error){},
	}
	for {
		s.merged, err = s.build(ctx, s.merge(strings.TrimSpace(string(module))))
		if err == nil {
			return s, nil
		}
		if !s.excludeRejected(err) {
			return nil, err
		}
	}
}

// Merge is like Build, for a caller that runs the program itself. It calls build, with a map from source files to their
// replacements, until the program compiles. For each patch it returns the environment variable that turns the patch on,
// as NAME=value, or "" if the patch needs a build of its own.
func Merge(ctx context.Context, root, tmp string, patches []Patch, build func(map[string]string) error) ([]string, error) {
	s, err := Build(ctx, root, tmp, patches, func(_ context.Context, _ string, replace map[string]string) (Program, error) {
		return nil, build(replace)
	})
	if err != nil {
		return nil, err
	}

	switches := make([]string, len(patches))
	for i := range patches {
		if s.unmerged[i] == nil {
			switches[i] = switchOn(i)
		}
	}
	return switches, nil
}

// merge returns the contents of the merged files by name, and records which patches it had to leave out.
func (s *Set) merge(module string) map[string]string {
	files := map[string]*mergedFile{}
	for i := range s.patches {
		if s.unmerged[i] == nil {
			s.unmerged[i] = s.mergePatch(files, i)
		}
	}

	texts := map[string]string{switchDir + "/switch.go": fmt.Sprintf(switchSource, len(s.patches))}
	for name, file := range files {
		if len(file.insertions) > 0 {
			texts[name] = file.render(module + "/" + switchDir)
		}
	}
	return texts
}

func (s *Set) mergePatch(files map[string]*mergedFile, number int) error {
	p := s.patches[number]
	name := filepath.Join(s.root, p.File)
	if filepath.Ext(name) != ".go" {
		return errors.New("it does not change a Go file")
	}

	if files[p.File] == nil {
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		original, err := parse(name, text)
		if err != nil {
			return err
		}
		files[p.File] = &mergedFile{original: original}
	}

	patched, err := parse(name, p.Text)
	if err != nil {
		return err
	}
	return files[p.File].add(number, patched)
}

// excludeRejected leaves out the patches to the files that a failed build names. It reports whether there were any.
func (s *Set) excludeRejected(failure error) bool {
	excluded := false
	for line := range strings.Lines(failure.Error()) {
		for i, p := range s.patches {
			if s.unmerged[i] == nil && strings.Contains(filepath.ToSlash(line), p.File+":") {
				s.unmerged[i] = fmt.Errorf("the merged file does not compile: %s", strings.TrimSpace(line))
				excluded = true
			}
		}
	}
	return excluded
}

// build builds the simulation with texts in place of the named files.
func (s *Set) build(ctx context.Context, texts map[string]string) (Program, error) {
	dir, err := os.MkdirTemp(s.tmp, "build")
	if err != nil {
		return nil, err
	}

	replace := map[string]string{}
	for name, text := range texts {
		copied := filepath.Join(dir, "src", name)
		if err := os.MkdirAll(filepath.Dir(copied), 0o755); err != nil {
			return nil, err
		}
		if err := os.WriteFile(copied, []byte(text), 0o644); err != nil {
			return nil, err
		}
		replace[filepath.Join(s.root, name)] = copied
	}
	return s.builder(ctx, dir, replace)
}
