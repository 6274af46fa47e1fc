// Package version identifies the build of the program.
package version

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"sync"
)

// Number is the version of this program.
const Number = "0.9.0"

// Redis is the version that the server announces by default. Libraries choose their commands by it:
// they need 7.4 to let hash fields expire, and expect our defaults for search and time series from 8.0.
const Redis = "8.0.0"

// Commit returns the abbreviated commit of this build, or "" if it is unknown. After "go build" in
// a modified checkout, it ends with "-dirty". After "go install ...@VERSION", it is the commit or
// tag in the module's version.
var Commit = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return cmp.Or(commitIn(info.Settings), commitOf(info.Main.Version))
})

// untagged matches a pseudo-version, which ends with the commit's time and hash.
var untagged = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{8})[0-9a-f]{4}$`)

// commitOf returns the commit that a module's version names, or its tag.
func commitOf(module string) string {
	if found := untagged.FindStringSubmatch(module); found != nil {
		return found[1]
	}
	if module == "(devel)" { // The build has no version information.
		return ""
	}
	return module
}

func commitIn(settings []debug.BuildSetting) string {
	revision, dirty := "", ""
	for _, s := range settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value[:min(len(s.Value), 8)]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "-dirty"
		}
	}
	if revision == "" {
		return ""
	}
	return revision + dirty
}

// Release returns the version that nodes exchange. It includes the commit, unless that is unknown
// or the release's tag.
func Release() string {
	if c := Commit(); c != "" && c != "v"+Number {
		return Number + "+" + c
	}
	return Number
}
