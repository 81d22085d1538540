package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// reportFooter matches the last paragraph of a report, including those of earlier releases.
var reportFooter = regexp.MustCompile(`<p>Made by [^<]* Trace hash [0-9a-f]{16}\.</p>`)

func checkReportFile(name string) error {
	return cli.CheckOutputFile(name, "a simrun report", reportFooter.Match)
}

// checkShrinkDir returns an error unless the result of shrinking the run in the directory input may be written to dir.
// It may replace an earlier result of shrinking, but neither its input nor another original failure.
func checkShrinkDir(dir, input string) error {
	dirInfo, err := os.Stat(dir)
	if err != nil {
		return nil
	}
	if inputInfo, err := os.Stat(input); err == nil && os.SameFile(dirInfo, inputInfo) {
		return fmt.Errorf("refusing to overwrite %s, which holds the run to shrink; choose another --out", dir)
	}
	if err := cli.CheckRunDir(dir); err != nil {
		return fmt.Errorf("%w; choose another --out", err)
	}
	// An interrupted write leaves no origin, so the default name identifies a result too.
	if _, shrunk := hunt.ReadOrigin(dir); shrunk || filepath.Base(dir) == hunt.SmallName {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, "repro.json")); err == nil {
		return fmt.Errorf("refusing to overwrite %s, which holds another failure; choose another --out", dir)
	}
	return nil
}
