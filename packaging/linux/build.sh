#!/usr/bin/env bash
# Makes the .deb and the .rpm for those processors that packaging/build.sh, which calls it, has compiled for.
# DIST, VERSION and SOURCE_DATE_EPOCH are as there.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
: "${DIST:?}" "${VERSION:?}" "${SOURCE_DATE_EPOCH:?}"

# v2.49.2 depends on an untagged version of github.com/anchore/ar, which not every module proxy has.
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1

source scripts/progress.sh
packaging/documents.sh "$DIST/share/doc"
find "$DIST/share/doc" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
gzip -n -9 -k -f "$DIST"/share/man1/*.1
# The units are for a program that was copied by hand.
for unit in quorate quorate-manager; do sed 's|/usr/local/bin/|/usr/bin/|' "packaging/$unit.service" >"$DIST/share/$unit.service"; done
for ARCH in amd64 arm64; do
	[[ -f $DIST/bin/linux-$ARCH/quorate ]] || continue
	export ARCH
	for kind in deb rpm; do
		go run -v "$nfpm" package --config packaging/linux/nfpm.yaml --packager "$kind" --target "$DIST" 2>&1 | progress
	done
done
