#!/usr/bin/env bash
# Simulates three machines on this one, for experiments with the manager. Each has its own loopback
# address, or its own ports if the system has only 127.0.0.1. See the usage below.
#
# The machines live in one directory, which the file .quorate-machines marks as created by this
# script. I/ holds the data of machine I, I.log its manager's output, and I.pid the manager's process
# ID. The servers' process IDs are in I/servers/NAME/pid. The script signals no other process.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
marker=.quorate-machines
wait_seconds=${QUORATE_WAIT_SECONDS:-60}
. "$root/scripts/common.sh"
dir=$root/machines password=redis123 user=admin@redis.com empty=''

usage() {
	cat <<'END'
usage: scripts/manager.sh ACTION [--dir D] [--password P]

Simulates three machines on this one, for experiments with the manager.

Actions:
  start          build bin/quorate, start three managers, and join them into one cluster
  start --empty  only start the managers, so that you can create the cluster yourself
  status         show the machines and databases
  stop           stop everything and keep the data, which the next start uses again
  kill I         kill the manager and the servers of machine I, to simulate a power failure
  restart I      start machine I again, stopping it first if it is running
  clean          stop everything and delete the directory with all data

Options:
  --dir D        directory for all data (default: machines/ in the repository)
  --password P   password of the administrator, admin@redis.com (default redis123)

The machines are 127.0.0.1, 127.0.0.2 and 127.0.0.3, and use the same ports. If the system has only
127.0.0.1, as macOS does, the ports of machine 2 are 100 higher, and those of machine 3 are 200 higher.

Environment:
  QUORATE_BIN           executable to run instead of building bin/quorate; if neither this nor
                        Go is available, the managers run the installed quorate
  QUORATE_HOSTS         the three addresses, separated by spaces; they do not have to differ
  QUORATE_WAIT_SECONDS  how long to wait for processes to start or stop (default 60)
END
}

# ---- processes --------------------------------------------------------------

# manager_pid prints the process ID of manager I if it runs.
manager_pid() {
	local pid
	[[ -f $dir/$1.pid ]] && pid=$(<"$dir/$1.pid") && is_process "$pid" "manager --dir $dir/$1 " && echo "$pid"
}

