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
# A short write leaves its hole without any eviction.
#
# A third loss needs no hole. If a compaction cannot create a table, "defer inflightBuilders.Done(err)" in levels.go drops
# the error, because it evaluates err at once. The compaction then deletes its input tables, and with them their data.
#
# This script hunts with examples/peers/programs/badger, and shrinks one failure of each kind. The control replays it
# with a program that exits at the first disk error. It also turns on a run-time switch in a patched copy of badger, which
# keeps the compaction's error. For the first two kinds only the program changes, and for the third only the switch.
#
# Seen with github.com/dgraph-io/badger/v4 v4.9.6 and go1.26.8 on linux/amd64. With an earlier workload, whose seeds and
# messages differ, the output was:
#
#   seed 10, shrunk: violates Durability with 2 of its 61 steps
#   the store has 146 records, but 191 were acknowledged
#   control: seed 4294967306  passed: 181 requests, trace hash 3394b046b39486ea
#   seed 117, shrunk: violates No Crash with 47 of its 70 steps
#   after the faults, the main function of db returns: Buffer length: 434858 greater than file size: 44.
#   Manifest file might be corrupted
#   control: seed 117  passed: 81 requests, trace hash 083ecccc8733e6e2
#   seed 60, shrunk: violates Durability with 31 of its 32 steps
#   in place of record 1, the store has record 24 with "00000024 00000024 00000024 00000024 0000"
#   control: seed 60  passed: 23 requests, trace hash f917d896c1ca8af4
#
# Exits with 0 if the behavior is unchanged. Needs go, the network and this repository. Writes only to a temporary
# directory. Takes about one CPU minute, after the first build.
set -eu
root=$(cd "$(dirname "$0")/../../.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
go build -C "$root" -o "$dir/simrun" ./cmd/simrun
cp -R "$root/examples/peers/programs" "$dir/programs"
cd "$dir/programs"
go mod download github.com/dgraph-io/badger/v4
cp -R "$(go list -m -f '{{.Dir}}' github.com/dgraph-io/badger/v4)" "$dir/badger"
chmod -R u+w "$dir/badger"
go mod edit -replace "github.com/seaworthy-raft/seaworthy=$root" -replace "github.com/dgraph-io/badger/v4=$dir/badger"
sed -i 's/defer inflightBuilders.Done(err)/defer func() { inflightBuilders.Done(controlled(err)) }()/' "$dir/badger/levels.go"
cat >> "$dir/badger/levels.go" <<'GO'

// controlled drops the error, as the original does, unless the control is on.
func controlled(err error) error {
	if os.Getenv("KEEP_ERROR") == "" {
		return nil
	}
	return err
}
GO
cd badger

# simulate runs simrun, whose exit codes 1 and 4 mean a violation, and 7 a passing replay that differs from its record.
simulate() { "$dir/simrun" program "$@" > "$dir/log" 2>&1 || case $? in 1 | 4 | 7) ;; *) cat "$dir/log"; exit 2 ;; esac; }
changed() { echo "this has changed: $1"; exit 1; }

# reproduce hunts until a timeline shows the symptom $1, shrinks that run, and replays it with both controls on.
reproduce() {
	out=$(mktemp -d "$dir/out.XXXXXX") base=1
	until found=$(grep -rls --include timeline.txt "$1" "$out" | sort | head -1) && [ -n "$found" ]; do
		[ "$base" -le 1000 ] || changed "1000 seeds do not show it"
		simulate hunt --base "$base" --seeds 20 --failures 20 --shrink 0 --out "$out"
		base=$((base + 20))
	done
	simulate shrink "${found%/*}" --runs 40
	grep violates "$dir/log"
	small=${found%/*}/small
	sed -n 2p "$small/timeline.txt"

	CARELESS= KEEP_ERROR=1
	simulate replay "$small"
	echo "control: $(grep '^seed' "$dir/log")"
	grep -q '^seed.*passed' "$dir/log" || changed "the control fails too"
}

export CARELESS KEEP_ERROR
for symptom in 'was acknowledged' 'Manifest file might be corrupted'; do
	CARELESS=1 KEEP_ERROR=1
	reproduce "$symptom"
done
CARELESS= KEEP_ERROR=
reproduce 'was acknowledged'
