package panics

import (
	_ "embed"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// This file decides whether the process can survive a panic in a request. If the stack has a
// critical frame, a lock may still be held or shared state may be half changed, so Guard ends the
// process.
//
// A frame is critical if its function may be between two steps that other goroutines must see
// together. A function is critical from its first such step to its end, so the process also exits
// for a panic after a lock was released.

const module = "github.com/quorate/quorate/"

// criticalPackages are critical as a whole, with the packages below them. Their protocols span
// many functions, or their source is not analyzed.
var criticalPackages = []string{
	module + "store", module + "node/lending", module + "aof", module + "archive", module + "follow",
	"github.com/hashicorp/raft", "github.com/hashicorp/raft-boltdb", "go.etcd.io/bbolt", "sync",
}

// injector is the package that raises panics for tests. It is below store but has no shared state.
const injector = module + "store/fault"

// criticalFunctions lists the critical functions of all other packages. Each line is a file
// followed by names; "name+N" is critical only from N lines below its declaration.
// test/arch/critical_test.go generates the list and defines the rules.
//
//go:embed critical.txt
var criticalFunctions string

// criticalFrame returns the name of a critical function between the panic and the Guard that is
// handling it, or "" if there is none. Only Guard's deferred function may call it.
func criticalFrame() string {
	pcs := make([]uintptr, 256)
	for runtime.Callers(0, pcs) == len(pcs) {
		pcs = make([]uintptr, 2*len(pcs))
	}
	frames := runtime.CallersFrames(pcs[:runtime.Callers(0, pcs)])
	for more := true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); f.Function == module+"internal/panics.Guard" {
			return ""
		}
		if isCritical(f) {
			return f.Function
		}
	}
	return "an unknown function"
}

// isCritical reports whether a frame is critical.
func isCritical(f runtime.Frame) bool {
	within := func(pkg string) bool {
		return strings.HasPrefix(f.Function, pkg+".") || strings.HasPrefix(f.Function, pkg+"/")
	}
	if slices.ContainsFunc(criticalPackages, within) {
		return !within(injector)
	}
	for line := range strings.Lines(criticalFunctions) {
		if file, entries, _ := strings.Cut(line, " "); strings.HasSuffix(f.File, "/"+file) &&
			slices.ContainsFunc(strings.Fields(entries), func(e string) bool { return matches(e, f) }) {
			return true
		}
	}
	return false
}

// matches reports whether an entry for the frame's file covers the frame. A closure counts as the
// function that contains it. After inlining, a closure's name also contains its callers, so any
// part of the name may match.
func matches(entry string, f runtime.Frame) bool {
	name, offset, _ := strings.Cut(entry, "+")
	parts := strings.FieldsFunc(f.Function[strings.LastIndexByte(f.Function, '/')+1:],
		func(r rune) bool { return strings.ContainsRune(".-[]", r) })
	if !slices.Contains(parts, name) {
		return false
	}
	from, err := strconv.Atoi(offset)
	if err != nil || f.Func == nil || parts[len(parts)-1] != name {
		return true // the line of the declaration is unknown for inlined functions and closures
	}
	_, declared := f.Func.FileLine(f.Entry)
	return f.Line >= declared+from
}
