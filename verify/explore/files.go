package explore

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
)

// subdirectory is where a search's files go, below the output directory.
const subdirectory = "explore"

// SaveScript writes the script of the result's counterexample below dir, and sets r.File. It never replaces a file.
func (r *Result) SaveScript(dir string) error {
	dir = filepath.Join(dir, subdirectory)
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	for n := 1; ; n++ {
		name := filepath.Join(dir, r.Scope+".txt")
		if n > 1 {
			name = filepath.Join(dir, fmt.Sprintf("%s.%d.txt", r.Scope, n))
		}
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
		if errors.Is(err, fs.ErrExist) {
			if old, _ := os.ReadFile(name); string(old) != r.Counterexample.Script {
				continue
			}
		} else if err != nil {
			return err
		} else if _, err := f.WriteString(r.Counterexample.Script); errors.Join(err, f.Close()) != nil {
			return fmt.Errorf("cannot write %s", name)
		}
		r.File = name
		return nil
	}
}

// Checkpoint holds the results of one shard of a search. A shard takes whole scopes, so an unfinished scope starts
// over.
type Checkpoint struct {
	Version int `json:"explore_version"`
	// Search identifies the program and all scopes with their bounds. Only checkpoints of one search can be merged.
	Search  string    `json:"search"`
	Scopes  []string  `json:"scopes"` // of all shards
	Results []*Result `json:"results"`

	file string
}

const checkpointVersion = 1

// OpenCheckpoint returns the checkpoint of shard number (from 1) of shards below dir. It has the results of the scopes
// that the same search has exhausted there before.
func OpenCheckpoint(dir string, number, shards uint64, scopes []Scope, plain Plain) (*Checkpoint, error) {
	name, err := os.Executable()
	if err != nil {
		return nil, err
	}
	program, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	c := &Checkpoint{Version: checkpointVersion, Results: []*Result{},
		Search: fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(program, "%#v %#v", scopes, plain))),
		file:   filepath.Join(dir, subdirectory, fmt.Sprintf("shard-%d-of-%d.json", number, shards))}
	for i := range scopes {
		c.Scopes = append(c.Scopes, scopes[i].Name)
	}
	err = cli.CheckOutputFile(c.file, "a checkpoint of simrun explore", func(content []byte) bool {
		old, err := decodeCheckpoint(content)
		if err == nil && old.Search == c.Search {
			c.Results = slices.DeleteFunc(old.Results, func(r *Result) bool { return r.Outcome != Exhausted })
		}
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	return c, c.save()
}

// Add records a result on the disk.
func (c *Checkpoint) Add(r *Result) error {
	c.Results = append(c.Results, r)
	return c.save()
}

func (c *Checkpoint) save() error {
	return cli.ReplaceFile(c.file, func(w io.Writer) error { return json.NewEncoder(w).Encode(c) })
}

func decodeCheckpoint(data []byte) (*Checkpoint, error) {
	var c Checkpoint
	if err := json.Unmarshal(data, &c); err != nil {
		return nil, err
	}
	if c.Version != checkpointVersion {
		return nil, fmt.Errorf("its version is %d, not %d", c.Version, checkpointVersion)
	}
	invalid := func(r *Result) bool { return r == nil || (r.Outcome == Violated) != (r.Counterexample != nil) }
	if len(c.Scopes) == 0 || slices.ContainsFunc(c.Results, invalid) {
		return nil, errors.New("it lacks its scopes or a result")
	}
	return &c, nil
}

// Merge reads the checkpoints below dir. It returns the names of all scopes of their search, and the results that there
// are, in that order.
func Merge(dir string) (scopes []string, results []*Result, err error) {
	dir = filepath.Join(dir, subdirectory)
	names, _ := fs.Glob(os.DirFS(dir), "shard-*-of-*.json") // the pattern is valid
	if len(names) == 0 {
		return nil, nil, fmt.Errorf("%s has no checkpoints; name the --out of simrun explore --shard", dir)
	}
	var first *Checkpoint
	for _, name := range names {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, nil, err
		}
		c, err := decodeCheckpoint(data)
		if err != nil {
			return nil, nil, fmt.Errorf("%s is not a checkpoint: %w", filepath.Join(dir, name), err)
		}
		if first == nil {
			first = c
		}
		if c.Search != first.Search {
			return nil, nil, fmt.Errorf("%s and %s in %s are of different builds or scopes; remove the outdated ones", names[0], name, dir)
		}
		results = append(results, c.Results...)
	}
	// Runs with different numbers of shards may have searched a scope more than once. Keep the most decisive result.
	order := []Outcome{Incomplete, Exhausted, Violated}
	results = slices.DeleteFunc(results, func(r *Result) bool { return !slices.Contains(first.Scopes, r.Scope) })
	slices.SortStableFunc(results, func(a, b *Result) int {
		if a.Scope != b.Scope {
			return slices.Index(first.Scopes, a.Scope) - slices.Index(first.Scopes, b.Scope)
		}
		return slices.Index(order, b.Outcome) - slices.Index(order, a.Outcome)
	})
	return first.Scopes, slices.CompactFunc(results, func(a, b *Result) bool { return a.Scope == b.Scope }), nil
}
