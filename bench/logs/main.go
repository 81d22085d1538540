// Command logs runs the same tests on the write-ahead logs of several projects, each in its own program. It corrupts
// their files and counts the outcomes of recovery or, with -syncs, measures the cost of making entries durable.
//
//	cd bench/logs && go run . [-stride 1] [-markdown] [-json] [-out ../../docs/results/logs-compared.md]
//	cd bench/logs && go run . -syncs [-rounds 100] [-dir DIR]
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// logs lists the directories of the programs, this project's first.
var logs = []string{"seaworthy", "etcd", "tan", "raft-wal", "raft-boltdb", "tidwall"}

func main() {
	o := options{}
	flag.BoolVar(&o.syncs, "syncs", false, "measure syncs instead of corrupting files")
	flag.IntVar(&o.rounds, "rounds", 100, "with -syncs: how often each log is measured")
	flag.StringVar(&o.dir, "dir", "", "with -syncs: a directory on the disk to measure (default: that for temporary files)")
	flag.IntVar(&o.stride, "stride", 1, "try only every nth bit and length")
	flag.BoolVar(&o.markdown, "markdown", false, "print tables in Markdown")
	flag.BoolVar(&o.json, "json", false, "print JSON")
	flag.StringVar(&o.out, "out", "", "also write a Markdown page about corruption to this file")
	only := flag.String("only", strings.Join(logs, ","), "which logs")
	flag.Parse()
	o.logs = strings.Split(*only, ",")
	if err := o.run(); err != nil {
		fmt.Fprintln(os.Stderr, "logs:", err)
		os.Exit(1)
	}
}

type options struct {
	syncs, markdown, json bool
	rounds, stride        int
	dir, out              string
	logs                  []string
	bin                   string
}

func (o *options) run() error {
	bin, err := os.MkdirTemp("", "logs")
	if err != nil {
		return err
	}
	defer os.RemoveAll(bin)
	o.bin = bin
	if o.syncs {
		return o.measure()
	}
	if err := o.build(o.logs); err != nil {
		return err
	}
	var results []result
	for _, name := range o.logs {
		r, err := o.damage(name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		results = append(results, r)
	}
	if o.out != "" {
		if err := os.WriteFile(o.out, []byte(page(results, o.stride)), 0o644); err != nil {
			return err
		}
	}
	if o.json {
		return json.NewEncoder(os.Stdout).Encode(results)
	}
	for _, t := range tables(results) {
		fmt.Println(t.text(o.markdown))
	}
	fmt.Println(legend)
	return nil
}

const legend = `"Reports the loss" means that the log opens and reports that entries are missing, so that the replica can fetch them from its
peers. The columns after it count silent failures. "Term or vote lost" counts all such cases, whatever happened to the entries.`

func (o *options) build(programs []string) error {
	for _, p := range programs {
		c := exec.Command("go", "build", "-C", p, "-o", filepath.Join(o.bin, p), ".")
		c.Stderr = os.Stderr
		if err := c.Run(); err != nil {
			return fmt.Errorf("build %s (run this in the directory bench/logs): %w", p, err)
		}
	}
	return nil
}
