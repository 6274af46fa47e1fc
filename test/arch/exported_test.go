package arch

import (
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// This file checks that the exported names outside internal and test directories stay compatible
// with the last release, and that each addition to them is deliberate.
//
// The release is read from the git history. A checked-in baseline would also work without a
// history, but apidiff needs types: it would be a binary file of export data, which nobody can
// review, and whose format changes with Go.

// lastRelease is the commit of release 0.8.0, which has the names of all releases since 0.6.0.
const lastRelease = "3e03d742"

// reasonsFile lists the deliberate changes since lastRelease.
const reasonsFile = "testdata/exported_changes.txt"

// varying lists the constants whose purpose is to describe the current release. Any other constant
// needs a reason to change, because its value may be stored, or may have shifted with iota.
var varying = []string{"rules.Newest"}

// TestExportedStays compares the working tree with the last release.
func TestExportedStays(t *testing.T) {
	reasons, err := os.ReadFile(reasonsFile)
	if err != nil {
		t.Fatal(err)
	}
	trees := loadTrees(t, checkout(t, lastRelease), os.DirFS("../.."))
	if n := len(trees[0].exported()); n < 3000 {
		t.Fatalf("only %d released names were found", n)
	}
	for _, problem := range review(compareTrees(t, trees[0], trees[1]), string(reasons)) {
		t.Error(problem)
	}
}

// review returns what is wrong with the changes, given the text of reasonsFile.
func review(changes []change, reasons string) (problems []string) {
	used := map[string]bool{} // By "KIND NAME".
	for line := range strings.Lines(reasons) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		entry, reason, _ := strings.Cut(line, ":")
		if _, repeated := used[entry]; repeated || reason == "" {
			problems = append(problems, fmt.Sprintf("%s: %q must appear once, with a reason after a colon", reasonsFile, entry))
		}
		used[entry] = false
	}
	for _, c := range changes {
		dir, _, inPackage := strings.Cut(c.name, ".")
		var kind, advice string
		switch {
		case c.what == "added" && c.compatible:
			if slices.Contains(importable, dir) {
				continue
			}
			kind, advice = "added", "unexport it or move it to an internal package"
		case strings.HasPrefix(c.what, "value changed") && inPackage:
			if slices.Contains(varying, c.name) {
				continue
			}
			kind, advice = "value", "restore the value"
		case c.what == "old is comparable, new is not":
			kind, advice = "incomparable", "put the new field behind a pointer"
		default:
			problems = append(problems, fmt.Sprintf("%s: %s; it is released, so keep an alias or a wrapper", c.name, c.what))
			continue
		}
		entry := kind + " " + c.name
		if _, listed := used[entry]; !listed {
			problems = append(problems, fmt.Sprintf("%s: %s; %s, or add %q to test/arch/%s",
				c.name, c.what, advice, entry+": REASON", reasonsFile))
		}
		used[entry] = true
	}
	for _, entry := range slices.Sorted(maps.Keys(used)) {
		if !used[entry] {
			problems = append(problems, fmt.Sprintf("%s: %q is not needed; remove it", reasonsFile, entry))
		}
	}
	return problems
}

