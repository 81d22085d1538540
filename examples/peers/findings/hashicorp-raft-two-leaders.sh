#!/bin/sh
# In hashicorp/raft, replicas can apply different commands (github.com/hashicorp/raft/issues/695).
#
# The transport handles heartbeats on its own goroutines, so a heartbeat can raise the term while the main loop is
# between a decision and its effect. The main loop then acts as the leader of a term that another server has won, and
# both write entries with the same index and term. Below, b wins term 6 and pauses just before it becomes leader.
# Meanwhile c wins term 7, and its heartbeat raises b's term. When b continues, term 7 has two leaders.
#
# This script hunts with examples/peers/hashicorp from the seed in its argument, or 1, and shrinks the failure. It then
# replays it on a patched copy of raft, whose run-time switch hands heartbeats of a newer term to the main loop. Nothing
# in the simulation names the bug, but its faults and the test's check were designed after reading the report.
#
# Seen with github.com/hashicorp/raft v1.7.3 and go1.26.8 on linux/amd64. The seeds and times are those of this
# repository's commit 62527120, whose test had fewer kinds of fault. The output, without the steps, was:
#
#   seed 18, shrunk: violates Agreement with 29 of its 127 steps
#      8.912  --     a goroutine of b pauses for 933.283ms in raft.(*Raft).setLeader at raft.go:101
#      9.151  c      election won: term=7 tally=2
#      9.151  c      entering leader state
#      9.845  b      entering leader state
#     10.374  a      election won: term=8 tally=2
#     10.374  a      entering leader state
#     10.398  VIOLATION Agreement
#   control off: seed 18  safety: Agreement
#   control on: seed 18  passed: 492 requests, trace hash 56c797eb92a32b7e
#
# Hunts from the seeds 1, 10001, 20001 and 30001 found it after 8, 269, 142 and about 560 CPU seconds, with a warm build
# cache. That is 4 of 3,816 seeds, so about one hunt in twelve needs more than ten CPU minutes. Many steps remain after
# shrinking, because removing one changes the timing of all that follows.
#
# With the switch off, the first three of those seeds repeat with the hashes of unchanged raft; with it on, they pass.
# As that could be chance, seed 18 was also run in 40 variations, each with one more delay of 20 ms, at a time from
# 8.920 to 9.115 s, during b's pause. Of these, 22 fail with the switch off, and none with it on.
#
# Exits with 0 if the behavior is unchanged. Needs go, the network and this repository. Writes only to a temporary
# directory. Takes from one to about twenty CPU minutes, after the first build.
set -eu
root=$(cd "$(dirname "$0")/../../.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
go build -C "$root" -o "$dir/simrun" ./cmd/simrun
cd "$dir"
cp "$root"/examples/peers/hashicorp/go.* "$root"/examples/peers/hashicorp/*.go .
go mod edit -replace "github.com/seaworthy-raft/seaworthy=$root"

# simulate runs simrun, whose exit codes 1 and 3 mean a violation, and 7 a passing replay that differs from its record.
simulate() { ./simrun program "$@" > log 2>&1 || case $? in 1 | 3 | 7) ;; *) cat log; exit 2 ;; esac; }
changed() { echo "this has changed: $1"; exit 1; }

first=${1:-1} base=${1:-1}
until found=$(grep -rls '^Agreement' simrun-out | sort -t- -k4n | head -1) && [ -n "$found" ]; do
	[ $((base - first)) -lt 5000 ] || changed "5000 seeds do not show it"
	simulate hunt --base "$base" --seeds 25 --failures 25 --shrink 0
	base=$((base + 25))
done
simulate shrink "${found%/*}" --runs 100
grep -e violates -e '^  at' log
small=${found%/*}/small
grep -E 'election won|entering leader|pauses for .* in raft.\(\*Raft\)|VIOLATION' "$small/timeline.txt" | tail -7 |
	sed -E 's/ 2030-[^ ]* [^ ]* +raft://; s/: leader=.*//'

cp -R "$(go list -m -f '{{.Dir}}' github.com/hashicorp/raft)" raft
chmod -R u+w raft
go mod edit -replace github.com/hashicorp/raft=./raft
sed '/^func (r \*Raft) processHeartbeat/s/$/ if r.divert(rpc) { return }/' raft/raft.go > patched
mv patched raft/raft.go
cat > raft/control.go <<'GO'
package raft

import "os"

var control = os.Getenv("CONTROL") == "on"

// divert hands a heartbeat to the main loop, if the control is on and the heartbeat would raise the term.
func (r *Raft) divert(rpc RPC) bool {
	if !control || rpc.Command.(*AppendEntriesRequest).Term <= r.getCurrentTerm() {
		return false
	}
	r.trans.(*NetworkTransport).consumeCh <- rpc
	return true
}
GO
for CONTROL in off on; do
	export CONTROL
	simulate replay "$small"
	echo "control $CONTROL: $(grep '^seed' log)"
	case $CONTROL:$(grep '^seed' log) in off:*Agreement* | on:*passed*) ;; *) changed "the control is inconclusive" ;; esac
done
