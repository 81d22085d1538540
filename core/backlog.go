package core

import "github.com/seaworthy-raft/seaworthy/core/internal/progress"

// The backlog: compacted entries that a leader keeps in storage for its lagging peers. It needs Config.Fetches.
//
// A peer that receives a snapshot needs the entries after it. If the leader compacts those during the transfer, the peer needs
// the next snapshot as soon as it has installed this one, and under steady load it never catches up. So the leader asks storage
// to keep compacted entries for as long as a peer needs them (Ready.Keep).
//
//	stored.base          neededAfter         stored.compacted
//	     ├── may be trimmed ──┼── kept for peers ──┼── not compacted: storage keeps it anyway ──
//	     └───────────────── backlog ───────────────┘
//
// neededAfter is the lowest index after which some peer needs entries, and is at most stored.compacted. Ready.Keep is
// stored.base+1, or zero if the backlog is empty. stored.go shows these positions among the others.
//
// The invariant is that stored.base never passes stored.compacted, and never passes an entry that a peer still needs and can
// get. There are two exceptions: a peer that has been silent for two election timeouts, and a peer in state Probe that has
// acknowledged nothing to this leader, which is assumed to need only the entries from Next on.
//
// Safety does not depend on the backlog, because the snapshot covers all of it. A peer whose entries are trimmed gets the
// snapshot. So does one whose entries storage has given up, because the fetch fails.
//
// # Example
//
// stored.base is 500, and the log is compacted up to 800. The core tracks stored entries in runs, each of which left memory at
// once and has one term. Here they end at 600, 700 and 1000. One peer lags.
//
//	the peer's Match   stored.base   Keep
//	550                500           501    it is still within the first run
//	640                640           641    it has passed the run that ends at 600
//	690                640           641    it is still within the run that ends at 700
//	820                800           0      it needs no compacted entry

// backlogSilenceTimeouts is the number of election timeouts of silence after which a peer loses its backlog. A leader abandons a
// snapshot transfer after the same time.
const backlogSilenceTimeouts = streamSilenceTimeouts

// trimBacklog forgets the compacted entries that no peer needs, and tells storage what remains if that has changed. It runs at
// the end of every step. Only a leader sends entries, so any other replica drops its whole backlog: its lead.peers is empty.
func (r *Raft) trimBacklog(out *Ready) {
	s := &r.stored
	if s.hasBacklog() {
		compacting := out.Compact != 0
		neededAfter := r.backlogNeededAfter(compacting)

		// Each change of Keep is a write to storage, so the base does not follow every acknowledgement. It moves if this step
		// writes anyway, if the backlog becomes empty, or if it can pass the end of a run.
		worthWrite := compacting || neededAfter == s.compacted || neededAfter >= s.runs[0].Index
		if neededAfter > s.base.Index && worthWrite {
			s.trim(neededAfter)
		}
	}

	keep := Index(0)
	if s.hasBacklog() {
		keep = s.base.Index + 1
	}
	if keep != s.reportedKeep {
		s.reportedKeep = keep
		out.KeepSet = true
		out.Keep = keep
	}
}

// hasBacklog reports whether any compacted entry is still stored.
func (s *storedLog) hasBacklog() bool { return len(s.runs) > 0 && s.base.Index < s.compacted }

// backlogNeededAfter returns the lowest index after which a peer needs entries, but at most stored.compacted. compacting is
// whether the current step compacts the log.
func (r *Raft) backlogNeededAfter(compacting bool) Index {
	neededAfter := r.stored.compacted
	for i := range r.lead.peers {
		p := &r.lead.peers[i]
		if compacting && p.QuietTicks >= backlogSilenceTimeouts*r.cfg.ElectionTicks {
			// The peer may be dead, and its backlog would grow with every compaction. Between compactions the backlog does not
			// grow, so the peer keeps it until then.
			continue
		}
		if after, needs := r.backlogOf(p); needs {
			neededAfter = min(neededAfter, after)
		}
	}
	return neededAfter
}

// backlogOf returns the index after which p may need entries. needs is false if no entries can help p.
func (r *Raft) backlogOf(p *progress.Progress) (after Index, needs bool) {
	if p.ID == r.cfg.ID || p.Lost {
		return 0, false // neither the leader itself nor a peer with a wiped disk is sent entries
	}

	// The peer continues after the snapshot that it is receiving, or else where the leader sends next.
	after = p.Next - 1
	if p.State == progress.Snapshot {
		after = p.Stream.ID.Index
	}

	// The leader can send only the entries after sendableBase: the others are trimmed or unreadable. A peer that continues
	// before that needs a snapshot that has not begun. It will get the latest, which covers the whole backlog.
	sendableBase := r.sendableBase()
	if after < sendableBase {
		return 0, false
	}

	// Next is only a guess. With Match 550 and Next 701, the appends in flight may be dropped, and the leader then goes back to
	// 551. The exception is a probed peer that has acknowledged nothing, as every peer of a new leader: its Match of zero says
	// nothing about its log, and would keep the whole backlog.
	matchKnown := p.State == progress.Replicate || (p.State == progress.Probe && p.Match > 0)
	if matchKnown {
		after = max(p.Match, sendableBase)
	}
	return after, true
}
