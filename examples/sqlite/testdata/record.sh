#!/usr/bin/env bash
# Writes the fixture of a release with that release's programs: ledger (this example) and kvctl. It needs curl, python3,
# and two loopback ports.
#
#	record.sh BIN_DIR OUTPUT.zip [FIRST_PORT]
set -euo pipefail
bin=$(realpath "$1")
output=$(realpath "$2")
port=${3:-7400}
if [ -e "$output" ]; then
	echo "$output exists; the fixture of a release is never rewritten" >&2
	exit 2
fi

work=$(mktemp -d)
pid=
trap 'kill $pid 2>/dev/null || true; rm -rf "$work"' EXIT
mkdir "$work/fixture"
cd "$work/fixture"
at=127.0.0.1:$((port + 11))

start() {
	"$bin/ledger" start --id 1 --dir "$1" --member "1=127.0.0.1:$((port + 1)),$at" --trailing-log-bytes 1KiB 2>"$work/log" &
	pid=$!
	sleep 1
	kill -0 $pid # It has exited if its ports were taken.
	curl -fs --retry 30 --retry-delay 1 --retry-all-errors "http://$at/readyz" >/dev/null
}

stop() {
	kill "-$1" $pid
	wait $pid 2>/dev/null || true
}

call() { curl -fsS "http://$at/v1/call/$1" -d "$2" "${@:3}"; }

# pay makes transfers to an account, the last of them in a session.
pay() {
	local session reply payment='{"from":"ann","to":"'$1'","amount":7,"receipt":"AP8K"}'
	call deposit '{"to":"ann","amount":1000}'
	for _ in $(seq 30); do call transfer "$payment"; done
	session=$(curl -fsS -X POST "http://$at/v1/sessions" | tr -dc 0-9)
	reply=$(call transfer "$payment" -H "Session: $session" -H "Serial: 1")
	echo "{\"session\":$session,\"payment\":$payment,\"reply\":$reply}" >>sessions.jsonl
} >/dev/null

start killed
pay "before the marker"
"$bin/kvctl" --at "$at" snapshot
pay "after the marker"
call audit '{}' >audit.json
stop KILL

cp -r killed stopped
start stopped
"$bin/kvctl" --at "$at" snapshot
stop TERM

cp -r stopped "$work/source"
start "$work/source"
"$bin/kvctl" --at "$at" backup backup
stop TERM

python3 -m zipfile -c "$output" ./*
