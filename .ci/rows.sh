# What .ci/nightly and .ci/long-hunts share. Each is a table of rows, and a row is a function row_NAME below its comment.

# run_rows DEFAULTS [NAME...] runs the named rows, or else the default ones. It continues after a row has failed, and then
# returns 1.
run_rows() {
	local defaults=$1 name status failed=
	shift
	if [ "${1:-}" = --help ]; then
		print_help
		return
	fi
	[ $# -gt 0 ] || set -- $defaults
	for name; do
		if ! declare -F "row_$name" >/dev/null; then
			echo "there is no row $name; --help lists them" >&2
			return 2
		fi
	done

	for name; do
		echo "== $name ($(date -u +%H:%M:%S))"
		# In a condition, bash would ignore set -e within the row.
		set +e
		(
			set -e
			"row_$name"
		)
		status=$?
		set -e
		[ $status != 130 ] || return 130 # simrun catches Ctrl-C, so bash would continue
		[ $status = 0 ] || failed+=" $name"
	done

	if [ -n "$failed" ]; then
		echo "these rows have failed:$failed" >&2
		return 1
	fi
}

# print_help prints the script's header, and each row with its comment.
print_help() {
	awk 'NR == 1 { next }
		/^#/ { text = text substr($0, 3) "\n"; next }
		/^set -e/ { printf "%s", text }
		/^row_/ { sub(/^row_/, ""); sub(/\(.*/, ""); gsub(/\n/, "\n\t", text); printf "\n%s\n\t%s", $0, text }
		{ text = "" }' ".ci/$(basename "$0")"
}

# previous_release prints the commit or the tag in the last row of the table of releases.
previous_release() {
	tr -d '`' <docs/reference/releases.md |
		awk '$2 ~ /^v[0-9]/ && $4 != "not" { release = $4 == "its" ? $2 : $4 } END { print release }'
}
