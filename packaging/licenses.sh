#!/usr/bin/env bash
# Prints the license and notice files of every module that the program contains on Linux or macOS.
# It fails if a module has none.
set -euo pipefail
shopt -s nullglob nocaseglob
cd "$(dirname "${BASH_SOURCE[0]}")/.."

for system in linux darwin; do
	GOOS=$system GOARCH=arm64 go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' .
done | LC_ALL=C sort -u | while read -r path version dir; do
	licenses=()
	for file in "$dir"/{LICEN[SC]E,COPYING}* "$dir"/LICENSES/*; do
		if [[ -f $file ]]; then licenses+=("$file"); fi
	done
	if ((${#licenses[@]} == 0)); then
		echo "licenses.sh: $path has no LICENSE or COPYING file in $dir" >&2
		exit 1
	fi
	printf '\n==== %s %s: https://pkg.go.dev/%s\n\n' "$path" "$version" "$path"
	cat "${licenses[@]}" "$dir"/NOTICE*
done
