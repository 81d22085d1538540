// Package wal implements the write-ahead log: durable storage for a replica's hard state, log entries and snapshots. A
// [Log] is a replica.Storage on a vfs.Dir, so the same code runs on real files (package osfs) and on the simulator's
// disks.
//
// # Files
//
//	vote-0, vote-1         the meta: term, vote, boot number and the range of segments, stored redundantly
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
// In an order for reading. First, what a log is and how it is written:
//
//	wal.go                Log and its fields; New and Close
//	format.go             the formats of frames and of the meta
//	record.go             the records in a frame, and the image of the log that they produce
//	trail.go              the positions of entries, in memory
//	append.go             Append: buffering records, and writing them as a frame
//	sync.go               Sync
//	meta.go               overwriting the meta safely
//	hard_state.go         where the term, the vote and the commit index go
//	mark.go               durable marks: recording in the meta which frames are durable
//	segment.go            rotating and recycling segments
//	next_segment.go       preallocating the next segment in the background
//	obsolete.go           removing files that the log no longer needs
//	usage.go              Usage
//
// Snapshots:
//
//	blocks.go             the format of snapshot files
//	snapshot.go           saving, receiving, reading and releasing snapshots
//	transfer.go           sending and receiving them in compressed form
//	unpublished.go        removing those that the log will never name
//
// Recovery:
//
//	recover.go            Open: the rules, the steps, and what a crash after each leaves
//	recover_meta.go       choosing the meta, and finishing an interrupted write of it
//	initialize.go         telling a new directory from one that has lost its vote, and setting it up
//	founding.go           the initial configuration and its file
//	outdated_meta.go      refusing vote files that are older than the segments
//	read.go               reading the log; telling a torn write from corruption
//	read_missing.go       which entries are missing after corruption
//	frame_reader.go       verifying one frame
//	repair.go             rebuilding a block from the parity
//	headers.go            finding frames after corruption
//	read_errors.go        reading files that have bad sectors
//	evict.go              bounding the entries that recovery holds in memory
//	recover_journal.go    continuing the log with what only a shared journal holds (read journal.go first)
//	recover_snapshot.go   choosing the snapshot, and the commit index that is valid with it
//	check_discard.go      letting the host refuse to give up corrupt data
//	recover_segments.go   making what was read durable
//	quarantine.go         keeping corrupt files until their entries are replaced
//	recover_space.go      freeing space for recovery on a full disk
//	recover_boot.go       the last steps: storing what is missing, and the boot number
//	record_snapshot.go    making the log name the chosen snapshot
//	unclaimed.go          removing or setting aside the files that the log does not name
//
// Features that a host may use:
//
//	fetch.go              reading entries back
//	backlog.go            keeping compacted segments for that
//	journal.go            sharing fsyncs with the other logs of a host
//	lean.go               the sizes of segments and buffers of such a log
//	verify.go             Verify: what recovery would do
//	explain.go            listing frames and snapshots
package wal
