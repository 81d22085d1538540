#!/bin/sh
# Creates a CA and one certificate per argument, with openssl:
#
#   deploy/certificates.sh DIRECTORY replica1,10.0.0.1 replica2,10.0.0.2,two.example.org
#
# writes replica1.crt and replica1.key, valid for the names and addresses after the comma, and so on. An existing CA is
# reused, so more replicas can be added later. The script also writes a client token, unless one exists.
set -eu

if [ $# -lt 2 ]; then
	sed -n 's/^# \{0,1\}//; 2,4p' "$0" >&2
	exit 2
fi
umask 077 # also makes the directory private
mkdir -p "$1"
cd "$1"
shift

new_key() {
	openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1"
}

if [ ! -e ca.key ]; then
	new_key ca.key
	openssl req -x509 -new -key ca.key -days 3650 -subj "/CN=kvd authority" -out ca.crt
fi
[ -e token ] || openssl rand -hex 32 > token

for replica; do
	name=${replica%%,*}
	# TLS clients check only these subject alternative names, and IP addresses need their own prefix.
	names=$(echo "${replica#*,}" | tr , '\n' | sed -E '/^[0-9.]+$|:/s/^/IP:/; /^IP:/!s/^/DNS:/' | paste -sd , -)
	new_key "$name.key"
	# A replica is a server to some of its peers, and a client to others.
	printf 'subjectAltName=%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$names" > "$name.ext"
	openssl req -new -key "$name.key" -subj "/CN=$name" |
		openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -days 825 -extfile "$name.ext" -out "$name.crt"
	rm "$name.ext"
done
