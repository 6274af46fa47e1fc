#!/bin/sh
# Lays out what the container image has: tree.sh PROGRAM ENTRYPOINT BUSYBOX DIR [LICENSES]. The Dockerfile and build.sh call it.
#
# The program needs no other file. It has Redis's names, for images of Redis are started and asked by them, and the users are for messages
# and for "--user redis". The shell is for what people write into compose files: health checks with a pipe, commands with variables.
# The CA certificates, which busybox.sh writes beside the shell, verify cloud storage services.
set -eu
here=$(dirname "$0")
root=$4/root
umask 022
mkdir -p "$root/usr/local/bin" "$root/usr/share/doc/quorate" "$root/bin" "$root/tmp" "$4/data"
chmod 1777 "$root/tmp"
cp "$1" "$root/usr/local/bin/quorate"
cp "$2" "$root/usr/local/bin/docker-entrypoint.sh"
cp "$3" "$root/bin/busybox"
chmod 755 "$root/usr/local/bin/quorate" "$root/bin/busybox"
chmod 4755 "$root/usr/local/bin/docker-entrypoint.sh" # packaging/entrypoint says why
for name in redis valkey; do
	for part in server sentinel cli; do ln -s quorate "$root/usr/local/bin/$name-$part"; done
done
# The shell knows all of its commands by itself. These are for "docker exec CONTAINER ls" and for programs.
for name in sh cat chmod chown cp env find getopt grep head hostname id ls mkdir mv nc nslookup ps rm sed sleep tail tar test touch vi wget; do
	ln -s busybox "$root/bin/$name"
done
printf '#!/bin/sh\nexec sh "$@"\n' >"$root/bin/bash"
chmod 755 "$root/bin/bash"
cp -R "$here/etc" "$root/etc"
cp "$here/../../LICENSE" ${5:+"$5"} "$root/usr/share/doc/quorate"
if [ -f "$3.copyright" ]; then cp "$3.copyright" "$root/usr/share/doc/quorate/busybox.copyright"; fi
if [ -f "$3.ca" ]; then
	mkdir -p "$root/etc/ssl/certs"
	install -m 644 "$3.ca" "$root/etc/ssl/certs/ca-certificates.crt"
	install -m 644 "$3.ca.copyright" "$root/usr/share/doc/quorate/ca-certificates.copyright"
fi
