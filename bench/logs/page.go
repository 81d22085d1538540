package main

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
)

// page returns the text of docs/results/logs-compared.md.
func page(results []result, stride int) string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Write-ahead logs under corruption

A disk may return corrupt data, and a power loss may tear a write. This page shows how the logs of several projects handle
both when they recover at startup. %[1]smake -C bench damage-page%[1]s generates the page in a few minutes; %[1]smake -C bench damage%[1]s only prints
the tables, and breaks each count down by outcome.

## What is compared

`, "`")
	for _, r := range results {
		versions := strings.Join(r.Versions, ", ")
		if versions == "" {
			versions = "the log of this repository, package `wal`"
		}
		fmt.Fprintf(&b, "- **%s**: %s.\n  %s\n", r.Log, versions, notes[r.Log])
	}
	fmt.Fprintf(&b, `
## Method

All logs get the same treatment. %d entries of 50 to 413 bytes are appended, each with its own fsync, so all are acknowledged.
The files are copied while the log is still open, as a crash would leave them. One file is then damaged in one way, and the log
is recovered as its documentation says, or as the project's own server does it: etcd repairs its log at most once. All entries
are read back and compared with those that were written, as are the term and vote if the log stores them.

- Corruption is applied to the file that receives the entries, up to its last nonzero byte: to each bit, each 512-byte sector,
  each 4 KiB block, and each truncated length. "Another file" is any file that did not change when the last entry was saved.
- For a power loss, one more entry of 2,600 bytes is written, and only parts of that write survive. It was not acknowledged, so
  recovery may drop it or keep it, but must succeed and find the other %[1]d. Synced bytes stay intact, even in the same sector.
  A growing file may get its new length before its new contents; whether that happens depends on the file system.
- An error, a panic, a process exit, or a recovery that takes more than half a second counts as refused. Recovery usually takes
  less than a millisecond.
- Preallocated files have %[2]d KiB here, instead of the usual 16 or 64 MiB. A sample of etcd and raft-wal with 64 MiB had the
  same outcomes.
- Some counts for raft-boltdb, and for raft-wal's other file, which is also a bbolt file, vary slightly from run to run.%[3]s

## Limits

This tests one replica's log, without a cluster. In a cluster the other replicas still have what one has lost. But a replica
that is unaware of its loss continues to vote and to count toward quorums as if it had the entries. These tests do not show
how often disks fail in these ways. Logs differ in size and in how much of a file they use, so compare the kinds of outcome
rather than small differences between counts.

`, trial.Saved, trial.FileBytes>>10, strided(stride))
	for i, t := range tables(results)[:2] { // the summaries
		switch i {
		case 0:
			fmt.Fprintf(&b, "## Corruption\n\n%s.\nRecoveries that were refused, or that reported the loss, are not counted.\n\n", t.title)
		case 1:
			fmt.Fprintf(&b, "## Power loss\n\n%s.\n\n", t.title)
		}
		t.title = ""
		b.WriteString(strings.TrimLeft(t.text(true), "\n") + "\n")
	}
	return strings.TrimRight(b.String(), "\n") + "\n"
}

func strided(n int) string {
	if n == 1 {
		return ""
	}
	return fmt.Sprintf("\n- Of bits and lengths, only one in %d was tried.", n)
}

// notes describes what each log guarantees about corruption.
var notes = map[string]string{
	"seaworthy": "Any one damaged sector of a write is rebuilt. If the log was not closed, larger damage at its end looks like a\n" +
		"  torn write, and is treated as one.",
	"etcd": "The log of etcd's server. It has checksums, and recovery truncates what looks like a torn write.",
	"tan":  "The log of dragonboat. It has checksums, and recovery skips what looks like a torn write.",
	"raft-wal": "Its README leaves silent corruption to the hardware and the file system. Its checksums serve to detect torn\n" +
		"  writes, and are not checked when an entry is read.",
	"raft-boltdb": "A B+ tree that never writes over pages in use. Its two meta pages have checksums, the others have none. The\n" +
		"  file has old pages too, where damage does no harm.",
	"tidwall": "A general-purpose log, without term and vote. Its format has no checksums.",
}
