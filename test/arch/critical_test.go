package arch

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Package internal/panics ends the process if a panic unwinds a critical function. This file
// derives the list of these functions from the source. A function is critical from the first
// top-level statement that:
//
//   - locks or unlocks, sends on or closes a channel, starts a goroutine, calls Done or Wait as a
//     statement, swaps an atomic value, or subtracts from a counter; or
//   - calls a function that leaves work for its caller: one that does the above and has unbalanced
//     locking, returns a function, or is named like half of a pair, such as take and give.
//
// Calls are matched by name, within the package or, for exported names, in all packages.

const criticalFile = "../../internal/panics/critical.txt"

var (
	// notServing matches directories whose code serves no client or peer.
	notServing = regexp.MustCompile(
		`^(manager|tool|test|scripts|packaging|transport/peer/simnet|internal/panics)(/|$)`)
	// whollyCritical matches the files of packages that internal/panics lists as a whole.
	whollyCritical = regexp.MustCompile(`^(store|node/lending|aof|archive|follow)/`)
)

// pairName matches the names of functions that acquire or release something.
var pairName = regexp.MustCompile(
	`^(?i:acquire|begin|claim|enter|hold|reserve|take|end|finish|give|leave|letGo|release)([A-Z]|$)`)

// overrides has the positions for functions where the rules give the wrong answer.
var overrides = map[string]int{
	// Session.close ends the push queue that round has begun.
	"transport/session.go round": never,
	// Session.close releases the share of the reply budget.
	"transport/batch_run.go runUnit": never,
	// The semaphore is released by defer and protects no data.
	"transport/batch_run.go doUnit": never,
	"fsm/cmd_script.go runRead":     never,
	"fsm/discover.go Discover":      never,
	// The lock is released by defer, and the result is stored only when it is complete.
	"fsm/script/script.go get": never,
	// It owns a waiter that is registered with a shard.
	"transport/blocked.go waited": 0,
	// It returns a share of the request budget and then adjusts the server's total.
	"transport/reader.go resize": 0,
}

// criticalFromCall lists functions that are conservatively treated as critical although no rule
// applies. Each is critical from its first statement that makes the named call.
var criticalFromCall = map[string]string{
	"admin/http_links.go dispatch":                          "deliver",
	"admin/http_sentinel.go take":                           "deliver",
	"node/forward/forward.go Do":                            "attempt",
	"node/internal/core/fanout.go Next":                     "pause",
	"node/internal/core/leader_requests.go CallWithRetry":   "Sleep",
	"node/internal/core/map_retry.go NewestHas":             "end",
	"node/internal/core/map_retry.go ProposeUntil":          "Sleep",
	"node/internal/core/replicas.go AwaitSpace":             "Sleep",
	"node/internal/membership/address_discovery.go choose":  "pause",
	"node/internal/membership/address_discovery.go look":    "pause",
	"node/internal/membership/bootstrap.go serveJoin":       "ReleaseDefaultSlots",
	"node/internal/membership/meet_join.go enrollSurely":    "Sleep",
	"node/internal/membership/meet_join.go restart":         "begin",
	"node/internal/membership/merge.go mergeWith":           "end",
	"node/internal/membership/removal_wait.go AwaitSettled": "Sleep",
	"node/internal/membership/replacement.go serveProbe":    "yieldToProbe",
	"node/internal/migration/slots.go AddSlots":             "ReleaseDefaultSlots",
	"node/internal/storage/divergence.go HandleDivergence":  "Sleep",
	"node/internal/storage/divergence.go outvote":           "leaveOut",
	"node/internal/storage/panic_recovery.go HandlePanic":   "leaveOut",
	"node/internal/storage/rebuild.go rebuildReplica":       "Sleep",
	"node/internal/storage/sync_snapshot.go follow":         "begin",
	"node/open_group.go openGroup":                          "IgnoreLoad",
	"regions/fetch_deltas.go receiveDeltas":                 "applyDeltas",
	"regions/release.go applyLocal":                         "applyDeltas",
}

