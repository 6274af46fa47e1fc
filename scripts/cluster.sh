#!/usr/bin/env bash
# Runs a Quorate cluster on this machine, for experiments. See the usage below.
#
# A cluster lives in one directory. The file .quorate-cluster marks it as created by this script and
# stores its options. node-I/ is the data directory of node I, and contains redis.conf, quorate.log,
# output.log (the process's standard output and error) and pid.
set -euo pipefail

if ((BASH_VERSINFO[0] * 100 + BASH_VERSINFO[1] < 404)); then
	echo "cluster.sh: bash 4.4 or later is required, but this is $BASH_VERSION: put a newer bash first in PATH" >&2
	exit 1
fi

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
host=127.0.0.1
marker=.quorate-cluster
wait_seconds=${QUORATE_WAIT_SECONDS:-30}
. "$root/scripts/common.sh"

# The shape of the cluster: from the command line, else from the marker file, else these.
nodes='' port='' plain='' dir=$root/cluster
# What --conf adds to the files that write_conf writes.
directives=()
default_nodes=3 default_port=7001

usage() {
	cat <<'END'
usage: scripts/cluster.sh ACTION [--nodes N] [--port P] [--dir D] [--plain] [--conf 'NAME VALUE']...

Runs a Quorate cluster on this machine, for experiments.

Actions:
  start      build bin/quorate, start the nodes, and wait until they form a cluster
  status     show the state of each node; succeeds if the cluster is complete, which means
             that any one node can be stopped or lose its disk
  primary    wait until there is a primary, and print its node number (plain mode only)
  stop       stop all nodes and keep their data
  kill I     kill node I with SIGKILL, to simulate a crash
  restart I  start node I again, stopping it first if it is running
  logs I     show the end of node I's log
  clean      stop all nodes and delete the directory with all data

Options:
  --nodes N  number of nodes (default 3)
  --port P   client port of node 1 (default 7001); the other nodes use P+1, P+2 and so on,
             and each node also uses its port plus 10000 and plus 20000
  --dir D    directory for all data (default: cluster/ in the repository)
  --plain    run the nodes as one server in plain mode: every node accepts every command, so
             clients do not need to support Redis Cluster
  --conf 'NAME VALUE'
             add a line to the redis.conf of each new node, for example
             --conf 'quorate-initial-groups 1'

--nodes, --port and --plain are stored in the directory, so later calls need only --dir.

Environment:
  QUORATE_BIN           executable to run instead of building bin/quorate; if neither this nor
                        Go is available, the nodes run the installed quorate
  QUORATE_WAIT_SECONDS  how long to wait for nodes to start or stop (default 30)
END
}

is_number() { [[ $1 =~ ^[1-9][0-9]{0,4}$ ]]; }

# ---- where things are -------------------------------------------------------

node_port() { echo $((port + $1 - 1)); }
node_dir() { echo "$dir/node-$1"; }
node_conf() { echo "$dir/node-$1/redis.conf"; }

# is_made: is $dir a directory of this script?
is_made() { [[ -f $dir/$marker ]]; }

# load_shape fills $nodes and $port from the marker file. Values given on the
# command line must agree with it.
load_shape() {
	local key value kept_nodes='' kept_port='' kept_plain=''
	while IFS='=' read -r key value; do
		case $key in
		nodes) kept_nodes=$value ;;
		port) kept_port=$value ;;
		plain) kept_plain=$value ;;
		esac
	done <"$dir/$marker"
	if ! is_number "$kept_nodes" || ! is_number "$kept_port"; then
		die "$dir/$marker is damaged: it must hold nodes=N and port=P"
	fi
	if [[ ${nodes:-$kept_nodes} != "$kept_nodes" || ${port:-$kept_port} != "$kept_port" ]]; then
		die "the cluster in $dir has $kept_nodes nodes from port $kept_port: run 'clean' first, or choose another directory with --dir"
	fi
	if [[ -n $plain && -z $kept_plain ]]; then
		die "the nodes in $dir run in cluster mode, not in plain mode: run 'clean' first, or choose another directory with --dir"
	fi
	nodes=$kept_nodes port=$kept_port plain=$kept_plain
}

