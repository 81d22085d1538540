#!/usr/bin/env bash
# Writes the fixture of a release with that release's binaries. See README.md.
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
declare -A pids
trap 'kill "${pids[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
mkdir "$work/fixture"
cd "$work/fixture"

client() { echo "127.0.0.1:$((port + 10 + $1))"; }
member() { echo "$1=127.0.0.1:$((port + $1)),$(client "$1")"; }

start() {
	local id=$1
	shift
	"$bin/kvd" start --id "$id" --cluster fixture --dir "replica-$id" --record "recordings/$id" "$@" 2>"$work/$id.log" &
	pids[$id]=$!
}

stop() {
	kill "-$2" "${pids[$1]}"
	wait "${pids[$1]}" 2>/dev/null || true
	unset "pids[$1]"
}

ready() {
	sleep 1
	kill -0 "${pids[$1]}" # It has exited if its ports were taken.
	curl -fs --retry 30 --retry-delay 1 --retry-all-errors "http://$(client "$1")/readyz" >/dev/null
}

kvctl() { "$bin/kvctl" --at "$(client 2),$(client 3)" "$@"; }
http() { curl -fsS -X "$1" "http://$(client 2)$2" "${@:3}"; }

# populate writes keys below a prefix, and a session whose last reply is cached.
populate() {
	local prefix=$1 session reply
	for i in $(seq 10); do kvctl put "$prefix/key-$i" "value $i"; done
	kvctl put "$prefix/key-1" overwritten
	kvctl del "$prefix/key-2"
	kvctl put "$prefix/empty" ""
	kvctl put "$prefix/ttl" "expires in a year" --ttl 8760h
	kvctl put "$prefix/expired" gone --ttl 100ms
	printf "%070000d" 7 | kvctl put "$prefix/large" -
	printf '\x00\xff\xfe\n\x80' | http PUT "/v1/kv/$prefix/%00%FF%0A" --data-binary @-
	http POST /v1/txn \
		-d '{"write": [{"key": "'"$prefix"'/txn", "put": "a"}, {"key": "'"$prefix"'/key-3", "append": "b"}]}'
	session=$(http POST /v1/sessions | tr -dc 0-9)
	reply=$(http POST "/v1/kv/$prefix/counter?increment=5" -H "Session: $session" -H "Serial: 1")
	echo "{\"session\":$session,\"key\":\"$prefix/counter\",\"reply\":$reply}" >>sessions.jsonl
	kvctl incr "$prefix/counter" 100 # A cached reply now differs from the key.
	sleep 1
} >/dev/null

founding=(--member "$(member 1)" --member "$(member 2)" --member "$(member 3)")
for id in 1 2 3; do start "$id" "${founding[@]}"; done
for id in 1 2 3; do ready "$id"; done

populate snapshot
for id in 1 2 3; do "$bin/kvctl" --at "$(client "$id")" snapshot; done

start 4 --member "$(member 4)" --join "$(client 2)"
ready 4
until [ "$(kvctl members | grep -c voter)" = 4 ]; do sleep 0.2; done
kvctl members remove 1
stop 1 TERM
rm -r replica-1

populate log
kvctl del snapshot/key-4
kvctl put snapshot/key-5 "overwritten in the log"

http GET /v1/scan >keys.json
http GET /v1/members >members.json
kvctl backup backup # This takes a snapshot on the replica that serves it.
stop 4 KILL
stop 3 TERM
stop 2 TERM
"$bin/kvd" restore backup --dir restored --cluster restored --member "$(member 1)"

# A leader whose clock stops while it is partitioned violates its lease.
cat >"$work/lease.json" <<'END'
{"fault_nanos": 4000000000, "lease_drift_ppm": 1000,
 "traffic": {"clients": 2, "rate_per_second": 50, "keys": 2, "lease_reads_percent": 100},
 "schedule": [{"at_nanos": 500000000, "do": "clock-rate", "replicas": ["leader"], "for_nanos": 2500000000},
              {"at_nanos": 500000000, "do": "cut", "replicas": ["leader"], "for_nanos": 2500000000}]}
END
"$bin/simrun" run --scenario "$work/lease.json" --out failure >/dev/null || [ $? = 1 ]

python3 -m zipfile -c "$output" ./*
