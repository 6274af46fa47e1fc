# shellcheck shell=bash
# Shows the progress of a long build: go build -v . 2>&1 | progress

# progress counts the packages that go's -v names, and says every ten seconds how many there are. It prints all other lines as they are.
progress() {
	local line got packages=0 next=$((SECONDS + 10))
	while true; do
		got=0
		read -r -t 2 line || got=$?
		if ((got == 0)); then
			if [[ $line =~ ^[A-Za-z0-9._/-]+$ ]]; then ((packages += 1)); else printf '%s\n' "$line"; fi
		elif ((got <= 128)); then
			return 0 # the end; above it is the time that is over
		fi
		if ((SECONDS >= next)); then
			printf 'still building, %d Go packages compiled\n' "$packages"
			next=$((SECONDS + 10))
		fi
	done
}