# need_cluster is for every action but start.
need_cluster() {
	is_made || die "there is no cluster in $dir: create one with 'scripts/cluster.sh start'"
	load_shape
}

need_node() {
	if ! is_number "${1:-}" || (($1 > nodes)); then
		die "invalid node '${1:-}': give a number from 1 to $nodes"
	fi
}

# ---- processes --------------------------------------------------------------

# node_pid prints the process id of node I if it runs. Ids are reused, so the
# process must also have been started with the node's file.
node_pid() {
	local home=$dir/node-$1 pid
	[[ -f $home/pid ]] || return 1
	pid=$(<"$home/pid")
	is_process "$pid" "$home/redis.conf" && echo "$pid"
}

count_running() {
	local i n=0
	for ((i = 1; i <= nodes; i++)); do
		if node_pid "$i" >/dev/null; then n=$((n + 1)); fi
	done
	echo "$n"
}

is_gone() { ! is_process "$1"; }

launch() {
	local home
	home=$(node_dir "$1")
	detached "$bin" "$(node_conf "$1")" </dev/null >>"$home/output.log" 2>&1 &
	local pid=$!
	echo "$pid" >"$home/pid"
	# For a moment the process is still a copy of this shell, which node_pid takes for a stranger.
	until_true has_begun "$1" "$pid" || die "node $1 (pid $pid) did not start within $wait_seconds seconds"
}

has_begun() { is_gone "$2" || node_pid "$1" >/dev/null; }

# terminate sends SIGTERM to node I and waits.
terminate() {
	local pid
	pid=$(node_pid "$1") || return 0
	kill -TERM "$pid" 2>/dev/null || true
	until_true is_gone "$pid" ||
		die "node $1 (pid $pid) did not stop within $wait_seconds seconds: kill it with 'scripts/cluster.sh kill $1$(dir_option)'"
}

# ---- asking a node ----------------------------------------------------------

is_listening() { (exec 3<>"/dev/tcp/$host/$1") 2>/dev/null; }