// function is what the rules need to know about a declaration, including its closures. Positions
// are those of its top-level statements, in lines from the start of the declaration.
type function struct {
	file, name     string
	synchronizesAt int // first position that synchronizes, or never
	locks, unlocks int
	returnsFunc    bool
	calls          map[string]int // first position of a call, by name
}

const never = math.MaxInt

// leavesWork reports whether the callers of f are critical.
func (f *function) leavesWork() bool {
	unbalanced := f.locks > f.unlocks || f.locks == 0 && f.unlocks > 0
	return f.synchronizesAt != never && (unbalanced || f.returnsFunc || pairName.MatchString(f.name))
}

func analyze(set *token.FileSet, file string, d ast.Decl) *function {
	f := &function{file: file, synchronizesAt: never, calls: map[string]int{}}
	fn, ok := d.(*ast.FuncDecl)
	if !ok || fn.Body == nil {
		f.name = "init" // the runtime's name for closures in variables
		f.scan(d, 0)
		return f
	}
	f.name = fn.Name.Name
	f.returnsFunc = fn.Type.Results != nil && slices.ContainsFunc(fn.Type.Results.List,
		func(r *ast.Field) bool { _, ok := r.Type.(*ast.FuncType); return ok })
	label := never // a goto can return to a label from any later statement
	for _, stmt := range fn.Body.List {
		at := set.Position(stmt.Pos()).Line - set.Position(fn.Pos()).Line
		if _, ok := stmt.(*ast.LabeledStmt); ok {
			label = min(label, at)
		}
		f.scan(stmt, min(at, label))
	}
	return f
}

// scan records what the statement at a position does.
func (f *function) scan(stmt ast.Node, at int) {
	ast.Inspect(stmt, func(n ast.Node) bool {
		synchronizes := false
		switch n := n.(type) {
		case *ast.GoStmt, *ast.SendStmt:
			synchronizes = true
		case *ast.ExprStmt:
			call, ok := n.X.(*ast.CallExpr)
			synchronizes = ok && (callee(call) == "Done" || callee(call) == "Wait")
		case *ast.DeferStmt:
			synchronizes = callee(n.Call) == "Done"
		case *ast.CallExpr:
			if _, seen := f.calls[callee(n)]; !seen {
				f.calls[callee(n)] = at
			}
			synchronizes = f.noteCall(n)
		}
		if synchronizes {
			f.synchronizesAt = min(f.synchronizesAt, at)
		}
		return true
	})
}

// noteCall counts locks and unlocks, and reports whether the call synchronizes.
func (f *function) noteCall(call *ast.CallExpr) bool {
	switch callee(call) {
	case "Lock", "RLock", "TryLock", "TryRLock":
		f.locks++
		return true
	case "Unlock", "RUnlock":
		if f.unlocks++; f.locks == 0 {
			f.synchronizesAt = 0 // the caller has locked
		}
		return true
	case "Go", "Swap", "CompareAndSwap":
		return true
	case "close":
		return len(call.Args) == 1
	case "Add":
		if len(call.Args) == 1 {
			minus, ok := call.Args[0].(*ast.UnaryExpr)
			if ok && minus.Op == token.SUB {
				f.synchronizesAt = min(f.synchronizesAt, f.calls["Add"]) // from the increment on
				return true
			}
		}
	}
	return false
}

func callee(call *ast.CallExpr) string {
	switch fun := call.Fun.(type) {
	case *ast.Ident:
		return fun.Name
	case *ast.SelectorExpr:
		return fun.Sel.Name
	}
	return ""
}

