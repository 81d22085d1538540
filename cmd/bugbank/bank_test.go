package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/verify/bugbank"
)

func TestBankNeedsNoManifest(t *testing.T) {
	t.Chdir(filepath.Join("..", ".."))
	diff, err := os.ReadFile(filepath.Join(bugbank.Dir, "B040.patch"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "Mine-1.patch"), diff, 0o644); err != nil {
		t.Fatal(err)
	}

	var got []*bugbank.Bug
	err = withAnyBank(dir, nil, func(bugs []*bugbank.Bug, tmp string) error {
		got = bugs
		_, err := bugs[0].Overlay(tmp)
		return err
	})
	anyViolation := bugbank.Check{Verdict: "liveness", Property: "Any"}
	if err != nil || len(got) != 1 || got[0].ID != "Mine-1" || !got[0].Expected(anyViolation) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if files, _ := os.ReadDir(dir); len(files) != 1 {
		t.Errorf("the directory now has %v", files)
	}
}