// TestExportedChanges checks which changes pass, and which names the others are reported under.
func TestExportedChanges(t *testing.T) {
	const (
		whole = "type T struct{ A int }; func (T) M(); func F(T)"
		moved = `import "./internal/q"; type T = q.U; func F(q.U) -- internal/q `
		uses  = `import "./internal/q"; func F(q.U) -- internal/q `
		embed = `import "./internal/q"; type T struct{ *q.U } -- internal/q type U struct{}; `
	)
	for _, c := range []struct {
		name, before, after, reasons string
		want                         []string // The beginning of each problem.
	}{
		{"renamed", "const A = 1", "const B = 1", "", []string{"p.A: removed", "p.B: added"}},
		{"parameter renamed", "func F(a int)", "func F(b int); func G()", "added p.G: Why.", nil},
		{"parameter", "func F(int)", "func F(int64)", "", []string{"p.F: changed"}},
		{"field", "type T struct{ A int }", "type T struct{ A string }", "", []string{"p.T.A: changed"}},
		{"receiver", "type T int; func (T) M()", "type T int; func (*T) M()", "", []string{"p.T.M: removed"}},
		{"interface", "type I interface{ M() }", "type I interface{ M(); N() }", "", []string{"p.I.N: added; it is released"}},
		{"widened", "type T int32", "type T int64", "", []string{"p.T: changed"}},
		{"function to variable", "func F()", "var F func()", "", []string{"p.F: changed"}},
		{"variable", "var V = 1", `var V = ""`, "", []string{"p.V: changed"}},
		{"package removed", " -- r ", "", "", []string{"r: removed"}},
		{"package renamed", "", "package r", "value p: Why.", []string{"p: value changed", reasonsFile}},
		{"type argument", `import "iter"; func F() iter.Seq[int]`, `import "iter"; func F() iter.Seq[bool]`, "", []string{"p.F: changed"}},
		{"same type argument", `import "iter"; func F() iter.Seq[int]`, `import "iter"; func F() iter.Seq[int]`, "", nil},

		{"moved", whole, moved + "type U struct{ A int }; func (U) M()", "", nil},
		{"moved without field", whole, moved + "type U struct{}; func (U) M()", "", []string{"p.T.A: removed"}},
		{"moved without method", whole, moved + "type U struct{ A int }", "", []string{"p.T.M: removed"}},
		{"moved and extended", whole, moved + "type U struct{ A, B int }; func (U) M(); func (*U) N()", "",
			[]string{"p.T.B: added", "p.T.N: added"}},
		{"moved again", moved + "type U int", `import "./internal/r"; type T = r.V; func F(T) -- internal/r type V int`, "", nil},
		{"moved and used elsewhere", `type T int -- r import "./p"; func F(p.T)`,
			`import "./internal/q"; type T = q.U -- r import "./internal/q"; func F(q.U) -- internal/q type U int`, "", nil},
		{"moved and embedded", "type T int; func (T) M(); type S struct{ T }",
			`import "./internal/q"; type T = q.T; type S struct{ q.T } -- internal/q type T int; func (T) M()`, "", nil},
		{"moved generic", "type T[E any] struct{ A E }; func (T[E]) M() E; func F(T[int])",
			`import "./internal/q"; type T[E any] = q.U[E]; func F(T[int]) -- internal/q type U[E any] struct{ A E }; func (U[E]) M() E`, "", nil},
		{"copied", `type T int -- r import "./p"; func F(p.T)`,
			`type T int -- r import "./internal/q"; func F(q.T) -- internal/q type T int`, "", []string{"r.F: changed"}},

		{"internal members", uses + "type U struct{ A int }", uses + "type U struct{ B []int }; func G()", "", nil},
		{"internal type renamed", "type u int; func F(u)", uses + "type U int", "", nil},
		{"promoted method removed", embed + "func (*U) M()", embed, "",
			[]string{"internal/q.U.M: removed", "internal/q.U.M, method set of p.T: removed"}},
		{"promoted method added", embed, embed + "func (*U) M()", "", []string{"internal/q.U.M: added"}},

		{"new names", "type T struct{}", "type T struct{ A int }; func (T) M(); const C = 1; func F(); type U int; var V int -- r ", "",
			[]string{"p.C: added", "p.F: added", "p.T.A: added", "p.T.M: added", "p.U: added", "p.V: added", "r: added"}},
		{"new method of a generic type", "type T[E any] int; func F(T[int])", "type T[E any] int; func F(T[int]); func (*T[E]) M()", "",
			[]string{"p.T.M: added"}},
		{"new private names", "", "func f() -- internal/q func F() -- p/internal func F() -- test/r func F() -- cmd package main; func F()", "", nil},
		{"new in a library", " -- glob type T int", " -- glob type T int; func (T) M(); func F()", "", nil},
		{"new below a library", " -- glob ", " -- glob  -- glob/r ", "", []string{"glob/r: added"}},
		{"removed from a library", " -- glob func F()", " -- glob ", "", []string{"glob.F: removed"}},

		{"value", "const A, B = 1, 2", "const A, B = 2, 3", "value p.B: Why.", []string{"p.A: value changed"}},
		{"varying value", " -- rules const Newest = 8", " -- rules const Newest = 9", "", nil},
		{"incomparable", "type S struct{}; type T struct{}", "type S struct{ a []int }; type T struct{ a []int }",
			"incomparable p.T: Why.", []string{"p.S: old is comparable"}},
		{"stale entry", "func F()", "func F()", "# Comment\n\nadded p.F: Why.\n", []string{reasonsFile + `: "added p.F" is not needed`}},
		{"no reason", "", "func F()", "added p.F: ", []string{reasonsFile + `: "added p.F" must appear once`}},
		{"repeated entry", "", "func F()", "added p.F: Why.\nadded p.F: Why.", []string{reasonsFile + `: "added p.F" must appear once`}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := review(compareSources(t, c.before, c.after), c.reasons)
			if !slices.EqualFunc(got, c.want, strings.HasPrefix) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// compareSources compares two small trees. Each text has the declarations of package p, and then
// those of other packages, each after "--" and its directory.
func compareSources(t *testing.T, before, after string) []change {
	files := func(text string) fstest.MapFS {
		tree := fstest.MapFS{}
		for part := range strings.SplitSeq("p "+text, " -- ") {
			dir, source, _ := strings.Cut(part, " ")
			source = strings.ReplaceAll(source, `import "./`, `import "`+importPrefix)
			if !strings.HasPrefix(source, "package ") {
				source = "package " + path.Base(dir) + "; " + source
			}
			tree[dir+"/a.go"] = &fstest.MapFile{Data: []byte(source)}
		}
		return tree
	}
	trees := loadTrees(t, files(before), files(after))
	return compareTrees(t, trees[0], trees[1])
}
