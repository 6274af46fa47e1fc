#!/usr/bin/env bash
# Lints new and changed lines, and fails if there is a finding or if a linter cannot run.
#
#     scripts/lint.sh [--install] [go | other-go | javascript | shell | python]...
#
# "go" is the main module as the tests build it, since release 0.1.0. The other kinds are linted
# since 0.8.0, and their tools are installed only if such a file has changed. --install only
# installs the tools. They are kept outside the repository, because some contain Go files.
set -euo pipefail
cd "$(dirname "$0")/.."
first_release=6b3bfde base=3e03d74
cache=${XDG_CACHE_HOME:-$HOME/.cache}/quorate-lint
export CGO_ENABLED=0

die() {
	echo "lint.sh: $*" >&2
	exit 1
}

# provide INSTALLER PACKAGE... installs pinned packages once, and puts their programs in PATH.
provide() {
	local installer=$1 dir
	shift
	dir=$cache/$(printf %s "${*##*/}" | tr -c 'a-z0-9.' -)
	if [[ ! -e $dir/installed ]]; then
		command -v "$installer" >/dev/null || die "cannot install $*: install $installer first"
		rm -rf "$dir"
		case $installer in
		go) GOBIN=$dir/bin go install "$@" ;;
		npm) npm install --global --prefix "$dir" --ignore-scripts --no-fund --loglevel=error "$@" ;;
		micromamba) micromamba create -y -q -p "$dir" -c conda-forge "$@" ;;
		esac || die "$installer could not install $*: see its output above"
		touch "$dir/installed"
	fi
	PATH=$dir/bin:$PATH
	if [[ $installer == npm ]]; then export NODE_PATH=$dir/lib/node_modules; fi
}

# changed PATHSPEC... prints the files that are new or have changed, including untracked ones.
changed() {
	git -c core.quotePath=false diff --name-only --diff-filter=d "$base" -- "$@"
	git -c core.quotePath=false ls-files --others --exclude-standard -- "$@"
}

# check COMMIT COMMAND... runs a linter that prints FILE:LINE:COLUMN: MESSAGE, and reports the lines
# that have changed since COMMIT. Code that cannot be parsed or compiled fails on any line.
check() {
	local since=$1 found status=0
	local finding='^([^:]+):([0-9]+):([0-9]+)?:? *(.*)'
	local broken='\((compile|config)\)$|Parsing error|invalid-syntax|\[SC107[23]\]'
	shift
	[[ -z $install_only ]] || return 0
	found=$("$@" 2>&1 | sed 's|^\./||') || status=$?
	((status != 0)) || return 0
	if ((status > 1)) || grep -qE "$broken" <<<"$found" || ! grep -qE "$finding" <<<"$found"; then
		printf '%s\nlint.sh: "%s" could not check the code\n' "$found" "$*" >&2
		failed=1
	else
		revgrep -regexp "$finding" "$since" <<<"$found" || failed=1
	fi
}

