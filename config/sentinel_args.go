package config

import (
	"path/filepath"
	"strings"
)

// SentinelArgs reports whether a command line selects Sentinel mode, either by --sentinel or, as in
// Redis, by the program's name in args[0]. It returns the other arguments. If a value follows
// --sentinel, that is a data node's directive instead.
func SentinelArgs(args []string) (rest []string, sentinel bool) {
	if len(args) == 0 {
		return nil, false
	}
	name := filepath.Base(args[0])
	for _, program := range []string{"redis-sentinel", "valkey-sentinel", "quorate-sentinel"} {
		sentinel = sentinel || strings.Contains(name, program)
	}
	for i, arg := range args[1:] {
		if arg == "--sentinel" && (i+2 == len(args) || strings.HasPrefix(args[i+2], "--")) {
			sentinel = true
			continue
		}
		rest = append(rest, arg)
	}
	return rest, sentinel
}
