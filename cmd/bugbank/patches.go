package main

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/verify/bugbank"
	"github.com/seaworthy-raft/seaworthy/verify/patchset"
)

// selectPatches returns the named IDs, or those of all files ID.patch in dir if there are no names.
func selectPatches(dir string, names []string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("%w (run bugbank at the root of the module)", err)
	}
	var ids []string
	for _, entry := range entries {
		if id, ok := strings.CutSuffix(entry.Name(), ".patch"); ok {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("%s has no files named *.patch", dir)
	}
	if len(names) == 0 {
		return ids, nil
	}

	for _, name := range names {
		if !slices.Contains(ids, name) {
			return nil, fmt.Errorf("the bank has no row %q", name)
		}
	}
	return names, nil
}

// sampleIDs returns up to n of the IDs, sorted. It takes those with the lowest hashes, so a new row in the bank
// displaces at most one member of the sample.
func sampleIDs(ids []string, n int) []string {
	ranked := slices.SortedFunc(slices.Values(ids), func(a, b string) int {
		x := sha256.Sum256([]byte(a))
		y := sha256.Sum256([]byte(b))
		return bytes.Compare(x[:], y[:])
	})
	return slices.Sorted(slices.Values(ranked[:min(n, len(ranked))]))
}

// loadPatch applies a patch from dir to the module in the current directory, in memory.
func loadPatch(dir, id string) (patchset.Patch, error) {
	diff, err := os.ReadFile(filepath.Join(dir, id+".patch"))
	if err != nil {
		return patchset.Patch{}, err
	}
	parsed, err := bugbank.ParsePatch(diff)
	if err != nil {
		return patchset.Patch{}, err
	}
	if len(parsed.Files) != 1 {
		return patchset.Patch{}, fmt.Errorf("it changes %d files, want one", len(parsed.Files))
	}

	file := parsed.Files[0]
	original, err := os.ReadFile(filepath.FromSlash(file.Name))
	if err != nil {
		return patchset.Patch{}, err
	}
	text, err := file.Apply(original)
	return patchset.Patch{File: file.Name, Text: text}, err
}
