#!/bin/sh
# After a disk error, badger keeps writing after the hole that the error has left. It then loses acknowledged writes,
# or cannot be opened again.
#
# With SyncWrites, a commit appends to the memtable's log and syncs it (writeToLSM in db.go). If that sync fails, only
# the one commit is refused. Linux marks the pages clean and may evict them, so the log has a hole. Later commits are
# synced and acknowledged, but recovery stops at the hole, and truncates the log there. Likewise, addChanges in
# manifest.go leaves a short or unsynced record in MANIFEST, and the flush appends another when it retries. Open then
# fails.
#
# The simulator evicts such pages at once, which is the worst that Linux may do. A short write needs no eviction.
#
# This script hunts with examples/peers/programs/badger, and shrinks one failure of each kind. The control replays it
# with a logger that exits at the first disk error.
#
# Seen with github.com/dgraph-io/badger/v4 v4.9.6 and go1.26.8 on linux/amd64; the output was:
#
#   seed 10 violates Durability with 2 of its 61 steps:
#     at 516ms: disk-error of db (failing syncs) for 255ms
#     at 14.952s: disk-error of db (failing syncs) for 38ms
#      0.619  --     a sync of db fails in z.msync at mmap_linux.go:62, and loses the file's unsynced writes
#   the store has 146 records, but 191 were acknowledged
#   control: seed 4294967306  passed: 181 requests, trace hash 3394b046b39486ea
#   seed 117 violates No Crash with 47 of its 70 steps:
#     (the steps, and the first disk error)
#   after the faults, the main function of db returns: Buffer length: 434858 greater than file size: 44. Manifest file
#   might be corrupted
#   control: seed 117  passed: 91 requests, trace hash 8219ba34917b1744
#
# Exits with 0 if the behavior is unchanged. Needs go, the network and this repository. Writes only to a temporary
# directory. Takes about one CPU minute, after the first build.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
go build -C "$root" -o "$dir/simrun" ./cmd/simrun
cd "$root/examples/peers/programs/badger"

# simulate runs simrun, whose exit codes 1 and 4 mean a violation, and 7 a passing replay that differs from its record.
simulate() { "$dir/simrun" program "$@" > "$dir/log" 2>&1 || case $? in 1 | 4 | 7) ;; *) cat "$dir/log"; exit 2 ;; esac; }
changed() { echo "this has changed: $1"; exit 1; }

export CARRY_ON
base=1
for symptom in 'were acknowledged' 'Manifest file might be corrupted'; do
	CARRY_ON=1
	until found=$(grep -rls --include timeline.txt "$symptom" "$dir/out" | sort | head -1) && [ -n "$found" ]; do
		[ "$base" -le 1000 ] || changed "1000 seeds do not show it"
		simulate hunt --base "$base" --seeds 50 --failures 50 --shrink 0 --out "$dir/out"
		base=$((base + 50))
	done
	simulate shrink "${found%/*}" --runs 40
	grep -e violates -e '^  at' "$dir/log"
	small=${found%/*}/small
	grep -m 1 -E 'a (sync|write) of db' "$small/timeline.txt"
	sed -n 2p "$small/timeline.txt"

	CARRY_ON=
	simulate replay "$small"
	echo "control: $(grep '^seed' "$dir/log")"
	grep -q '^seed.*passed' "$dir/log" || changed "the control fails too"
done
