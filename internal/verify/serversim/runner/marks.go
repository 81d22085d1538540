package runner

import "bytes"

// A Mark is a coverage mark for an error path of the runtime. A run reaches it if its timeline has the text, so the
// server needs no instrumentation. A test requires a mark for each warning and error that package server logs.
type Mark struct{ Name, Text string }

// Marks lists the marks.
var Marks = []Mark{
	{"halted", "the replica has failed"},
	{"io-error", "input/output error"},
	{"directory-refused", "the data directory is refused"},
	{"foreign-state", "belong to different histories"},
	{"state-lost", "has lost state that the log no longer holds"},
	{"log-disk-full", "the disk is full; writes wait"},
	{"no-descriptors", "too many open files; the log waits"},
	{"save-disk-full", "the disk is too full to save a snapshot"},
	{"receive-disk-full", "the disk is too full for the leader's snapshot"},
	{"save-failed", "cannot save a snapshot"},
	{"writes-refused", "this replica refuses writes"},
	{"follower-needs-snapshot", "a follower lags by more than the log in memory"},
	{"unfit-leader", "transferred leadership, because"},
	{"diverged", "this replica's state has diverged"},
	{"peer-diverged", "a peer's state has diverged"},
	{"disputed", "no majority tells which is right"},
	{"state-corrupt", "this replica's state is corrupt"},
	{"quarantine-ended", "this replica's state agrees again"},
	{"mark-not-written", "cannot record the result of the comparison"},
	{"forked", "a new history begins"},
	{"recovery-followed", "this replica follows a recovery"},
	{"member-overridden", "given for a member differs from the membership"},
	{"founders-overridden", "some of the given founders are not members"},
	{"superseded-not-written", "cannot mark the data directory as superseded"},
	{"identity-not-written", "cannot write the identity file"},
	{"peers-not-written", "cannot record the data directories that a peer knows"},
	{"peer-unreachable", "cannot reach a peer"},
	{"host-unreachable", "cannot reach a host"},
	{"group-not-started", "cannot start a replica"},
	{"refused-by-peer", "a peer has refused this replica"},
	{"peer-refused", "a connection was refused"},
	{"accept-failed", "cannot accept a connection"},
	{"invalid-message", "invalid message from a peer"},
	{"peer-too-distant", "the round trip to a peer is too long"},
	{"clock-drift", "clock drift exceeds LeaseDriftPPM"},
	{"address-ignored", "ignoring this replica's new address"},
	{"machine-panicked", "the state machine has panicked"},
	{"recording-stopped", "recording stopped: "},
	{"backup-not-retained", "cannot retain a snapshot as a backup file"},
}

// reached returns the names of the marks that the run has reached.
func (r *Run) reached() (names []string) {
	for _, m := range Marks {
		if bytes.Contains(r.Timeline, []byte(m.Text)) {
			names = append(names, m.Name)
		}
	}
	return names
}
