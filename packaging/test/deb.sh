#!/usr/bin/env bash
# Installs, upgrades, removes and purges the .deb in a Debian of its own, and looks at what becomes of data and settings:
#
#   packaging/test/deb.sh OLD.deb NEW.deb
#
#   BOOT=yes  boots it with systemd-nspawn, and the packages start and restart the service. Without, systemd doesn't run,
#             as in a container, and the script starts the server with the unit's command
#   BASE      a directory that debootstrap has made, which is copied; otherwise debootstrap makes one, in minutes
#   MIRROR    where debootstrap gets its packages, if not where it does by itself
#
# It needs root, debootstrap and redis-cli, and with BOOT python3-pyftpdlib. Nothing but this script reaches the servers, and they reach nothing: they have
# network and processes of their own.
set -euo pipefail

die() {
	printf 'deb.sh: %s\n' "$*" >&2
	exit 1
}

if [[ ${1:-} != --inside ]]; then
	if (($# != 2)) || [[ ! -f $1 || ! -f $2 ]]; then die "usage: deb.sh OLD.deb NEW.deb"; fi
	[[ $(id -u) == 0 ]] || die "only root can make a Debian"
	command -v redis-cli >/dev/null || die "redis-cli is missing"
	if [[ -n ${BOOT:-} ]]; then python3 -c 'import pyftpdlib' || die "python3-pyftpdlib is missing"; fi
	work=$(mktemp -d)
	machine=''
	# shellcheck disable=SC2317 # trap calls it
	finish() {
		if [[ -n $machine ]]; then
			kill "$machine" 2>/dev/null || true
			wait "$machine" || true
		fi
		rm -rf --one-file-system "$work"
	}
	trap finish EXIT
	if [[ -n ${BASE:-} ]]; then
		cp -a "$BASE" "$work/root"
	else
		echo "debootstrap makes a Debian, which takes minutes"
		debootstrap --variant=minbase --include=adduser,dbus,systemd-sysv bookworm "$work/root" ${MIRROR:+"$MIRROR"} >"$work/log" || die "$(tail "$work/log")"
	fi
	cp "$1" "$work/root/old.deb"
	cp "$2" "$work/root/new.deb"
	if [[ -z ${BOOT:-} ]]; then
		unshare --net --mount --pid --fork --kill-child "$0" --inside "$work/root"
		exit
	fi
	systemd-nspawn --directory="$work/root" --boot --private-network --register=no --keep-unit --console=pipe </dev/null >"$work/log" 2>&1 &
	machine=$!
	for ((i = 0; i < 600; i++)); do
		if init=$(pgrep --parent "$machine" -x systemd) && [[ -S /proc/$init/root/run/dbus/system_bus_socket ]]; then break; fi
		kill -0 "$machine" 2>/dev/null || die "it doesn't boot: $(tail "$work/log")"
		sleep 0.1
	done
	nsenter --target "$init" --net "$0" --inside "$work/root" "$init"
	exit
fi

root=$2 init=${3:-}
if [[ -z $init ]]; then
	mount -t proc proc "$root/proc"
	ip link set lo up
fi

inside() {
	local enter=(chroot "$root")
	if [[ -n $init ]]; then enter=(nsenter --target "$init" --all); fi
	"${enter[@]}" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "$@"
}

# expect compares what a command prints.
expect() {
	local want=$1 got
	shift
	got=$("$@" 2>&1) || true
	[[ $got == "$want" ]] || die "$*: '$got', not '$want'"
}

# contains looks for a text in what a command prints.
contains() {
	local want=$1 got
	shift
	got=$("$@" 2>&1) || true
	[[ $got == *"$want"* ]] || die "$*: '$got' has no '$want'"
}

# running waits until the server answers, which systemd has started, or this script does.
running() {
	if [[ -z $init ]]; then
		local command
		command=$(sed -n 's/^ExecStart=//p' "$root/usr/lib/systemd/system/quorate.service")
		inside install -d -o quorate -g quorate /run/quorate # RuntimeDirectory=
		# shellcheck disable=SC2086 # the words of a command
		inside setpriv --reuid quorate --regid quorate --clear-groups ${command/--supervised systemd/} >>"$root/log" 2>&1 &
		server=$!
	fi
	answering
}

answering() {
	for ((i = 0; i < 300; i++)); do
		if [[ $(redis-cli ping 2>&1) == PONG ]]; then return; fi
		sleep 0.1
	done
	die "the server doesn't answer: $(if [[ -n $init ]]; then inside journalctl -n 10 -u quorate; else tail "$root/log"; fi)"
}

# leave stops a server that this script has started: systemd's goes on, and the packages stop it.
leave() {
	if [[ -z $init ]]; then
		redis-cli shutdown
		wait "$server" || die "the server has failed: $(tail "$root/log")"
	fi
}

wants=$root/etc/systemd/system/multi-user.target.wants/quorate.service

echo "install: $(dpkg-deb -f "$root/old.deb" Version)"
inside dpkg -i /old.deb </dev/null
expect "quorate quorate 750" inside stat -c '%U %G %a' /etc/quorate
expect "quorate quorate 640" inside stat -c '%U %G %a' /etc/quorate/redis.conf
expect "quorate quorate 700" inside stat -c '%U %G %a' /var/lib/quorate
[[ -L $wants ]] || die "the service isn't enabled"
running
leave
install -m 600 /dev/null "$root/etc/quorate/users.acl"
inside chown quorate:quorate /etc/quorate/users.acl
echo "aclfile /etc/quorate/users.acl" >>"$root/etc/quorate/redis.conf"
if [[ -n $init ]]; then inside systemctl restart quorate; fi
running
expect OK redis-cli set hello world
expect OK redis-cli config set maxmemory 123mb
expect OK redis-cli config rewrite
expect OK redis-cli acl setuser reader on '>secret' '~*' +get
expect OK redis-cli acl save
before=$(redis-cli info server | grep quorate_version)
leave

echo "upgrade: $(dpkg-deb -f "$root/new.deb" Version)"
inside dpkg -i /new.deb </dev/null
running
[[ $(redis-cli info server | grep quorate_version) != "$before" ]] || die "the old program runs"
expect world redis-cli get hello
expect $'maxmemory\n128974848' redis-cli config get maxmemory
expect world redis-cli --no-auth-warning --user reader --pass secret get hello
contains NOPERM redis-cli --no-auth-warning --user reader --pass secret set hello you
leave

# databases prints the process IDs of those that the manager has started.
databases() { inside sh -c 'cat /var/lib/quorate-manager/servers/database-*/pid'; }

# eventually repeats a command until it succeeds, for up to a minute.
eventually() {
	local deadline=$((SECONDS + 60)) got
	until got=$("$@" 2>&1); do
		((SECONDS < deadline)) || die "$*: $got"
		sleep 0.5
	done
}

# jobs_without_tmp runs the manager's jobs that need temporary files: its unit makes /tmp read-only.
jobs_without_tmp() {
	local vault=/var/lib/quorate-manager/vault at
	inside quorate manager database change db-1 --backup-to "$vault" --backup-continuous
	eventually inside sh -c "quorate verify --from $vault/*-log"
	at=$(date -u '+%F %T.%3N UTC')
	inside quorate manager database restore db-1 --at "$at" --as earlier
	inside quorate manager database delete earlier --yes
	eventually inside quorate manager database test-restore db-1
	# The loopback interface of this script's network serves an FTP server for the export to a URL.
	python3 -m pyftpdlib --interface 127.0.0.1 --port 2121 --write --directory "$root/srv" >/dev/null 2>&1 &
	local ftp=$!
	eventually inside quorate manager database export db-1 --to ftp://127.0.0.1:2121/export.rdb
	kill "$ftp"
	contains "keys: 1," inside quorate verify --from /srv/export.rdb
}

if [[ -n $init ]]; then
	echo "a manager, whose databases go on when it is stopped and when the package is replaced"
	expect disabled inside systemctl is-enabled quorate-manager
	inside systemctl start quorate-manager
	until [[ -S $root/var/lib/quorate-manager/api ]]; do sleep 0.1; done
	inside env QUORATE_MANAGER_PASSWORD=redis123 quorate manager create --user admin@redis.com --address 127.0.0.1
	inside quorate manager database create db-1 --port 12000
	contains "db:1  db-1 redis active" inside /usr/lib/quorate/rladmin status databases
	expect OK redis-cli -p 12000 set hello manager
	jobs_without_tmp
	database=$(databases)
	inside systemctl stop quorate-manager
	expect manager redis-cli -p 12000 get hello
	inside systemctl start quorate-manager
	manager=$(inside systemctl show -P MainPID quorate-manager)
	inside dpkg -i /new.deb </dev/null
	[[ $(inside systemctl show -P MainPID quorate-manager) != "$manager" ]] || die "the manager of before runs"
	expect manager redis-cli -p 12000 get hello
	expect "$database" databases
	inside systemctl enable quorate-manager
fi

echo "remove, and install again"
inside dpkg -r quorate </dev/null
[[ ! -e $root/usr/bin/quorate ]] || die "the program is still there"
if [[ -n $init ]]; then contains "Connection refused" redis-cli -p 12000 ping; fi
inside dpkg -i /new.deb </dev/null
running
expect world redis-cli get hello
leave
if [[ -n $init ]]; then
	for ((i = 0; i < 300; i++)); do
		if [[ $(redis-cli -p 12000 get hello 2>&1) == manager ]]; then break; fi
		sleep 0.1
	done
	expect manager redis-cli -p 12000 get hello
fi

echo purge
cp "$root/usr/bin/quorate" "$root/other"
inside dpkg -P quorate </dev/null
for path in /etc/quorate /var/lib/quorate /var/lib/quorate-manager /usr/bin/quorate /usr/share/doc/quorate "${wants#"$root"}"; do
	[[ ! -e $root$path && ! -L $root$path ]] || die "$path is still there"
done

echo "install beside a server that has the port"
(cd "$root/tmp" && exec "$root/other" >/dev/null) &
server=$!
answering
contains "another server, perhaps redis-server, is using port 6379" inside dpkg -i /new.deb
contains "Status: install ok installed" inside dpkg -s quorate
[[ ! -L $wants ]] || die "the service is enabled"
redis-cli shutdown
wait "$server"

if [[ -n $init ]]; then
	echo "the machine goes down: databases end while there is still a network"
	cat >"$root/etc/systemd/system/network-until.service" <<-'END'
		[Unit]
		Before=network.target
		Wants=network.target
		[Service]
		Type=oneshot
		RemainAfterExit=yes
		ExecStart=/bin/true
		ExecStop=/bin/sh -c 'ls -l /proc/[0-9]*/exe 2>&1 | grep -c quorate-manager/programs >/left'
	END
	inside systemctl start network-until quorate-manager
	until [[ -S $root/var/lib/quorate-manager/api ]]; do sleep 0.1; done
	inside env QUORATE_MANAGER_PASSWORD=redis123 quorate manager create --user admin@redis.com --address 127.0.0.1
	inside quorate manager database create db-1 --port 12000
	inside systemctl poweroff
	until [[ ! -e /proc/$init ]]; do sleep 0.1; done
	expect 0 cat "$root/left"
fi
echo "all is well"
