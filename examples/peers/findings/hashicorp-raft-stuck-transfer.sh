#!/bin/sh
# In hashicorp/raft, a leader can refuse every write until it restarts (github.com/hashicorp/raft/issues/696).
#
# A leadership transfer to a lagging follower sends a request to that follower's replication goroutine, on a channel
# with one slot. If the goroutine is blocked in an RPC, the transfer times out and leaves its request there. The send
# of the next transfer then blocks (raft.go:1002), and cannot be canceled. If the leader now steps down, the goroutine
# may exit without receiving, and the flag "transfer in progress" stays set, also when the server is elected again.
#
# This script hunts with examples/peers/hashicorp from the seed in its argument, or 1, and shrinks the failure. It then
# replays it on a patched copy of raft, whose run-time switch lets that send be canceled. Nothing in the simulation
# names the bug, but its faults and the test's workload were designed after reading the report. With transfers whose
# target raft chooses, 256 seeds did not find it.
#
# Seen with github.com/hashicorp/raft v1.7.3 and go1.26.8 on linux/amd64; the output, without the steps, was:
#
#   seed 13, shrunk: violates Recovery with 9 of its 17 steps
#   "a leader accepts writes" fails on b: leadership transfer in progress
#   1 in chan send on {b}:
#       raft.(*Raft).leadershipTransfer at raft.go:1002
#   control off: seed 4294967309  liveness: Recovery
#   control on: seed 4294967309  passed: 2057 requests, trace hash 22ce17b162881081
#
# Hunts from the seeds 1, 10001, 20001 and 30001 found it after 7, 6, 3 and 21 CPU seconds, with a warm build cache.
# Of their 3,358 seeds, 127 failed in this way, each with a goroutine blocked at that send. Of the seeds 10001 to
# 10200, 10 fail with unchanged raft, and none with the switch on.
#
# Exits with 0 if the behavior is unchanged. Needs go, the network and this repository. Writes only to a temporary
# directory. Takes about a CPU minute, after the first build.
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
until found=$(grep -rls 'fails on .: leadership transfer in progress' simrun-out | sort -t- -k4n | head -1) &&
	[ -n "$found" ]; do
	[ $((base - first)) -lt 1000 ] || changed "1000 seeds do not show it"
	simulate hunt --base "$base" --seeds 25 --failures 25 --shrink 0
	base=$((base + 25))
done
simulate shrink "${found%/*}" --runs 100
grep -e violates -e '^  at' log
small=${found%/*}/small
grep -A1 -e 'fails on' -e 'in chan send' "$small/timeline.txt" | grep -v -e '^--' -e 'in select'

cp -R "$(go list -m -f '{{.Dir}}' github.com/hashicorp/raft)" raft
chmod -R u+w raft
go mod edit -replace github.com/hashicorp/raft=./raft
sed 's/repl.triggerDeferErrorCh <- err/if !trigger(repl, err, stopCh) { doneCh <- nil; return }/' raft/raft.go > patched
mv patched raft/raft.go
cat > raft/control.go <<'GO'
package raft

import "os"

var control = os.Getenv("CONTROL") == "on"

// trigger is the original send, unless the control is on and the send would block.
func trigger(repl *followerReplication, err *deferError, stopCh chan struct{}) bool {
	if !control || len(repl.triggerDeferErrorCh) == 0 {
		repl.triggerDeferErrorCh <- err
		return true
	}
	select {
	case repl.triggerDeferErrorCh <- err:
		return true
	case <-stopCh:
		return false
	}
}
GO
for CONTROL in off on; do
	export CONTROL
	simulate replay "$small"
	echo "control $CONTROL: $(grep '^seed' log)"
	case $CONTROL:$(grep '^seed' log) in off:*Recovery* | on:*passed*) ;; *) changed "the control is inconclusive" ;; esac
done
