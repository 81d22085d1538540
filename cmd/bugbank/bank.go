package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/verify/bugbank"
)

const manifestName = "manifest.json"

// plainSeeds is the default number of seeds for a patch that no manifest describes.
const plainSeeds = 2000

// bankFlag adds the flag --bank to a command.
func bankFlag(cmd *cobra.Command) (dir *string) {
	return cmd.Flags().String("bank", filepath.FromSlash(bugbank.Dir),
		"the `directory` with the patches; it needs no manifest")
}

// withAnyBank is like withBugsOf, but dir may also hold only files ID.patch. Any violation then counts as a find.
func withAnyBank(dir string, names []string, use func(bugs []*bugbank.Bug, tmp string) error) error {
	_, err := os.Stat(filepath.Join(dir, manifestName))
	if !errors.Is(err, fs.ErrNotExist) {
		return withBugsOf(dir, names, use)
	}

	ids, err := selectPatches(dir, names)
	if err != nil {
		return err
	}
	described, err := os.MkdirTemp("", "bugbank-")
	if err != nil {
		return cli.Internal(err)
	}
	defer os.RemoveAll(described)

	if err := describePatches(described, dir, ids); err != nil {
		return cli.Internal(err)
	}
	return withBugsOf(described, ids, use)
}

// describePatches copies patches to the directory bank, and writes a manifest for them there.
func describePatches(bank, from string, ids []string) error {
	var anyViolation []bugbank.Check
	for _, v := range []sim.Verdict{sim.Safety, sim.Linearizability, sim.Liveness, sim.Panic} {
		anyViolation = append(anyViolation, bugbank.Check{Verdict: v.String()})
	}

	var rows []bugbank.Bug
	for _, id := range ids {
		name := id + ".patch"
		patch, err := loadPatch(from, id)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		diff, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(bank, name), diff, 0o644); err != nil {
			return err
		}
		rows = append(rows, bugbank.Bug{ID: id, Layer: patch.File, Mutation: "See " + name + ".", Difficulty: "medium",
			Expect: anyViolation, Seeds: plainSeeds, Patch: name, File: patch.File})
	}

	manifest, err := json.Marshal(map[string][]bugbank.Bug{"rows": rows})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(bank, manifestName), manifest, 0o644)
}
