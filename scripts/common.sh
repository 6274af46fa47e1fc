# What cluster.sh and manager.sh have in common: building the program, and processes that go on when the script has ended. Both set $root and
# $wait_seconds.

say() { printf '%s\n' "$*"; }

die() {
	printf '%s: %s\n' "${0##*/}" "$*" >&2
	exit 1
}

# build sets $bin to the program to run.
build() {
	if [[ -n ${QUORATE_BIN:-} ]]; then
		bin=$QUORATE_BIN
		[[ -x $bin ]] || die "QUORATE_BIN=$bin is not an executable file"
		return
	fi
	bin=$root/bin/quorate
	if ! command -v go >/dev/null; then
		bin=$(command -v quorate "$bin" | head -n 1) ||
			die "found neither go nor quorate in PATH: install Go (https://go.dev/dl) to build Quorate"
		say "Go is not installed, so the nodes run $bin"
		return
	fi
	if [[ -e $bin ]]; then
		say "building bin/quorate"
	else
		say "building bin/quorate; the first build can take a few minutes"
	fi
	# The quick build shares its compiled packages with "make test", but has no fault hooks. It never
	# replaces the optimized result of "make build".
	local flags=-trimpath
	[[ $(go version -m "$bin" 2>/dev/null) == *-pgo=*default.pgo* ]] || flags=$("$root/scripts/goflags.sh")
	source "$root/scripts/progress.sh"
	(cd "$root" && CGO_ENABLED=0 GOFLAGS="$(go env GOFLAGS) $flags" go build -v -tags= -o bin/quorate .) 2>&1 |
		progress >&2 || die "the build failed"
}

# program prints $bin as the user would type it in the current directory.
program() { printf '%q' "${bin#"$(pwd -P)"/}"; }

# detached becomes a command that goes on without this terminal. It is for the background: detached COMMAND &
detached() {
	local fd
	for fd in /dev/fd/*; do
		fd=${fd##*/}
		# Files that the caller has open aren't for it: it would keep the lock of "flock FILE scripts/cluster.sh start". 255 is bash's own.
		if [[ $fd =~ ^[0-9]+$ ]] && ((fd > 2 && fd != 255)); then eval "exec $fd>&-"; fi
	done
	# setsid: a Ctrl-C in this terminal is not for it; nohup: nor is closing it.
	if command -v setsid >/dev/null; then exec setsid nohup "$@"; fi
	exec nohup "$@"
}

# is_process succeeds if process $1 runs and has $2 on its command line, because IDs are reused. A
# process that only waits to be reaped does not run.
is_process() {
	local line
	[[ $1 =~ ^[1-9][0-9]*$ ]] && kill -0 "$1" 2>/dev/null && line=$(describe_process "$1") || return 1
	[[ $line != Z* && $line == *"${2:-}"* ]] || is_exiting "$1"
}

# is_exiting succeeds if process $1 has begun to exit, but may still hold its ports and locks. On
# Linux, it has no command line by then, and its main thread can become a zombie before the others end.
is_exiting() {
	local stat fields exiting=4 # PF_EXITING
	{ read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 1
	read -r -a fields <<<"${stat##*) }"
	local state=${fields[0]} flags=${fields[6]} threads=${fields[17]}
	((flags & exiting)) && [[ $state != [ZX] || $threads -gt 1 ]]
}

# describe_process prints the state and the command line of a process. It prefers /proc, because
# minimal Linux systems do not have ps.
describe_process() {
	local stat
	if [[ ! -r /proc/self/cmdline ]]; then
		ps -ww -o stat= -o args= -p "$1"
		return
	fi
	{
		read -r stat <"/proc/$1/stat" || return 1
		stat=${stat##*) }
		printf '%s ' "${stat%% *}"
		tr '\0' ' ' <"/proc/$1/cmdline"
	} 2>/dev/null
}

# until_true runs a command until it succeeds, fails after $wait_seconds.
until_true() {
	local end=$((SECONDS + wait_seconds))
	until "$@"; do
		((SECONDS < end)) || return 1
		sleep 0.1
	done
}
