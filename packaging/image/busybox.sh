#!/bin/sh
# Writes the shell of the container image for a processor, Debian's busybox-static, and its license beside it: busybox.sh ARCH FILE
# It also writes the public CA certificates of Debian's ca-certificates to FILE.ca, with their license.
#
# apt has its own files here, so that this machine's packages stay as they are, and other processors than its own can be asked for.
set -eu
arch=$1
file=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
command -v apt-get >/dev/null || {
	echo "busybox.sh: the image's shell is a package of Debian's: make images on Debian or Ubuntu, or by docker build" >&2
	exit 1
}
mkdir -p "$work/lists/partial" "$work/cache/archives/partial"
: >"$work/status"
apt() {
	apt-get -q -q -o APT::Architecture="$arch" -o APT::Architectures="$arch" -o Dir::State::lists="$work/lists" -o Dir::State::status="$work/status" \
		-o Dir::Cache="$work/cache" -o APT::Sandbox::User="$(id -un)" "$@"
}
apt update
(cd "$work" && apt download busybox-static ca-certificates)
dpkg-deb -x "$work"/busybox-static_*.deb "$work/files"
cp "$work/files/bin/busybox" "$file" 2>/dev/null || cp "$work/files/usr/bin/busybox" "$file"
cp "$work/files/usr/share/doc/busybox-static/copyright" "$file.copyright"
dpkg-deb -x "$work"/ca-certificates_*.deb "$work/files"
(LC_ALL=C && awk 1 "$work"/files/usr/share/ca-certificates/mozilla/*.crt) >"$file.ca" # awk ends every line
cp "$work/files/usr/share/doc/ca-certificates/copyright" "$file.ca.copyright"