# cluster_info prints a node's answer to CLUSTER INFO; fails if there is none in two seconds. In plain mode it says the
# same from INFO quorate, and from whether the node gets an answer to a read.
cluster_info() {
	(
		exec 3<>"/dev/tcp/$host/$1" || exit 1
		if [[ -n $plain ]]; then
			printf 'INFO quorate\r\n' >&3
		else
			printf 'CLUSTER INFO\r\n' >&3
		fi
		IFS= read -r -t 2 header <&3 || exit 1
		header=${header%$'\r'}
		if [[ $header =~ ^[\$=]([0-9]{1,6})$ ]]; then
			IFS= read -r -t 2 -d '' -N "${BASH_REMATCH[1]}" body <&3 || exit 1
			body=${body//$'\r'/}
			if [[ -n $plain ]]; then
				body=${body//$'\n'cluster_/$'\n'quorate_}
				IFS= read -r -t 2 _ <&3 || exit 1 # the end of the reply
				printf 'DBSIZE\r\n' >&3
				if IFS= read -r -t 2 header <&3 && [[ $header == :* ]]; then
					body+=$'\n'cluster_state:ok$'\n'cluster_slots_assigned:16384
				else
					body+=$'\n'cluster_state:fail
				fi
			fi
			printf '%s\n' "$body"
		else
			printf '%s\n' "$header" # an error reply
		fi
	) 2>/dev/null
}

# role prints the first element of node I's reply to ROLE, or nothing if the node does not answer.
role() {
	(
		exec 3<>"/dev/tcp/$host/$(node_port "$1")" || exit 0
		printf 'ROLE\r\n' >&3
		for _ in 1 2 3; do IFS= read -r -t 2 line <&3 || exit 0; done
		printf '%s\n' "${line%$'\r'}"
	) 2>/dev/null
}

is_answering() { cluster_info "$(node_port "$1")" >/dev/null; }

is_ok() {
	local info
	info=$'\n'$(cluster_info "$(node_port "$1")")$'\n' || return 1
	[[ $info == *$'\n'cluster_state:ok$'\n'* && $info == *$'\n'cluster_slots_assigned:16384$'\n'* ]]
}

# can_tell_complete: do all nodes that answer know what a complete cluster is? While one of the first release is
# among them, the others can't find out either.
can_tell_complete() {
	local i info
	for ((i = 1; i <= nodes; i++)); do
		if info=$(cluster_info "$(node_port "$i")") && [[ $info == *cluster_state:* && $info != *quorate_complete:* ]]; then return 1; fi
	done
}

# why_incomplete prints why the cluster isn't complete by node I; fails if it is.
why_incomplete() {
	local info
	info=$'\n'$(cluster_info "$(node_port "$1")")$'\n' || return 1
	[[ $info != *$'\n'quorate_complete:yes$'\n'* ]] || return 1
	info=${info#*$'\n'quorate_incomplete_reason:}
	say "${info%%$'\n'*}"
}

# all_complete: the cluster is complete by all nodes, or one has ended.
all_complete() {
	local i
	for ((i = 1; i <= nodes; i++)); do
		node_pid "$i" >/dev/null || return 0
		if why_incomplete "$i" >/dev/null; then return 1; fi
	done
}

# await_complete gives the cluster time to become complete, and says so if it doesn't.
await_complete() {
	if (($(count_running) < nodes)) || ! can_tell_complete; then return; fi
	until_true all_complete || say "the cluster is available, but not complete yet: before you stop another node, wait until 'scripts/cluster.sh status$(dir_option)' succeeds"
}

# is_settled: node I is as wanted ($2 is is_ok or is_answering), or has ended.
is_settled() { "$2" "$1" || ! node_pid "$1" >/dev/null; }

# all_settled: all nodes are ok, or one has ended.
all_settled() {
	local i
	for ((i = 1; i <= nodes; i++)); do
		node_pid "$i" >/dev/null || return 0
	done
	for ((i = 1; i <= nodes; i++)); do
		is_ok "$i" || return 1
	done
}

# explain says why node I is not as wanted.
explain() {
	local why
	if ! node_pid "$1" >/dev/null; then
		why="node $1 has exited"
	elif is_answering "$1"; then
		why="node $1 answers, but the cluster is not complete after $wait_seconds seconds ($(cluster_info "$(node_port "$1")" |
			grep -E '^(cluster_state|cluster_slots_assigned):|^-' | paste -s -d ' ' - || true))"
	else
		why="node $1 does not answer on port $(node_port "$1") after $wait_seconds seconds"
	fi
	printf 'cluster.sh: %s. Its last log lines:\n' "$why" >&2
	show_logs "$1" 15 >&2
}

show_logs() {
	local file
	for file in "$(node_dir "$1")"/{output,quorate}.log; do
		if [[ -s $file ]]; then
			say "--- $file"
			tail -n "$2" "$file"
		fi
	done
}

# ---- making a cluster -------------------------------------------------------

check_ports_of() {
	local p
	for p in "$(node_port "$1")" $(($(node_port "$1") + 10000)); do
		if is_listening "$p"; then
			die "port $p is in use by another program: choose another with --port"
		fi
	done
}

check_ports() {
	local i
	if ((port + nodes - 1 + 10000 > 65535)); then
		die "port $port is too high, because each node also uses its port plus 10000: choose a lower one with --port"
	fi
	for ((i = 1; i <= nodes; i++)); do
		if node_pid "$i" >/dev/null; then continue; fi
		check_ports_of "$i"
	done
}

make_dir() {
	if [[ -e $dir && ! -d $dir ]]; then
		die "$dir is not a directory: choose another with --dir"
	fi
	if [[ -d $dir && -n $(ls -A "$dir") ]]; then
		die "$dir is not empty and was not created by this script: choose another with --dir"
	fi
	if ! mkdir -p "$dir" 2>/dev/null || [[ ! -w $dir ]]; then
		die "cannot write to $dir: choose another with --dir"
	fi
	dir=$(cd "$dir" && pwd -P)
	printf 'nodes=%s\nport=%s\n' "$nodes" "$port" >"$dir/$marker"
	if [[ -n $plain ]]; then echo plain=yes >>"$dir/$marker"; fi
}

# conf_quote puts its argument in quotes for redis.conf.
conf_quote() {
	local s=${1//\\/\\\\}
	printf '"%s"' "${s//\"/\\\"}"
}

write_conf() {
	local i all=()
	for ((i = 1; i <= nodes; i++)); do all+=("$host:$(node_port "$i")"); done
	mkdir -p "$(node_dir "$1")"
	cat >"$(node_conf "$1")" <<-END
		# Node $1 of $nodes. scripts/cluster.sh creates this file only once, so you can edit it.
		port $(node_port "$1")
		bind $host
		dir $(conf_quote "$(node_dir "$1")")
		cluster-enabled $([[ -n $plain ]] && echo no || echo yes)
		quorate-initial-nodes ${all[*]}
		logfile "quorate.log"
		pidfile "quorate.pid"
		daemonize no
	END
	for i in ${directives[@]+"${directives[@]}"}; do printf '%s\n' "$i" >>"$(node_conf "$1")"; done
}

# ---- actions ----------------------------------------------------------------

start() {
	local i started=()
	if is_made; then
		load_shape
		if (($(count_running) == nodes)); then
			say "already running: $nodes nodes from port $port in $dir"
			return
		fi
	else
		nodes=${nodes:-$default_nodes} port=${port:-$default_port}
	fi
	check_ports
	is_made || make_dir
	build
	for ((i = 1; i <= nodes; i++)); do
		if node_pid "$i" >/dev/null; then continue; fi
		[[ -f $(node_conf "$i") ]] || write_conf "$i"
		launch "$i"
		started+=("$i")
		say "started node $i on $host:$(node_port "$i")"
	done
	if ! until_true all_settled || (($(count_running) < nodes)); then
		explain "$(first_bad)"
		for i in "${started[@]}"; do terminate "$i"; done
		die "the cluster did not come up; the new nodes were stopped again, and their files are in $dir"
	fi
	await_complete
	if [[ -n $plain ]]; then
		say "the server is up: $nodes nodes in plain mode. Next:"
		say "  $(program) cli -p $port set hello world"
	else
		say "the cluster is up: $nodes nodes, all 16384 slots. Next:"
		say "  $(program) cli -c -p $port set hello world"
	fi
	say "  scripts/cluster.sh status$(dir_option)"
}

# first_bad prints the node that is to blame: one that ended before one that is not ok.
first_bad() {
	local i
	for ((i = 1; i <= nodes; i++)); do
		node_pid "$i" >/dev/null || { echo "$i" && return; }
	done
	for ((i = 1; i <= nodes; i++)); do
		is_ok "$i" || { echo "$i" && return; }
	done
	echo 1
}

# dir_option is what later calls need to find this cluster.
dir_option() { if [[ $dir != "$root/cluster" ]]; then printf ' --dir %q' "$dir"; fi; }

status() {
	local i pid state why bad=0 tell=1
	can_tell_complete || tell=0
	for ((i = 1; i <= nodes; i++)); do
		if ! pid=$(node_pid "$i"); then
			state="not running"
		elif is_ok "$i"; then
			state="ok (pid $pid)"
			if ((tell)) && why=$(why_incomplete "$i"); then state="available, but the cluster is not complete: $why (pid $pid)"; fi
		elif is_answering "$i"; then
			state="running, but the cluster is unavailable (pid $pid)"
		else
			state="running, but does not answer (pid $pid)"
		fi
		say "node $i  $host:$(node_port "$i")  $state"
		[[ $state == ok* ]] || bad=1
	done
	return "$bad"
}

# print_primary prints the number of the primary, or fails if no node is one. A node must first
# answer a read, which shows that any election is over.
print_primary() {
	local i
	for ((i = 1; i <= nodes; i++)); do
		if node_pid "$i" >/dev/null && is_ok "$i" && [[ $(role "$i") == master ]]; then
			echo "$i"
			return
		fi
	done
	return 1
}

primary() {
	[[ -n $plain ]] || die "'primary' needs nodes that were started with --plain: in cluster mode, each shard has its own primary"
	(($(count_running) * 2 > nodes)) || die "there is no primary, because only $(count_running) of $nodes nodes are running: restart the others"
	until_true print_primary || die "no primary was elected within $wait_seconds seconds: see 'scripts/cluster.sh status$(dir_option)'"
}

# stop stops all nodes. Its optional argument replaces the final message.
stop() {
	local i pid
	if (($(count_running) == 0)); then
		say "no node is running in $dir"
		return
	fi
	for ((i = 1; i <= nodes; i++)); do # all at once: one after the other would elect new leaders for nothing
		if pid=$(node_pid "$i"); then kill -TERM "$pid" 2>/dev/null || true; fi
	done
	for ((i = 1; i <= nodes; i++)); do
		terminate "$i"
	done
	say "${1:-stopped; the data is kept in $dir}"
}

kill_node() {
	local pid
	pid=$(node_pid "$1") || die "node $1 is not running"
	kill -KILL "$pid" 2>/dev/null || true
	until_true is_gone "$pid" || die "node $1 (pid $pid) is still running $wait_seconds seconds after SIGKILL: check whether its disk is responding"
	say "killed node $1 (pid $pid); restart it with 'scripts/cluster.sh restart $1$(dir_option)'"
}

restart() {
	local want=is_ok
	build
	terminate "$1"
	check_ports_of "$1"
	launch "$1"
	# Without a majority the cluster can't be ok, whatever this node does.
	if (($(count_running) * 2 <= nodes)); then want=is_answering; fi
	if ! until_true is_settled "$1" "$want" || ! node_pid "$1" >/dev/null; then
		explain "$1"
		exit 1
	fi
	if [[ $want == is_ok ]]; then
		say "restarted node $1 on $host:$(node_port "$1")"
		await_complete
	else
		say "restarted node $1 on $host:$(node_port "$1"); the cluster is waiting for a majority of its $nodes nodes"
	fi
}

logs() {
	show_logs "$1" 50
	say "--- to follow the log: tail -F $(printf '%q' "$(node_dir "$1")/quorate.log")"
}

clean() {
	if [[ ! -e $dir ]]; then
		say "nothing to clean: $dir does not exist"
		return
	fi
	is_made || die "$dir was not created by this script (it has no $marker), so it was not deleted"
	load_shape
	if (($(count_running) > 0)); then stop "stopped the nodes"; fi
	rm -rf -- "$dir"
	say "removed $dir"
}

# ---- command line -----------------------------------------------------------

action='' node=''
while (($# > 0)); do
	case $1 in
	--nodes | --port | --dir | --conf)
		(($# > 1)) || die "$1 needs a value"
		case $1 in
		--nodes) nodes=$2 ;;
		--port) port=$2 ;;
		--dir) dir=$2 ;;
		--conf)
			[[ -n $2 && $2 != *$'\n'* ]] || die "--conf needs exactly one line for redis.conf"
			directives+=("$2")
			;;
		esac
		shift 2
		continue
		;;
	--plain) plain=yes ;;
	-h | --help | help)
		usage
		exit
		;;
	-*) die "unknown option $1 (see --help)" ;;
	*)
		if [[ -z $action ]]; then
			action=$1
		elif [[ -z $node ]]; then
			node=$1
		else
			die "too many arguments: $1 (see --help)"
		fi
		;;
	esac
	shift
