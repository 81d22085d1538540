package mutation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/pool"
)

// baselines builds each program and measures each check when a mutant first needs it. It is safe for concurrent use.
type baselines struct {
	s *Source
	// dir keeps the measurements for other shards and later runs on the same code.
	dir string
	log io.Writer

	core, server lazy[simulator]
	checks       sync.Map // from the name of a check to a *lazy[*baseline]
	suites       sync.Map // from an import path to a *lazy[measuredSuite]
}

type measuredSuite struct {
	*suite
	tests []*baseline // quickest first
}

// of returns the baseline of the check that has a name within a group.
func (b *baselines) of(ctx context.Context, group, name string, c check) (*baseline, error) {
	entry, _ := b.checks.LoadOrStore(group+" "+name, new(lazy[*baseline]))
	return entry.(*lazy[*baseline]).get(func() (*baseline, error) {
		file := filepath.Join(b.dir, url.QueryEscape(group+" "+name)+".json")
		saved := new(baseline)
		text, err := os.ReadFile(file)
		if err == nil && json.Unmarshal(text, saved) == nil && len(saved.Reached) == b.s.numbers/8+1 {
			return saved, nil
		}

		measured, err := b.s.measure(ctx, name, c)
		if err != nil {
			return nil, err
		}
		if measured.Failure != "" { // it is not saved, so that the next run tries again
			fmt.Fprintf(b.log, "%s %s is left out, because it fails without a mutant: %s\n", group, name, measured.Failure)
			return measured, nil
		}
		return measured, cli.ReplaceFile(file, func(w io.Writer) error { return json.NewEncoder(w).Encode(measured) })
	})
}

// suite returns the tests of a package with their baselines.
func (b *baselines) suite(ctx context.Context, p *goPackage) (measuredSuite, error) {
	entry, _ := b.suites.LoadOrStore(p.ImportPath, new(lazy[measuredSuite]))
	return entry.(*lazy[measuredSuite]).get(func() (m measuredSuite, err error) {
		fmt.Fprintf(b.log, "finding out what each test of %s reaches\n", p.dir)
		m.suite, err = b.s.buildSuite(ctx, p)
		if err != nil {
			return m, err
		}

		m.tests = make([]*baseline, len(m.names))
		pool.Run(ctx, pool.Options{Jobs: uint64(len(m.names))}, func(i uint64) (err error) {
			m.tests[i], err = b.of(ctx, p.dir, m.names[i], m.only(m.names[i]))
			return err
		}, func(_ uint64, failed error) (more bool) {
			err = failed
			return failed == nil
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return m, err
		}
		slices.SortStableFunc(m.tests, func(a, b *baseline) int { return cmp.Compare(a.Elapsed, b.Elapsed) })
		return m, nil
	})
}

// digest identifies the places together with all Go files and test scripts of the module, and so what the checks do.
func (s *Source) digest() (string, error) {
	sum := sha256.New()
	for i := range s.Places {
		fmt.Fprintln(sum, s.Places[i].ID, s.Places[i].number)
	}
	fmt.Fprintln(sum, os.Getenv("SEAWORTHY_SLOW"), os.Getenv("SEAWORTHY_FULL"))

	root := os.DirFS(s.root)
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && strings.HasPrefix(entry.Name(), "."):
			return fs.SkipDir
		case !entry.Type().IsRegular() || !(strings.HasSuffix(name, ".go") || strings.Contains(name, "/testdata/")):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		fmt.Fprintf(sum, "%s %x\n", name, sha256.Sum256(text))
		if errors.Is(err, fs.ErrNotExist) { // an editor's temporary file
			return nil
		}
		return err
	})
	return fmt.Sprintf("%.8x", sum.Sum(nil)), err
}
