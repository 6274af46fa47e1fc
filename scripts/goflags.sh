#!/bin/sh
# Prints the GOFLAGS of the quick build. The quick start, vet, the tests and the linters all use
# them, because Go reuses a compiled package only if the flags are the same.
#
# The quick build omits the profile default.pgo, debug information, and inlining in packages whose
# speed does not matter to tests. The compiler also collects its garbage less often. On a small
# machine, it uses one thread for each package, which takes less CPU time.
module=github.com/quorate/quorate
no_inlining() { printf " '-gcflags=%s=-dwarf=false -l'" "$@"; }

runtime="GOGC=off GOMEMLIMIT=2GiB"
[ "$(getconf _NPROCESSORS_ONLN)" -gt 2 ] || runtime="$runtime GOMAXPROCS=1"

printf %s "-trimpath -pgo=off '-toolexec=env $runtime' -gcflags=all=-dwarf=false"
no_inlining "$module"
for dir in admin archive follow manager node/internal node/offline regions sentinel server tool packaging; do
	no_inlining "$module/$dir/..."
done
for dir in archive bench clients console containers course databases docs e2e jepsen moments sim simulation types; do
	no_inlining "$module/test/$dir/..."
done
no_inlining "$module/node" "$module/test/regions"
for owner in chromedp miekg minio redis; do no_inlining "github.com/$owner/..."; done
no_inlining google.golang.org/...
echo