# server_pids prints those of the servers on machine I that run.
server_pids() {
	local file pid
	for file in "$dir/$1"/servers/*/pid; do
		if [[ -f $file ]] && pid=$(<"$file") && is_process "$pid" "${file%pid}"; then echo "$pid"; fi
	done
}

runs() { manager_pid "$1" >/dev/null || [[ -n $(server_pids "$1") ]]; }

no_manager() { ! manager_pid "$1" >/dev/null; }
no_servers() { [[ -z $(server_pids "$1") ]]; }

# terminate ends machines. The managers go first: they would start the servers again. Servers get one signal each, all at the same time.
terminate() {
	local i pid
	for i in "$@"; do
		if pid=$(manager_pid "$i"); then kill -TERM "$pid" 2>/dev/null || true; fi
	done
	for i in "$@"; do
		until_true no_manager "$i" || die "manager $i did not stop within $wait_seconds seconds: kill it with 'scripts/manager.sh kill $i$(dir_option)'"
	done
	for i in "$@"; do
		for pid in $(server_pids "$i"); do kill -TERM "$pid" 2>/dev/null || true; done
	done
	for i in "$@"; do
		until_true no_servers "$i" || die "a server of machine $i did not stop within $wait_seconds seconds: kill it with 'scripts/manager.sh kill $i$(dir_option)'"
	done
}

# ---- managers ---------------------------------------------------------------

is_made() { [[ -f $dir/$marker ]]; }

need_machines() {
	is_made || die "there are no machines in $dir: create them with 'scripts/manager.sh start'"
	read -r -a hosts <"$dir/$marker"
}

# ask sends manager I a request by its socket, for which no password is needed.
ask() {
	local i=$1
	shift
	QUORATE_MANAGER_DIR=$dir/$i "$bin" manager "$@"
}

is_open() { [[ -S $dir/$1/api ]] || no_manager "$1"; }

# port_offset prints how much higher than usual the ports of machine I are: an earlier one with the same address has those below.
port_offset() {
	local i offset=0
	for ((i = 0; i < $1 - 1; i++)); do
		if [[ ${hosts[i]} == "${hosts[$1 - 1]}" ]]; then offset=$((offset + 100)); fi
	done
	echo "$offset"
}

launch() {
	local host=${hosts[$1 - 1]} offset why
	offset=$(port_offset "$1")
	local at=(--address "$host")
	if ((offset > 0)); then at+=(--port-offset "$offset"); fi
	mkdir -p "$dir/$1"
	rm -f "$dir/$1/api" # of a manager that was killed
	detached "$bin" manager --dir "$dir/$1" "${at[@]}" --memory 2gb </dev/null >"$dir/$1.log" 2>&1 &
	local pid=$!
	echo "$pid" >"$dir/$1.pid"
	until_true has_begun "$1" "$pid" || true
	if until_true is_open "$1" && manager_pid "$1" >/dev/null; then
		say "manager $1 is running at https://$host:$((9443 + offset))"
		return
	fi
	why=$(tail -n 5 "$dir/$1.log")
	if [[ $why == *"assign requested address"* ]]; then
		if [[ -z ${QUORATE_HOSTS:-} && $host != 127.0.0.1 ]] && ! in_cluster "$1"; then
			hosts[$1 - 1]=127.0.0.1
			say "${hosts[@]}" >"$dir/$marker"
			launch "$1"
			return
		fi
		why+=$'\n'"This system has no address $host. Set QUORATE_HOSTS to three other addresses or, on macOS, add it until the next reboot with 'sudo ifconfig lo0 alias $host up'."
	fi
	die "manager $1 did not start: $why"
}

# For a moment the process is still a copy of this shell.
has_begun() { manager_pid "$1" >/dev/null || ! kill -0 "$2" 2>/dev/null; }

# in_cluster: machine I has one.
in_cluster() { [[ -f $dir/$1/machine.json ]]; }

start() {
	local i
	if is_made; then
		need_machines
	else
		read -r -a hosts <<<"${QUORATE_HOSTS:-127.0.0.1 127.0.0.2 127.0.0.3}"
		((${#hosts[@]} == 3)) || die "QUORATE_HOSTS must contain three addresses"
		if [[ -e $dir && -n $(ls -A "$dir" 2>&1) ]]; then die "$dir is not empty and was not created by this script: choose another with --dir"; fi
		mkdir -p "$dir" || die "cannot write to $dir: choose another with --dir"
		dir=$(cd "$dir" && pwd -P)
		say "${hosts[@]}" >"$dir/$marker"
	fi
	build
	for i in 1 2 3; do
		if manager_pid "$i" >/dev/null; then say "manager $i is already running"; else launch "$i"; fi
	done
	if [[ -n $empty ]]; then
		say "Next, join the managers into one cluster, as you would on three real machines:"
		say "  $(as 1) rladmin cluster create name cluster.local username $user password $password"
		for i in 2 3; do say "  $(as "$i") rladmin cluster join nodes ${hosts[0]} username $user password $password"; done
		return
	fi
	export QUORATE_MANAGER_PASSWORD=$password
	if ! in_cluster 1; then ask 1 create --user "$user" >/dev/null; fi
	for i in 2 3; do
		if ! in_cluster "$i"; then ask "$i" join "${hosts[0]}" --user "$user" >/dev/null; fi
	done
	say "The three machines form one cluster. Next, create a database, give it a moment to start, and write a key:"
	say "  curl -k -u $(printf %q "$user:$password") https://${hosts[0]}:9443/v1/bdbs -d '{\"name\":\"db-1\",\"memory_size\":104857600,\"replication\":true,\"port\":12000}'"
	say "  redis-cli -h ${hosts[0]} -p 12000 set hello world"
	for i in 2 3; do
		if (($(port_offset "$i") > 0)); then say "  redis-cli -h ${hosts[i - 1]} -p $((12000 + $(port_offset "$i"))) get hello    # on machine $i"; fi
	done
	say "Open the console, accept its certificate, and log in as $user with the password $password:"
	say "  https://${hosts[0]}:8443"
	say "Or check the status here, and see what happens when a machine fails:"
	say "  scripts/manager.sh status$(dir_option)"
	say "  scripts/manager.sh kill 1$(dir_option)"
	say "  $(as 2) rladmin"
}

# as prints how the program is called as if on machine I.
as() { printf 'QUORATE_MANAGER_DIR=%q %q' "$dir/$1" "$bin"; }

# dir_option is what later calls need to find these machines.
dir_option() { if [[ $dir != "$root/machines" ]]; then printf ' --dir %q' "$dir"; fi; }

status() {
	local i
	for i in 1 2 3; do
		if manager_pid "$i" >/dev/null; then
			ask "$i" status
			return
		fi
	done
	die "no manager is running in $dir: start them with 'scripts/manager.sh start$(dir_option)'"
}

kill_machine() {
	local pid
	runs "$1" || die "machine $1 is not running"
	if pid=$(manager_pid "$1"); then kill -KILL "$pid" 2>/dev/null || true; fi
	until_true no_manager "$1" || die "manager $1 is still running $wait_seconds seconds after SIGKILL: check whether its disk is responding"
	for pid in $(server_pids "$1"); do kill -KILL "$pid" 2>/dev/null || true; done
	until_true no_servers "$1" || die "a server of machine $1 is still running $wait_seconds seconds after SIGKILL: check whether its disk is responding"
	say "killed machine $1; restart it with 'scripts/manager.sh restart $1$(dir_option)'"
}

clean() {
	if [[ ! -e $dir ]]; then
		say "nothing to clean: $dir does not exist"
		return
	fi
	is_made || die "$dir was not created by this script (it has no $marker), so it was not deleted"
	terminate 1 2 3
	rm -rf -- "$dir"
	say "removed $dir"
}

# ---- command line -----------------------------------------------------------

action='' machine=''
while (($# > 0)); do
	case $1 in
	--dir | --password)
		[[ -n ${2:-} ]] || die "$1 needs a value"
		if [[ $1 == --dir ]]; then dir=$2; else password=$2; fi
		shift
		;;
	--empty) empty=yes ;;
	-h | --help | help)
		usage
		exit
		;;
	-*) die "unknown option $1 (see --help)" ;;
	*)
		if [[ -z $action ]]; then
			action=$1
		elif [[ -z $machine ]]; then
			machine=$1
		else
			die "too many arguments: $1 (see --help)"
		fi
		;;
	esac
	shift
done
[[ $wait_seconds =~ ^[1-9][0-9]*$ ]] || die "QUORATE_WAIT_SECONDS must be a number, not '$wait_seconds'"
[[ $dir == /* ]] || dir=$PWD/$dir
if [[ -d $dir ]]; then dir=$(cd "$dir" && pwd -P); fi # one spelling, for comparisons with command lines

case $action in
kill | restart) [[ $machine =~ ^[123]$ ]] || die "invalid machine '$machine': give 1, 2 or 3" ;;
*) [[ -z $machine ]] || die "$action takes no argument '$machine' (see --help)" ;;
esac
case $action in
start | clean) "$action" ;;
status)
	need_machines
	bin=${QUORATE_BIN:-$root/bin/quorate}
	[[ -x $bin ]] || build
	status
	;;
stop)
	need_machines
	terminate 1 2 3
	say "stopped; the data is kept in $dir"
	;;
kill)
	need_machines
	kill_machine "$machine"
	;;
restart)
	need_machines
	build
	terminate "$machine"
	launch "$machine"
	;;
'')
	usage >&2
	exit 2
	;;
*) die "unknown action $action (see --help)" ;;
esac
