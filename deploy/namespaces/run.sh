#!/bin/bash
# Three replicas on one machine, each in a network namespace with its own address, joined by a bridge. Shows what
# happens when the leader is killed, and when a replica is cut off.
#
#   deploy/namespaces/run.sh                # builds kvd and kvctl first
#   deploy/namespaces/run.sh DIRECTORY      # takes them from there
#
# Needs Linux, bash, util-linux and iproute2; and root, unless the kernel allows unprivileged user namespaces.
#
# The script leaves nothing behind, even after kill -9. It runs in its own process, mount and network namespaces, and
# keeps its files in a tmpfs there, so everything disappears with its first process. The host's network is unchanged.
set -euo pipefail

if [ $# = 0 ]; then
	programs=$(mktemp -d)
	trap 'rm -rf "$programs"' EXIT
	echo "== building kvd and kvctl"
	(cd "$(dirname "$0")/../.." && CGO_ENABLED=0 go build -o "$programs" ./cmd/kvd ./cmd/kvctl)
	"$0" "$programs"
	exit
fi
if [ "$1" != --inside ]; then
	own=(--mount --net --pid --fork --kill-child --mount-proc)
	[ "$(id -u)" = 0 ] || own+=(--user --map-root-user)
	exec unshare "${own[@]}" "$0" --inside "$1"
fi

trap '[ $? = 0 ] || tail -n 20 log? >&2' EXIT
trap 'exit 130' INT TERM  # PID 1 of a namespace receives only the signals that it handles
mount -t tmpfs tmpfs /run # for the names of namespaces, and for data
mkdir /run/kvd
cp "$2/kvd" "$2/kvctl" /run/kvd
cd /run/kvd

address() { echo "10.77.0.$1"; }
clients() { echo "$(address "$1"):8000"; }
at=$(clients 1),$(clients 2),$(clients 3)

# Clients connect from the bridge's address.
kvctl() { ./kvctl --at "$at" "$@"; }

declare -A process
start() {
	ip netns exec "replica$1" ./kvd start --id "$1" --dir "data$1" --insecure-open-to-everybody \
		--member "1=$(address 1):7000,$(clients 1)" \
		--member "2=$(address 2):7000,$(clients 2)" \
		--member "3=$(address 3):7000,$(clients 3)" 2>> "log$1" &
	process[$1]=$!
	disown # so that bash does not report that it was killed
}

# leader waits for a leader other than $1.
leader() {
	for _ in {1..100}; do
		found=$(kvctl status 2> /dev/null | awk -v not="${1-0}" '$2 == "leader" && $1 != not { print $1 }') || true
		if [ -n "$found" ]; then
			echo "$found"
			return
		fi
		sleep 0.1
	done
	echo "no replica leads" >&2
	return 1
}

expect() {
	if [ "$1" != "$2" ]; then
		echo "read \"$1\", want \"$2\"" >&2
		exit 1
	fi
	echo "   read: $1"
}

echo "== three namespaces, joined by a bridge"
ip link set lo up
ip link add bridge0 type bridge
ip address add 10.77.0.254/24 dev bridge0
ip link set bridge0 up
for i in 1 2 3; do
	ip netns add "replica$i"
	ip link add "port$i" type veth peer name eth0 netns "replica$i"
	ip link set "port$i" master bridge0 up
	ip -n "replica$i" address add "$(address "$i")/24" dev eth0
	ip -n "replica$i" link set eth0 up
	ip -n "replica$i" link set lo up
	start "$i"
	echo "   replica $i has $(address "$i")"
done

first=$(leader)
echo "== replica $first leads; write through replica 1"
at=$(clients 1) kvctl put ship Fram

echo "== kill the leader, replica $first, and write again"
kill -9 "${process[$first]}"
kvctl put ship Gjoa
expect "$(kvctl get ship)" Gjoa
second=$(leader "$first")

echo "== replica $second leads now; start replica $first again"
start "$first"

echo "== take the link of replica $second down, and write to the others"
ip link set "port$second" down
others=$(for i in 1 2 3; do [ "$i" = "$second" ] || clients "$i"; done | paste -sd , -)
at=$others kvctl put ship Maud

echo "== replica $second has missed that write, and must not answer a read"
if old=$(ip netns exec "replica$second" ./kvctl --at "$(clients "$second")" --timeout 1s get ship 2>&1); then
	echo "it answered: $old" >&2
	exit 1
fi
echo "   $old"

echo "== bring its link up, and read there"
ip link set "port$second" up
expect "$(at=$(clients "$second") kvctl get ship)" Maud

kvctl status | sed 's/^/   /'
echo "== done: nothing is left behind"
