// Package wal implements the write-ahead log: durable storage for a replica's hard state, log entries and snapshots. A
// [Log] is a replica.Storage on a vfs.Dir, so the same code runs on real files (package osfs) and on the simulator's
// disks.
//
// # Files
//
//	vote-0, vote-1         term, vote, boot number and the range of segments, stored redundantly
//	founding               the cluster's initial configuration
//	log-0000000000000001   a preallocated log segment: a sequence of frames
//	snapshot-1             a snapshot, in checksummed and optionally compressed blocks
//	damaged-...            corrupt segments and snapshots, quarantined until their contents are recovered
//	unclaimed-snapshot-1   an intact snapshot that does not belong to this log, kept for the operator
//
// Appends are buffered, and Sync writes them as a frame and calls fsync. Each frame starts in a new block, so a torn
// write cannot damage earlier frames, and has checksums and a parity block.
//
// # Recovery
//
// [Log.Open] distinguishes a torn write from the corruption of durable data:
//
//   - It discards an incomplete frame at the end of the log, which was never acknowledged.
//   - It rebuilds a single corrupt block in a frame from the parity block, and a corrupt copy of the term and vote from
//     another copy.
//   - If durable entries or the latest snapshot are unreadable, it reports them in core.HardState.Missing, and the
//     replica gets them again from the leader.
//   - If no copy of the term and vote is readable, it fails with a [DamageError], because the replica could vote twice.
//
// Corruption of several blocks in the last frames looks like a torn write if nothing readable records that those frames
// were durable. [Log.Mark] records that after each sync, so it also takes a power loss before the operating system has written
// that record back. Even then it is limited to about the last MiB of the log. If the disk reports read errors for those
// blocks, the entries count as missing.
//
// [Verify], [ExplainLog] and [ExplainSnapshots] inspect a directory without modifying it; the waldump command uses
// them. docs/operating/repair.md explains what to do about a corrupt disk.
//
// # Source files
//
//	wal.go                     Log: Append, Sync, Close
//	segment.go spare.go        allocating, rotating and recycling segments
//	mark.go                    recording in the state files what is durable
//	snapshot.go                saving, receiving, reading and releasing snapshots
//	transfer.go                sending and receiving snapshots in compressed form
//	format.go record.go        the formats of frames, state files and records
//	blocks.go founding.go      the formats of snapshot files and of the initial configuration
//	recover.go read.go         Open, and the rules of recovery
//	read_errors.go             reading files that have bad sectors
//	unclaimed.go               which files recovery may remove
//	repair.go headers.go       rebuilding blocks; finding frames after corruption
//	journal.go                 sharing fsyncs with the other logs of a host
//	fetch.go backlog.go        reading entries back; keeping compacted segments for that
//	evict.go                   bounding the entries that recovery holds in memory
//	trail.go                   the positions of entries, in memory
//	verify.go explain.go       read-only inspection
package wal
