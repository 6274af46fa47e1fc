#!/usr/bin/env bash
# Certificates for trying out TLS: a CA, and a server's, a client's and a general certificate of it. See usage below.
#
# What is there stays, so that the script can run again: for more names, or for a certificate that was deleted. The
# server's certificate is made anew when it lacks a name or ends within a day, with the key that it has.
set -euo pipefail

usage() {
	cat <<'END'
usage: scripts/gen-certs.sh DIR [NAME | ADDRESS]...

Creates these files in DIR. Only you can read them.

  ca.crt, ca.key          the certificate authority (CA) that signs the other certificates
  server.crt, server.key  for a server with the given names and addresses
                          (default: localhost 127.0.0.1 ::1)
  client.crt, client.key  for clients
  both.crt, both.key      for a process that is both server and client, such as a redis-server
                          node in a cluster

Use them only for testing: anyone who has ca.key can create certificates that will be accepted.
END
}

case ${1:-} in
'' | -h | --help)
	usage
	[[ ${1:-} ]] && exit 0
	exit 2
	;;
-*)
	echo "gen-certs.sh: unknown option $1" >&2
	usage >&2
	exit 2
	;;
esac
command -v openssl >/dev/null || {
	echo "gen-certs.sh: openssl was not found in PATH: install OpenSSL" >&2
	exit 1
}

umask 077
mkdir -p -- "$1"
dir=$(cd -- "$1" && pwd -P)
shift
(($#)) || set -- localhost 127.0.0.1 ::1
days=3650

names=''
for name; do
	case $name in
	*[!A-Za-z0-9.:*-]* | '')
		echo "gen-certs.sh: '$name' is not a valid host name or IP address" >&2
		exit 2
		;;
	*:* | [0-9]*.[0-9]*.[0-9]*.[0-9]*) names+=,IP:$name ;;
	*) names+=,DNS:$name ;;
	esac
done
names=${names#,}

# quiet runs openssl and shows what it says only if it fails.
quiet() {
	local said
	said=$(openssl "$@" 2>&1) || {
		echo "gen-certs.sh: openssl $1 failed:" >&2
		printf '%s\n' "$said" >&2
		exit 1
	}
}

# key NAME: a private key, unless there is one. It gets its name when it is complete.
key() {
	[[ -s $dir/$1.key ]] && return
	quiet genrsa -out "$dir/$1.key.new" 2048
	mv -- "$dir/$1.key.new" "$dir/$1.key"
}

# certificate NAME SUBJECT EXTENSIONS: a certificate of the CA for the key, unless there is one that is good.
certificate() {
	local crt=$dir/$1.crt
	if [[ -s $crt && -s $dir/$1.key ]] && openssl x509 -in "$crt" -noout -checkend 86400 >/dev/null 2>&1 &&
		openssl verify -CAfile "$dir/ca.crt" "$crt" >/dev/null 2>&1; then
		return
	fi
	key "$1"
	printf '%b' "basicConstraints=CA:FALSE\nsubjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid\n$3" >"$dir/$1.ext"
	quiet req -new -sha256 -key "$dir/$1.key" -subj "/O=Quorate test/CN=$2" -out "$dir/$1.csr"
	quiet x509 -req -sha256 -in "$dir/$1.csr" -CA "$dir/ca.crt" -CAkey "$dir/ca.key" -set_serial "0x$(openssl rand -hex 16 | sed 's/^./1/')" \
		-days $days -extfile "$dir/$1.ext" -out "$crt.new"
	mv -- "$crt.new" "$crt"
	rm -f -- "$dir/$1.csr" "$dir/$1.ext"
	echo "made $crt"
}

# has_names CERTIFICATE: whether it is for all names that were given.
has_names() {
	local name text all
	IFS=, read -ra all <<<"$names"
	for name in "${all[@]}"; do
		case $name in
		IP:*) text=$(openssl x509 -in "$1" -noout -checkip "${name#IP:}") ;;
		*) text=$(openssl x509 -in "$1" -noout -checkhost "${name#DNS:}") ;;
		esac
		[[ $text == *' does match '* ]] || return
	done
}

if [[ ! -s $dir/ca.crt || ! -s $dir/ca.key ]]; then
	key ca
	quiet req -x509 -new -sha256 -key "$dir/ca.key" -days $days -subj "/O=Quorate test/CN=Certificate authority" \
		-addext keyUsage=critical,keyCertSign,cRLSign -out "$dir/ca.crt.new"
	mv -- "$dir/ca.crt.new" "$dir/ca.crt"
	echo "made $dir/ca.crt"
fi
for one in server both; do
	[[ -s $dir/$one.crt ]] && ! has_names "$dir/$one.crt" && rm -f -- "$dir/$one.crt"
done
uses='keyUsage=digitalSignature,keyEncipherment\n'
certificate server "${1:0:64}" "${uses}extendedKeyUsage=serverAuth\nsubjectAltName=$names\n"
certificate client client "${uses}extendedKeyUsage=clientAuth\n"
certificate both "${1:0:64}" "${uses}extendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=$names\n"

cat <<END

Start a server that accepts only TLS clients:
  quorate --port 0 --tls-port 6379 --tls-cert-file $dir/server.crt --tls-key-file $dir/server.key --tls-ca-cert-file $dir/ca.crt
Connect to it:
  redis-cli --tls --cert $dir/client.crt --key $dir/client.key --cacert $dir/ca.crt
For the nodes of a cluster, use the same server options and add --tls-cluster yes.
END
