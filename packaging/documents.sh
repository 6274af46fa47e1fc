#!/usr/bin/env bash
# Copies the manual, and the files that it tells readers to use, into a directory. The layout is that
# of the repository, so relative links keep working. A link to a file that is not copied becomes
# plain text with that file's path in the source tree. packaging/build.sh calls this script for the
# tarballs, and linux/build.sh for the .deb and the .rpm.
#
#   packaging/documents.sh DIR
set -euo pipefail
to=$(realpath -m -- "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

for file in *.md docs/*.* docs/examples/*/*.* test/README.md packaging/{quorate.rules.yml,quorate-manager.rules.yml,grafana/quorate.json,grafana/quorate-manager.json,kubernetes/quorate.yaml}; do
	install -D -m 644 "$file" "$to/$file"
done
install -D -m 755 scripts/gen-certs.sh "$to/scripts/gen-certs.sh"

cd "$to"
for page in *.md docs/*.md test/README.md; do
	edits=
	while read -r target; do
		file=$(realpath -m --relative-to=. "$(dirname "$page")/${target%%#*}")
		[[ -e $file ]] || edits+="s|\[\([^][]*\)\]($target)|\1 (source file \`$file\`)|g;"
	done < <(grep -o '](\([^):#]*\(#[^):]*\)\?\))' "$page" | sed 's/^](//; s/)$//' | sort -u)
	# The last expression avoids repeating a path that is already the text of its link.
	sed -i -e "$edits" -e 's|\(`[^`]*`\) (source file \1)|\1|g' "$page"
done