// critical returns, by file and name, the position from which each function is critical.
func critical(all []*function) map[string]map[string]int {
	scoped := func(f *function, name string) string {
		if ast.IsExported(name) {
			return name
		}
		return filepath.Dir(f.file) + " " + name
	}
	leavesWork := map[string]bool{}
	for _, f := range all {
		if f.leavesWork() {
			leavesWork[scoped(f, f.name)] = true
		}
	}
	byFile := map[string]map[string]int{}
	for _, f := range all {
		from := f.synchronizesAt
		for name, at := range f.calls {
			if leavesWork[scoped(f, name)] || name != "" && criticalFromCall[f.file+" "+f.name] == name {
				from = min(from, at)
			}
		}
		if at, overridden := overrides[f.file+" "+f.name]; overridden {
			from = at
		}
		if from == never {
			continue
		}
		if byFile[f.file] == nil {
			byFile[f.file] = map[string]int{}
		}
		if other, ok := byFile[f.file][f.name]; ok {
			from = min(from, other) // methods of several types
		}
		byFile[f.file][f.name] = from
	}
	return byFile
}

// formatCritical returns the entries of one file as internal/panics reads them.
func formatCritical(from map[string]int) string {
	var entries []string
	for _, name := range slices.Sorted(maps.Keys(from)) {
		if from[name] > 1 {
			name = fmt.Sprintf("%s+%d", name, from[name])
		}
		entries = append(entries, name)
	}
	return strings.Join(entries, " ")
}

// TestCriticalFunctions checks that the list in internal/panics matches the source.
func TestCriticalFunctions(t *testing.T) {
	var all []*function
	for _, dir := range packageDirs(t) {
		if notServing.MatchString(dir) {
			continue
		}
		paths, _ := filepath.Glob(filepath.Join("../..", dir, "*.go"))
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			set := token.NewFileSet()
			f, err := parser.ParseFile(set, path, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range f.Decls {
				all = append(all, analyze(set, dir+"/"+filepath.Base(path), d))
			}
		}
	}
	for name := range overrides {
		if !slices.ContainsFunc(all, func(f *function) bool { return f.file+" "+f.name == name }) {
			t.Errorf("overrides names %s, which does not exist", name)
		}
	}
	for name, call := range criticalFromCall {
		if !slices.ContainsFunc(all, func(f *function) bool {
			_, calls := f.calls[call]
			return calls && f.file+" "+f.name == name
		}) {
			t.Errorf("criticalFromCall names %s, which does not exist or does not call %s", name, call)
		}
	}
	byFile := critical(all)
	var want strings.Builder
	want.WriteString("# Generated by: go test ./test/arch -run TestCriticalFunctions -update\n")
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		if !whollyCritical.MatchString(file) {
			fmt.Fprintln(&want, file, formatCritical(byFile[file]))
		}
	}
	if *update {
		if err := os.WriteFile(criticalFile, []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(criticalFile); err != nil || string(got) != want.String() {
		t.Errorf("internal/panics/critical.txt is out of date (%v): run go test ./test/arch -update", err)
	}
}

// TestCriticalRules checks each rule on an example.
func TestCriticalRules(t *testing.T) {
	set := token.NewFileSet()
	f, err := parser.ParseFile(set, "", `package p
func parsesFirst() {
	parse()
	for range 2 {
		parse()
		mu.Lock()
		mu.Unlock()
	}
}
func locks()           { mu.Lock(); defer mu.Unlock() }
func sends()           { slots <- 1 }
func spawns()          { go work() }
func gauge()           { n.Add(1); n.Add(-1) }
func grab()            { mu.Lock() }
func callsGrab()       { grab() }
func pin() func()      { mu.Lock(); mu.Unlock(); return nil }
func callsPin()        { pin() }
func takeTurn()        { mu.Lock(); mu.Unlock() }
func callsTakeTurn()   { takeTurn() }
func callsLocks()      { locks() }
func counts()          { n.Add(1) }
func waitsForContext() { <-ctx.Done() }`, 0)
	if err != nil {
		t.Fatal(err)
	}
	var all []*function
	for _, d := range f.Decls {
		all = append(all, analyze(set, "p/p.go", d))
	}
	want := "callsGrab callsPin callsTakeTurn gauge grab locks parsesFirst+2 pin sends spawns takeTurn"
	if got := formatCritical(critical(all)["p/p.go"]); got != want {
		t.Errorf("critical: %s, want %s", got, want)
	}
}
