#!/usr/bin/env bash
# Builds the release artifacts in dist/. "make packages" runs this script.
#
#   packaging/build.sh [OS/ARCH]...     by default, only this machine's platform
#
#   DIST               output directory (default: dist/)
#   SOURCE_DATE_EPOCH  modification time of all files, in Unix seconds (default: the commit's time)
#
# The build is reproducible: no file records the time, user or directory of the build.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

source scripts/progress.sh

say() { printf 'packages: %s\n' "$*"; }

die() {
	printf 'packages: %s\n' "$*" >&2
	exit 1
}

platforms=("$@")
if ((${#platforms[@]} == 0)); then platforms=("$(go env GOOS)/$(go env GOARCH)"); fi
for platform in "${platforms[@]}"; do
	[[ $platform =~ ^[a-z0-9]+/[a-z0-9]+$ ]] || die "invalid platform '$platform': expected OS/ARCH, such as linux/amd64"
done

umask 022
export LC_ALL=C CGO_ENABLED=0 GOFLAGS="${GOFLAGS:-} -trimpath"
DIST=${DIST:-$PWD/dist}
mkdir -p "$DIST"
DIST=$(cd "$DIST" && pwd)
VERSION=$(sed -n 's/^const Number = "\(.*\)"$/\1/p' internal/version/version.go)
[[ -n $VERSION ]] || die "cannot find the version number in internal/version/version.go"
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export DIST VERSION SOURCE_DATE_EPOCH
rm -rf "${DIST:?}"/{bin,share,quorate[_-]*,SHA256SUMS}

# tarball packs a platform's program for those who unpack it anywhere.
tarball() {
	local name=quorate-$VERSION-$1 stage
	stage=$(mktemp -d)
	install -D -m 755 "$DIST/bin/$1/quorate" "$stage/$name/quorate"
	ln -s quorate "$stage/$name/rladmin"
	ln -s quorate "$stage/$name/crdb-cli"
	packaging/documents.sh "$stage/$name"
	install -m 644 LICENSE packaging/{quorate,quorate-manager,quorate-databases}.service "$DIST"/share/{man1/quorate.1,licenses.txt} "$stage/$name"
	install -D -m 644 -t "$stage/$name/completion" "$DIST"/share/{quorate.bash,_quorate,quorate.fish}
	install -D -m 644 -t "$stage/$name/man/man1" "$DIST"/share/man1/*.1
	# Its server has its data where it is started, as without a file.
	sed '/^dir /d; /^pidfile /d' packaging/redis.conf >"$stage/$name/redis.conf"
	tar -C "$stage" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --format=gnu -cf - "$name" |
		gzip -n -9 >"$DIST/$name.tar.gz"
	rm -r "$stage"
}

say "building Quorate $VERSION for ${platforms[*]}; the first build takes several minutes per platform"
mkdir "$DIST/share"
say "generating the manual pages and the completion scripts"
go run -v ./packaging/pages "$DIST/share" 2>&1 | progress
packaging/licenses.sh >"$DIST/share/licenses.txt"
for platform in "${platforms[@]}"; do
	say "compiling $platform"
	name=${platform/\//-}
	GOOS=${platform%/*} GOARCH=${platform#*/} go build -v -buildvcs=true -ldflags='-s -w' -o "$DIST/bin/$name/quorate" . 2>&1 | progress
	tarball "$name"
done
if ! go version -m "$DIST/bin/$name/quorate" | grep -q vcs.revision; then
	say "warning: the executables do not record their commit: build in a clone, not in a linked git worktree"
fi
for kind in linux image helm; do
	if [[ -x packaging/$kind/build.sh ]]; then
		say "packaging/$kind/build.sh"
		"packaging/$kind/build.sh"
	fi
done
(cd "$DIST" && find . -maxdepth 1 -type f -printf '%f\n' | sort | xargs sha256sum) >"$DIST.sums"
mv "$DIST.sums" "$DIST/SHA256SUMS"
say "done:"
ls -sh "$DIST"
