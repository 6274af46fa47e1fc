package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// wallClockUsers lists the files that calculate with the wall clock, each with its reason.
var wallClockUsers = map[string]string{
	"admin/info_totals.go":            "Expiry times are Unix times.",
	"archive/keep/status.go":          "The time of the check is stored, and another node may have made it.",
	"internal/monotonic/monotonic.go": "It reads the wall clock once.",
	"manager/backups/plan/due.go":     "Backups are due at times of day.",
	"manager/exporter/v1.go":          "It exports a process's start as a Unix time.",
	"manager/figures/exchange.go":     "All machines use the same periods.",
	"manager/figures/keeper.go":       "All machines use the same periods.",
	"manager/state/lockout.go":        "Lockouts are stored, and shared between machines.",
	"node/internal/core/clock.go":     "It measures how wrong the wall clock is.",
	"regions/reorder_buffer.go":       "It needs a number above those of earlier processes.",
	"store/wal/record.go":             "It stores a date.",
	"tool/backup/moment.go":           "Restore points are dates.",
	"internal/ticks/ticks.go":         "It takes only the phase, so a wait never exceeds its period.",
}

var (
	unixNow  = regexp.MustCompile(`\b(time\.Now\(\)|now)\.Unix\w*\(\)`)
	fromUnix = regexp.MustCompile(`\btime\.Unix\w*\(`)
)

// wallClockDuration reports whether an expression measures time with the wall clock. Without data flow
// analysis, it takes every Unix time in nanoseconds for the start of such a measurement.
func wallClockDuration(n ast.Node) bool {
	switch e := n.(type) {
	case *ast.BinaryExpr:
		return e.Op == token.SUB && unixNow.MatchString(types.ExprString(e))
	case *ast.CallExpr:
		if f, ok := e.Fun.(*ast.SelectorExpr); ok {
			elapsed := f.Sel.Name == "Since" || f.Sel.Name == "Until" || f.Sel.Name == "Sub"
			return f.Sel.Name == "UnixNano" || elapsed && fromUnix.MatchString(types.ExprString(e))
		}
	}
	return false
}

// TestDurationsAreMonotonic checks that setting the system's clock cannot stretch or cut a timeout.
func TestDurationsAreMonotonic(t *testing.T) {
	unused := maps.Clone(wallClockUsers)
	for _, dir := range packageDirs(t) {
		if slices.Contains(anywhere, strings.Split(dir, "/")[0]) {
			continue
		}
		names, _ := filepath.Glob(filepath.Join("../..", dir, "*.go")) // The pattern is valid.
		for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			name = strings.TrimPrefix(name, "../../")
			for n := range ast.Preorder(f) {
				if !wallClockDuration(n) {
					continue
				}
				if delete(unused, name); wallClockUsers[name] == "" {
					t.Errorf("%s: %s uses the wall clock: use time.Time or internal/monotonic", name, types.ExprString(n.(ast.Expr)))
				}
			}
		}
	}
	for name := range unused {
		t.Errorf("%s no longer needs its entry in wallClockUsers", name)
	}
}

// TestWallClockRules checks each rule on an example.
func TestWallClockRules(t *testing.T) {
	for source, want := range map[string]bool{
		"began.UnixNano()":                  true,
		"time.Now().Unix() - began":         true,
		"time.Since(time.UnixMilli(began))": true,
		"now.Sub(time.Unix(0, began))":      true,
		"time.Since(began)":                 false,
		"show(time.Now().Unix())":           false,
	} {
		if e, err := parser.ParseExpr(source); err != nil || wallClockDuration(e) != want {
			t.Errorf("%s: want %t; %v", source, want, err)
		}
	}
}