# lint_other_go lints the changed Go files that the main build leaves out. It takes each with the
# first configuration that includes it, so that nothing else is compiled for another system.
lint_other_go() {
	local files file module config os arch cgo flag target
	local -A listed=() targets=()
	local main
	main="$(go env GOOS) $(go env GOARCH) 0 -tags=hooks"
	local configs=("$main" "${main%hooks}" "${main% 0 *} 1 -race"
		{'linux amd64','darwin arm64','linux arm64','linux riscv64','linux arm'}' 0 -tags=hooks')
	mapfile -t files < <(changed '*.go' ':!*/testdata/*')
	for file in "${files[@]}"; do
		local dir=./$file
		dir=${dir%/*} module=$dir
		until [[ -f $module/go.mod ]]; do module=${module%/*}; done
		for config in "${configs[@]}"; do
			read -r os arch cgo flag <<<"$config"
			target="$config $module .${dir#"$module"}"
			if [[ -z ${listed[$target]:-} ]]; then
				listed[$target]=$(GOOS=$os GOARCH=$arch CGO_ENABLED=$cgo go list -C "$dir" "$flag" \
					-e -find -f '{{.GoFiles}}{{.CgoFiles}}{{.TestGoFiles}}{{.XTestGoFiles}}' | tr '[]' '  ')
			fi
			if [[ ${listed[$target]} == *" ${file##*/} "* ]]; then
				[[ $module == . && $config == "$main" ]] || targets[$target]=1
				continue 2
			fi
		done
		die "no build configuration includes $file: add one to lint_other_go"
	done
	for target in "${!targets[@]}"; do
		read -r os arch cgo flag module dir <<<"$target"
		local with=(env "GOOS=$os" "GOARCH=$arch" "CGO_ENABLED=$cgo" "GOFLAGS=${GOFLAGS:-} $flag")
		pushd "$module" >/dev/null
		check "$base" "${with[@]}" staticcheck "$dir"
		check "$base" "${with[@]}" go vet "$dir"
		popd >/dev/null
	done
}

# run_eslint converts ESLint's report into the format that check reads.
run_eslint() {
	eslint --config scripts/eslint.config.cjs --format json "$@" | node -e '
		for (const file of JSON.parse(fs.readFileSync(0)))
			for (const m of file.messages)
				console.log("%s:%d:%d: %s (%s)",
					path.relative(".", file.filePath), m.line, m.column, m.message, m.ruleId)
	' || return "$((PIPESTATUS[1] ? 2 : PIPESTATUS[0]))"
}

lint_javascript() {
	local files
	mapfile -t files < <(changed '*.js' '*.mjs' '*.cjs')
	((${#files[@]})) || return 0
	provide npm eslint@10.17.0 @eslint/js@10.0.1 globals@17.16.0
	check "$base" run_eslint "${files[@]}"
}

lint_shell() {
	local file files=()
	while IFS= read -r file; do
		[[ -f $file ]] || continue
		if [[ $file == *.sh ]] || head -n 1 "$file" | grep -qaE '^#!.*[/ ](ba)?sh\b'; then
			files+=("$file")
		fi
	done < <(changed .)
	((${#files[@]})) || return 0
	provide micromamba shellcheck=0.11.0
	check "$base" shellcheck --external-sources --format=gcc "${files[@]}"
}

lint_python() {
	local file files
	mapfile -t files < <(changed '*.py')
	((${#files[@]})) || return 0
	provide micromamba ruff=0.16.9
	check "$base" ruff check --no-cache --output-format=concise "${files[@]}"
	mapfile -t files < <(changed '*.py' ':!test/')
	((${#files[@]})) || return 0
	provide micromamba mypy=2.3.0
	# Each file is checked separately, because programs in different directories may share a name.
	for file in "${files[@]}"; do
		check "$base" mypy --cache-dir="$cache/mypy" --check-untyped-defs --ignore-missing-imports \
			--follow-imports=silent --show-column-numbers "$file"
	done
}

install_only='' failed=0
if [[ ${1:-} == --install ]]; then
	install_only=yes
	shift
fi
(($#)) || set -- shell javascript python go other-go
for commit in "$first_release" "$base"; do
	git cat-file -e "$commit^{commit}" 2>/dev/null ||
		die "the git history does not contain commit $commit: run 'git fetch --unshallow'"
done
provide go honnef.co/go/tools/cmd/staticcheck@v0.8.2
provide go github.com/golangci/revgrep/cmd/revgrep@v0.8.0
for kind; do
	case $kind in
	go) check "$first_release" env GOGC=400 GOMEMLIMIT=4GiB staticcheck -tags hooks ./... ;;
	other-go) [[ -n $install_only ]] || lint_other_go ;;
	javascript) lint_javascript ;;
	shell) lint_shell ;;
	python) lint_python ;;
	*) die "unknown kind $kind: use go, other-go, javascript, shell or python" ;;
	esac
done
((failed == 0))
