package main

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

func (p *program) verify(path string) error {
	refusal, err := checkLogID(path)
	if err != nil {
		return err
	}
	if refusal != nil {
		p.code = exitRefused
		if p.json {
			return p.line(verdictLine{"verdict", refusal, p.code})
		}
		fmt.Fprintf(p.out, "%s: the replica would refuse to start.\n  next       %s\n", cli.Printable(path), cli.Harmless(refusal.Next))
		return nil
	}

	return p.read(path, func(dir vfs.Dir) error {
		v, err := wal.Verify(dir)
		if err != nil {
			return err
		}
		switch v.Start {
		case wal.StartMends:
			p.code = exitDamage
		case wal.StartRefuses:
			p.code = exitRefused
		}
		if p.json {
			return p.line(verdictLine{"verdict", v, p.code})
		}
		p.verdict(cli.Printable(path), v)
		return nil
	})
}

// verdict prints a verdict as text.
func (p *program) verdict(path string, v *wal.Verdict) {
	say := func(format string, args ...any) { fmt.Fprintln(p.out, cli.Harmless(fmt.Sprintf(format, args...))) }
	switch {
	case v.Start == wal.StartFine:
		say("%s: no damage found. The replica can start.", path)
	case v.Start == wal.StartMends && v.Missing != "":
		say("%s: entries are missing. The replica can start safely, but needs a leader to get them.", path)
	case v.Start == wal.StartMends:
		say("%s: damage found, which recovery will repair at startup. Nothing is missing.", path)
	case v.Boot == 0 && len(v.Damage) == 0:
		say("%s: no replica has run here. Only a new replica can start in this directory.", path)
	default:
		say("%s: the replica would refuse to start.", path)
	}
	if v.Boot > 0 {
		say("  term       %d, %s", v.Term, vote(v))
		say("  boot       %d", v.Boot)
	}
	if v.Boot > 0 && v.Start != wal.StartRefuses {
		say("  committed  up to %d at least", v.Commit)
		say("  log        %s; %s, %s in total", entries(v), english.Plural(int(v.Segments), "segment", ""), humanize.IBytes(uint64(v.LogBytes)))
		if v.Snapshot == nil {
			say("  snapshot   none")
		} else {
			say("  snapshot   %s", snapshot(v.Snapshot))
		}
	}
	if v.Missing == wal.UnknownEntry {
		say("  missing    acknowledged entries, and their IDs too: this replica does not vote until a leader has brought it up to date")
	} else if v.Missing != "" {
		say("  missing    entries up to %s: until they are recovered, this replica does not count towards commits", v.Missing)
	}
	if v.Missing != "" {
		say("             if the other replicas cannot elect a leader without it, the cluster needs recover")
	}
	for _, d := range v.Damage {
		say("  damaged    %s at %d: %s; %s", d.File, d.Offset, d.What, d.Remedy)
	}
	if len(v.Kept) > 0 {
		say("  kept       %s: quarantined; the replica removes damaged files once nothing is missing", strings.Join(v.Kept, ", "))
	}
	if v.Next != "" {
		say("  next       %s", v.Next)
	}
}

func vote(v *wal.Verdict) string {
	if v.Vote == 0 {
		return "no vote"
	}
	return fmt.Sprintf("vote for r%d", v.Vote)
}

func entries(v *wal.Verdict) string {
	switch {
	case v.Dropped > 0:
		return fmt.Sprintf("no entries; recovery drops %s that the snapshot replaces", english.Plural(v.Dropped, "entry", ""))
	case v.LastIndex == 0:
		return "no entries"
	}
	return fmt.Sprintf("entries %d to %d", v.FirstIndex, v.LastIndex)
}

func snapshot(f *wal.SnapshotFile) string {
	text := fmt.Sprintf("%s in %s, %s", f.Entry, f.File, humanize.IBytes(f.StateBytes))
	if f.Compressed > 0 {
		text += fmt.Sprintf(", compressed to %s", humanize.IBytes(uint64(f.Bytes)))
	}
	return text
}

// frames lists the frames for which wanted returns true.
func (p *program) frames(path string, wanted func(*wal.Frame) bool) error {
	return p.read(path, func(dir vfs.Dir) error {
		found, damaged := 0, 0
		err := wal.ExplainLog(dir, func(f *wal.Frame) error {
			if !wanted(f) {
				return nil
			}
			found++
			if f.Damage != "" {
				damaged++
			}
			if p.json {
				return p.line(frameLine{"frame", f})
			}
			text := fmt.Sprintf("%s %8d  ", f.File, f.Offset)
			if f.Number > 0 {
				text += fmt.Sprintf("frame %d, boot %d, commit %d", f.Number, f.Boot, f.Commit)
			} else {
				text += fmt.Sprintf("%d bytes", f.Bytes)
			}
			if f.Damage != "" {
				text += ", damaged: " + f.Damage
			}
			if len(f.Changes) > 0 {
				text += ": " + strings.Join(f.Changes, "; ")
			}
			_, err := fmt.Fprintln(p.out, cli.Harmless(text))
			return err
		})
		if err != nil {
			return err
		}
		return p.end(found, damaged)
	})
}

func (p *program) snapshots(path string) error {
	return p.read(path, func(dir vfs.Dir) error {
		found, damaged := 0, 0
		err := wal.ExplainSnapshots(dir, func(f *wal.SnapshotFile) error {
			found++
			if f.Unreadable != "" {
				damaged++
			}
			if p.json {
				return p.line(snapshotLine{"snapshot", f})
			}
			text := f.File + ":"
			if f.Entry != "" {
				text += fmt.Sprintf(" up to %s, %s of state in %s, %d compressed; %s; %s", f.Entry, humanize.IBytes(f.StateBytes),
					english.Plural(f.Blocks, "block", ""), f.Compressed,
					humanize.IBytes(uint64(f.Bytes)), english.Plural(int(f.Voters), "voter", ""))
			}
			if f.Unreadable != "" {
				text += " damaged: " + f.Unreadable
			}
			_, err := fmt.Fprintln(p.out, cli.Harmless(text))
			return err
		})
		if err != nil {
			return err
		}
		if found == 0 && !p.json {
			fmt.Fprintln(p.out, "no snapshots")
		}
		return p.end(found, damaged)
	})
}