done

if [[ -n $nodes ]] && { ! is_number "$nodes" || ((nodes > 100)); }; then
	die "--nodes must be a number from 1 to 100, not '$nodes'"
fi
if [[ -n $port ]] && { ! is_number "$port" || ((port > 55535)); }; then
	die "--port must be a number from 1 to 55535, not '$port'"
fi
is_number "$wait_seconds" || die "QUORATE_WAIT_SECONDS must be a number, not '$wait_seconds'"
[[ -n $dir ]] || die "--dir must not be empty"
case $dir in
/*) ;;
*) dir=$PWD/$dir ;;
esac
dir=${dir%/}
if [[ -d $dir ]]; then dir=$(cd "$dir" && pwd -P); fi # one spelling, for node_pid to compare
[[ -n $dir && $dir != *$'\n'* ]] || die "--dir must not be the root directory or contain a newline"

case $action in
kill | restart | logs) ;;
*) [[ -z $node ]] || die "$action takes no argument '$node' (see --help)" ;;
esac
case $action in
start) start ;;
status | primary | stop)
	need_cluster
	"$action"
	;;
kill | restart | logs)
	need_cluster
	need_node "$node"
	if [[ $action == kill ]]; then kill_node "$node"; else "$action" "$node"; fi
	;;
clean) clean ;;
'')
	usage >&2
	exit 2
	;;
*) die "unknown action $action (see --help)" ;;
esac
