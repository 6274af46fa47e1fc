#!/usr/bin/env bash
# Usage: older.sh DIR
#
# Installs what the tests of migrations from older Redis versions need, and touches nothing else:
#
#   DIR/servers   redis-server 6.2 from conda-forge, for QUORATE_OLD_SERVERS
#   DIR/source    the source of Debian's redis package, whose tests have old files, for REDIS_SUITE
set -euo pipefail
mkdir -p "${1:?usage: older.sh DIR}"/{servers,source,apt/lists/partial}
dir=$(cd "$1" && pwd -P)

micromamba create -y -q -p "$dir/6.2" -c conda-forge redis-server=6.2
ln -sfn ../6.2/bin "$dir/servers/6.2"

# The source comes from where this system has its own packages.
cd "$dir/apt"
# shellcheck disable=SC2016 # apt expands these.
apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) main' 'Created-By: Packages' | sort -u >sources.list
get=(apt-get -qq "-oDir::State::Lists=$PWD/lists" "-oDir::Cache=$PWD" "-oDir::Etc::SourceList=$PWD/sources.list"
	-oDir::Etc::SourceParts=/dev/null -oAPT::Sandbox::User=root)
"${get[@]}" update
"${get[@]}" source --download-only redis
tar -xf redis_*.orig.tar.gz -C "$dir/source" --strip-components=1
