package worker

import (
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// Marks are the coverage marks for the error paths of the runtime. A test requires one for each warning and error that
// package server logs.
var Marks = []runner.Mark{
	{Name: "halted", Text: "the replica has failed"},
	{Name: "io-error", Text: "input/output error"},
	{Name: "directory-refused", Text: "the data directory is refused"},
	{Name: "foreign-state", Text: "belong to different histories"},
	{Name: "state-lost", Text: "has lost state that the log no longer holds"},
	{Name: "entries-lost", Text: "this replica has lost entries, and does not vote"},
	{Name: "entries-lost-alone", Text: "has lost entries, and knows no other voter"},
	{Name: "replica-excluded", Text: "a replica is excluded"},
	{Name: "log-disk-full", Text: "the disk is full; writes wait"},
	{Name: "segment-disk-full", Text: "the disk is too full for the log's next segment"},
	{Name: "obsolete-not-removed", Text: "cannot remove an obsolete file of the log"},
	{Name: "no-descriptors", Text: "too many open files; the log waits"},
	{Name: "save-disk-full", Text: "the disk is too full to save a snapshot"},
	{Name: "receive-disk-full", Text: "the disk is too full for the leader's snapshot"},
	{Name: "save-failed", Text: "cannot save a snapshot"},
	{Name: "writes-refused", Text: "this replica refuses writes"},
	{Name: "follower-needs-snapshot", Text: "a follower lags by more than the log in memory"},
	{Name: "entries-fetched", Text: "a follower catches up from the log's files"},
	{Name: "entries-unreadable", Text: "cannot read the entries that a follower needs"},
	{Name: "old-segment-corrupt", Text: "the frame cannot be read"},
	{Name: "backlog-exceeded", Text: "a follower lags by more than the log that is kept on disk"},
	{Name: "follower-outpaced", Text: "a follower does not catch up"},
	{Name: "unfit-leader", Text: "transferred leadership, because"},
	{Name: "diverged", Text: "this replica's state has diverged"},
	{Name: "peer-diverged", Text: "a peer's state has diverged"},
	{Name: "disputed", Text: "no majority tells which is right"},
	{Name: "doubt-dropped", Text: "this replica's state was in doubt; it serves again"},
	{Name: "state-corrupt", Text: "this replica's state is corrupt"},
	{Name: "quarantine-ended", Text: "this replica's state agrees again"},
	{Name: "mark-not-written", Text: "cannot record the result of the comparison"},
	{Name: "forked", Text: "a new history begins"},
	{Name: "recovery-followed", Text: "this replica follows a recovery"},
	{Name: "member-overridden", Text: "given for a member differs from the membership"},
	{Name: "founders-overridden", Text: "some of the given founders are not members"},
	{Name: "founders-awaited", Text: "this replica waits until all founders"},
	{Name: "vote-withheld", Text: "this replica is empty and has no list of founders"},
	{Name: "founders-withheld", Text: "a founder has started without the list of founders"},
	{Name: "superseded-not-written", Text: "cannot mark the data directory as superseded"},
	{Name: "identity-not-written", Text: "cannot write the identity file"},
	{Name: "peers-not-written", Text: "cannot record the data directories that a peer knows"},
	{Name: "peer-unreachable", Text: "cannot reach a peer"},
	{Name: "host-unreachable", Text: "cannot reach a host"},
	{Name: "group-not-started", Text: "a replica has failed"},
	{Name: "refused-by-peer", Text: "a peer has refused this replica"},
	{Name: "peer-refused", Text: "a connection was refused"},
	{Name: "accept-failed", Text: "cannot accept a connection"},
	{Name: "invalid-message", Text: "invalid message from a peer"},
	{Name: "peer-too-distant", Text: "the round trip to a peer is too long"},
	{Name: "clock-drift", Text: "clock drift exceeds LeaseDriftPPM"},
	{Name: "address-ignored", Text: "ignoring this replica's new address"},
	{Name: "machine-panicked", Text: "the state machine has panicked"},
	{Name: "recording-stopped", Text: "recording stopped: "},
	{Name: "backup-not-retained", Text: "cannot retain a snapshot as a backup file"},
	{Name: "backups-not-removed", Text: "cannot remove old backup files"},
	{Name: "log-write-waits", Text: "a write to the log waits"},
	{Name: "history-not-written", Text: "cannot record the history ID"},
	{Name: "receive-failed", Text: "cannot store the leader's snapshot"},
	{Name: "founders-not-written", Text: "cannot record the cluster's founders"},
	{Name: "snapshot-set-aside", Text: "a snapshot that this log does not name was set aside"},
	{Name: "generation-not-written", Text: "cannot record this start with the snapshots"},
	{Name: "directory-moved", Text: "would not find them at its next start"},
	{Name: "snapshot-unreadable", Text: "the latest snapshot cannot be read"},
	{Name: "unfit", Text: "this replica is not ready, and avoids leadership"},
	{Name: "group-not-adopted", Text: "cannot take in a data directory"},
	{Name: "group-copied", Text: "this replica is a copy, and syncs its own log"},
	{Name: "group-contested", Text: "a group is contested"},
	{Name: "host-id-not-written", Text: "cannot record the directory's ID"},
	{Name: "removed-not-listed", Text: "cannot list the replicas that are set aside"},
	{Name: "removed-not-deleted", Text: "cannot delete a replica that has expired"},
	{Name: "catalog-rebuilt", Text: "the catalog cannot be read"},
	{Name: "catalog-not-written", Text: "cannot save the catalog"},
	{Name: "configure-slow", Text: "Configure is slow"},
}

// LimitMarks returns a mark for each limit whose crossing a run can observe.
func LimitMarks() (marks []runner.Mark) {
	for _, l := range plan.Limits {
		if !l.Unobserved {
			marks = append(marks, runner.Mark{Name: l.Name, Text: l.CrossedText()})
		}
	}
	return marks
}
