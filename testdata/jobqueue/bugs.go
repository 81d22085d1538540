package jobqueue

// A Bug names a deliberate mistake. The empty name selects the correct program. All bugs are model-written.
type Bug string

// Each comment ends with the number of a guarantee that the bug violates.
const (
	// Networks and retries.
	RetryWithNewKey Bug = "retry-with-new-key" // Each attempt of Enqueue has a new idempotency key (2).
	LateReply       Bug = "late-reply"         // A connection is used again after a timeout (2).
	ShortRead       Bug = "short-read"         // One Read is expected to return a whole payload (1).
	TimeoutIsAck    Bug = "timeout-is-ack"     // A record that was sent but not answered counts as replicated (1).
	NoEpochCheck    Bug = "no-epoch-check"     // A backup acknowledges a deposed primary (1).
	LocalRead       Bug = "local-read"         // List does not confirm that the broker is still the primary (5).

	// Concurrency.
	ClaimRace      Bug = "claim-race"      // Claim chooses its job before it takes the commit lock (3).
	CompactionRace Bug = "compaction-race" // Records are appended between the snapshot and the truncation (1, 6).
	LockLeak       Bug = "lock-leak"       // The path that refuses an old token does not unlock (6).

	// Crashes.
	VolatilePromise Bug = "volatile-promise"  // A promise to a candidate is not logged (1).
	TruncateFirst   Bug = "truncate-first"    // The log is emptied before the snapshot is written (1).
	SnapshotInPlace Bug = "snapshot-in-place" // The snapshot is overwritten without a temporary file (6).

	// Power loss.
	NoLogSync      Bug = "no-log-sync"      // A record is acknowledged without fsync (1).
	NoSnapshotSync Bug = "no-snapshot-sync" // The snapshot is renamed without fsync (1, 6).
	NoDirSync      Bug = "no-dir-sync"      // The directory is not synced after the rename (1, 6).
	TornTailFatal  Bug = "torn-tail-fatal"  // An incomplete last record is taken for corruption (6).

	// Disk errors.
	SyncErrorIgnored  Bug = "sync-error-ignored"  // A failed fsync of the log is ignored (1).
	FlushErrorIgnored Bug = "flush-error-ignored" // A failed flush of the snapshot is ignored (1, 6).

	// Clocks.
	WallClockLease  Bug = "wall-clock-lease" // Leases are timed with the wall clock (3).
	RemoteTimestamp Bug = "remote-timestamp" // A new primary times leases from the old primary's timestamps (3).
)

// Bugs lists every bug.
var Bugs = []Bug{
	RetryWithNewKey, LateReply, ShortRead, TimeoutIsAck, NoEpochCheck, LocalRead,
	ClaimRace, CompactionRace, LockLeak,
	VolatilePromise, TruncateFirst, SnapshotInPlace,
	NoLogSync, NoSnapshotSync, NoDirSync, TornTailFatal,
	SyncErrorIgnored, FlushErrorIgnored,
	WallClockLease, RemoteTimestamp,
}
