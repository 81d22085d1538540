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

# Strict clients, such as Python from 3.13 on, demand the extensions of RFC 5280. OpenSSL's defaults vary.
sign_ca() {
	printf '%s\n' basicConstraints=critical,CA:TRUE keyUsage=critical,keyCertSign,cRLSign subjectKeyIdentifier=hash > ca.ext
	openssl x509 -req -signkey ca.key -sha256 -days 3650 -extfile ca.ext -out ca.crt
	rm ca.ext
}

if [ ! -e ca.key ]; then
	new_key ca.key
	# During a rotation two CAs are trusted, and some clients tell them apart only by name.
	openssl req -new -key ca.key -subj "/CN=kvd authority $(openssl rand -hex 4)" | sign_ca
elif [ "$(grep -c 'BEGIN CERTIFICATE' ca.crt)" = 1 ] &&
	openssl x509 -in ca.crt -noout -subject | grep -q 'kvd authority$' &&
	! openssl x509 -in ca.crt -noout -text | grep -q 'Key Usage'; then
	# With the same name and key, the certificates that it has signed stay valid.
	openssl req -new -key ca.key -subj "/CN=kvd authority" | sign_ca
	echo "ca.crt lacked a key usage and has been issued again; give the new file to clients that verify strictly" >&2
fi
[ -e token ] || openssl rand -hex 32 > token

for replica; do
	name=${replica%%,*}
	# TLS clients check only these subject alternative names, and IP addresses need their own prefix.
	names=$(echo "${replica#*,}" | tr , '\n' | sed -E '/^[0-9.]+$|:/s/^/IP:/; /^IP:/!s/^/DNS:/' | paste -sd , -)
	new_key "$name.key"
	# A replica is a server to some of its peers, and a client to others.
	printf '%s\n' "subjectAltName=$names" extendedKeyUsage=serverAuth,clientAuth keyUsage=critical,digitalSignature \
		basicConstraints=critical,CA:FALSE subjectKeyIdentifier=hash authorityKeyIdentifier=keyid > "$name.ext"
	openssl req -new -key "$name.key" -subj "/CN=$name" |
		openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -sha256 -days 825 -extfile "$name.ext" -out "$name.crt"
	rm "$name.ext"
done
