#!/usr/bin/env bash
# Runs staticcheck and prints what it finds in lines that are new since the first release, tests included.
# Exit status 1 if there is anything. With --install it only fetches and builds its tools, in bin/: the rest needs no network.
set -euo pipefail
cd "$(dirname "$0")/.."
base=6b3bfde
if ! git cat-file -e "$base^{commit}" 2>/dev/null; then
	echo "lint skipped: the git history does not contain commit $base"
	exit 0
fi
staticcheck=honnef.co/go/tools/cmd/staticcheck@v0.8.2 revgrep=github.com/golangci/revgrep/cmd/revgrep@v0.8.0
tools=$PWD/bin/lint-${staticcheck#*@}-${revgrep#*@}
[ -x "$tools/staticcheck" ] || GOBIN=$tools go install "$staticcheck"
[ -x "$tools/revgrep" ] || GOBIN=$tools go install "$revgrep"
[ "${1:-}" != --install ] || exit 0
found=$(mktemp) trouble=$(mktemp)
trap 'rm -f "$found" "$trouble"' EXIT
# It fails where it finds anything, and also where it can't run: then there is no report.
"$tools/staticcheck" -tags hooks ./... >"$found" 2>"$trouble" || [ -s "$found" ] || {
	cat "$trouble"
	exit 1
}
"$tools/revgrep" "$base" <"$found"
