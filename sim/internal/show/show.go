// Package show formats replicas, links, requests, panics and state machines for traces and failure messages.
package show

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/replica"
)

func Replica(id uint64) string {
	if id == 0 {
		return "none"
	}
	return fmt.Sprintf("r%d", id)
}

// Set formats a bit set of replica positions, such as "r1+r3".
func Set(set uint64) string {
	var b strings.Builder
	for i := range 64 {
		if set>>i&1 != 0 {
			if b.Len() > 0 {
				b.WriteByte('+')
			}
			fmt.Fprintf(&b, "r%d", i+1)
		}
	}
	if b.Len() == 0 {
		return "none"
	}
	return b.String()
}

// Ends lists replicas in the given order.
func Ends(ends []netsim.End) string {
	var texts []string
	for _, e := range ends {
		texts = append(texts, fmt.Sprintf("r%d", e+1))
	}
	return strings.Join(texts, " ")
}

// Links describes the open links: as the sides of a partition if the matrix is one, and otherwise as the replicas that
// each replica reaches.
func Links(m netsim.Matrix) string {
	var sides, links []string
	seen, parted := uint64(0), true
	for i, row := range m {
		if seen>>i&1 == 0 {
			sides = append(sides, Set(row))
		}
		for j := range m {
			if row>>j&1 != 0 && m[j] != row {
				parted = false
			}
		}
		seen |= row
		links = append(links, fmt.Sprintf("r%d reaches %s", i+1, Set(row&^(1<<i))))
	}
	if parted {
		return strings.Join(sides, " | ")
	}
	return strings.Join(links, ", ")
}

// Arrivals says when a packet arrives, and whether it is corrupt.
func Arrivals(arrivals []netsim.Delivery) string {
	var b strings.Builder
	for i := range arrivals {
		d := &arrivals[i]
		if i > 0 {
			b.WriteString(" and ")
		}
		fmt.Fprintf(&b, "arrives at %d.%06d", d.At/1e9, d.At%1e9/1e3)
		if d.Damage.Mask != 0 {
			b.WriteString(" damaged")
		}
	}
	return b.String()
}

// Refusal says why a request was refused, and which replica to try instead. It is empty for any other answer.
func Refusal(a *replica.Answer) string {
	if a.Kind != replica.AnswerRefused {
		return ""
	}
	text := a.Reason.String()
	if a.Leader != 0 {
		text += ", try " + Replica(uint64(a.Leader))
	}
	return text
}

// Write lists the parts of a write, in the order in which a storage performs them.
func Write(w *replica.Write) string {
	var parts []string
	add := func(format string, values ...any) { parts = append(parts, fmt.Sprintf(format, values...)) }
	if w.HardStateSet {
		add("term %d, vote %s, commit %d", w.HardState.Term, Replica(uint64(w.HardState.Vote)), w.HardState.Commit)
	}
	if w.ChunkSet {
		add("snapshot %v from byte %d", w.Chunk.Snapshot.EntryID, w.Chunk.Offset)
	}
	if w.PublishSet {
		add("publish snapshot %v", w.Publish.EntryID)
	}
	if w.Reset {
		add("reset the log to %v", w.ResetTo.EntryID)
	}
	if w.Truncate != 0 {
		add("truncate from %d", w.Truncate)
	}
	if n := len(w.Entries); n == 1 {
		add("entry %v", w.Entries[0].EntryID)
	} else if n > 1 {
		add("entries %v..%v", w.Entries[0].EntryID, w.Entries[n-1].EntryID)
	}
	if w.Compact != 0 {
		add("compact up to %d", w.Compact)
	}
	for i := range w.Released {
		add("release snapshot %v", w.Released[i].EntryID)
	}
	if f := w.Fetch; f != nil {
		add("reads up to %d bytes of the entries %d to %d for r%d", f.BytesMax, f.First, f.Last, f.For)
	}
	return strings.Join(parts, ", ")
}

// Change lists the operations of a membership change.
func Change(c *core.Change) string {
	var texts []string
	for _, op := range c.Operations {
		texts = append(texts, fmt.Sprintf("%v r%d", op.Kind, op.ID))
	}
	return strings.Join(texts, ", ")
}

// Seconds formats a duration. One below a millisecond does not appear as zero.
func Seconds(nanos uint64) string {
	if 0 < nanos && nanos < 1e6 {
		return "less than 0.001 s"
	}
	return fmt.Sprintf("%d.%03d s", nanos/1e9, nanos/1e6%1e3)
}

func Name(names []string, v uint64) string {
	if v < uint64(len(names)) && names[v] != "" {
		return names[v]
	}
	return fmt.Sprint(v)
}
