// Package version identifies the build of the program.
package version

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"sync"
)

// Number is the version of this program.
const Number = "0.8.0"

// Redis is the version that the server announces by default. Libraries choose their commands by it:
// they need 7.4 to let hash fields expire, and expect our defaults for search and time series from 8.0.
const Redis = "8.0.0"

// Commit returns the first digits of the commit that the program was built from, followed by "-dirty" if more was changed: "go build" says it in
// a checkout. "go install ...@VERSION" knows the module's version instead, which has the commit or is its tag. Otherwise it is "".
var Commit = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return cmp.Or(commitIn(info.Settings), commitOf(info.Main.Version))
})

// untagged is a module's version where the commit has no tag: it ends with its time and first digits.
var untagged = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{8})[0-9a-f]{4}$`)

// commitOf returns the commit that a module's version names, or its tag.
func commitOf(module string) string {
	if found := untagged.FindStringSubmatch(module); found != nil {
		return found[1]
	}
	if module == "(devel)" { // built from files of which Go knows no more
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

// Release distinguishes this build from others: nodes exchange it.
func Release() string {
	if c := Commit(); c != "" && c != "v"+Number {
		return Number + "+" + c
	}
	return Number
}
