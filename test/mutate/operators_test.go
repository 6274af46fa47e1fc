package main

import (
	"bytes"
	"fmt"
	"go/types"
	"slices"
	"strings"
	"sync"
	"testing"
)

// standard imports the packages that the switch needs.
var standard = sync.OnceValues(func() (types.Importer, error) {
	packages, err := list(".", "-deps", "-export", "./mutationswitch")
	return compiled(packages), err
})

// sampleImports provides stand-ins for the logger and for fmt, the real switch, and the packages
// that the switch needs.
type sampleImports map[string]*types.Package

func (s sampleImports) Import(path string) (*types.Package, error) {
	if s[path] != nil {
		return s[path], nil
	}
	source, ok := map[string]string{
		"sample/go-hclog":     "package hclog; type Logger interface{ Warn(string, ...any) }",
		"fmt":                 "package fmt; func Errorf(string, ...any) error { return nil }",
		"sample/" + switchDir: string(switchSource),
	}[path]
	if !ok {
		library, err := standard()
		if err != nil {
			return nil, err
		}
		return library.Import(path)
	}
	p, err := check(path, []*sourceFile{{name: "a.go", text: []byte(source)}}, s)
	if err != nil {
		return nil, err
	}
	s[path] = p.types
	return p.types, nil
}

var imports = sampleImports{}

// mutationsOf returns the mutations of a file with the given declarations.
func mutationsOf(t *testing.T, declarations string) []*mutation {
	t.Helper()
	p, err := check("p", []*sourceFile{{name: "p/a.go", text: []byte("package p\n" + declarations)}}, imports)
	if err != nil {
		t.Fatal(err)
	}
	return p.mutations()
}

// TestOperators checks which mutations are found, and that the code type-checks with each of them
// and with all together.
func TestOperators(t *testing.T) {
	used := map[string]bool{}
	for _, c := range []struct{ name, source, want string }{
		{"statements", "func f(c chan int, n int) { m := n; n = m; n++; c <- n; go f(c, n); defer close(c); <-c; return }",
			"On(n = m) On(n++) On(c <- n) On(go f(c, n)) On(defer close(c)) On(<-c)"},
		{"clauses", "func f(c chan int, n int) { for n = 0; ; n++ { select { case n = <-c: continue; case c <- 1: break } } }",
			"On(continue) On(break)"},
		{"terminating statements", "func f(n int) int { a: switch n { case 1: fallthrough; case 2: goto a; default: panic(n + 1) } }", ""},
		{"conditions", "func f(a, b bool) { if a&&b { return }; switch { case a ||\n b: }; switch a { case b: } }",
			"Negate(a&&b) False(a&&b) True(a) True(b) Negate(a || b) False(a || b) False(a) False(b)"},
		{"boundaries", `type L uint8; func f(l L, s string, x float64) []any { return []any{l<1, 2 <= l, s > "a", x >=` + "\n" + ` 2, l == 1, 1 < 2} }`,
			`Less(l<1) LessEqual(2 <= l) Greater(s > "a") GreaterEqual(x >= 2)`},
		{"nested", "func f(a, b int) bool { return a+b-1<b }", "Negate(a+b-1<b) Less(a+b-1<b) Subtract(a+b-1) Add(a+b)"},
		{"not integers", "const c = 1 + 2; func f(s string, x float64) (string, float64, uint8) { return s + s, x - 1, c + 1 }", ""},
		{"untyped shift", "func f(n int) (uint64, uint64) { return 1<<n - 1, -(1 << n) + 1 }", ""},
		{"named boolean", "type B bool; func f(b B, n int) B { if b && n < 1 { return n > 1 }; return b }",
			"Negate(b && n < 1) False(b && n < 1)"},
		{"results", "type E struct{ error }; func f(e E) (bool, error) { _ = func() (any, error) { return e, nil }; if e.error == nil { return f(e) }; return(true),e }",
			"On(_ = func() (any, error) { return e, nil }) Negate(e.error == nil) False(e.error == nil) Negate((true)) NoError(e)"},
		{"fields", "type T struct{ n, c int; b bool; p, q *T; s []byte; m map[int]int }; func f(n int, t T) T { return T{n: n, c: 1, b: n == 1, p: &t, q: nil, s: t.s, m: map[int]int{n: n}} }",
			"Zero(n) Zero(n == 1) Zero(&t) Empty(t.s)"},
		{"generic", "func f[N ~int | ~int64](a, b N) bool { return a+b < a }", "Negate(a+b < a) Less(a+b < a)"},
		{"function in a variable", "var n = len(f) + 1; var f = []func(*int){func(p *int) { *p++ }}", "On(*p++)"},
		{"logging and error texts", `import ("fmt"; "sample/go-hclog"); type E int
			func (e E) Error() string { if e > 1 { return "many" }; return "one" }
			func f(l hclog.Logger, n int) error {
				l.Warn("x", n+1)
				if n > 1 { l.Warn("x") } else if n < 0 { panic("x") }
				return fmt.Errorf("%d", n+1)
			}`, `NoError(fmt.Errorf("%d", n+1))`},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := mutationsOf(t, c.source)
			var got []string
			for _, m := range all {
				got, used[m.call] = append(got, fmt.Sprintf("%s(%s)", m.call, m.original)), true
				mustCompile(t, m)
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("got  %s\nwant %s", strings.Join(got, " "), c.want)
			}
			slices.Reverse(all)
			mustCompile(t, all...)
		})
	}
	functions, err := imports.Import("sample/" + switchDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range functions.Scope().Names() {
		if f, ok := functions.Scope().Lookup(name).(*types.Func); ok && f.Exported() && !used[name] {
			t.Errorf("no case uses mutationswitch.%s", name)
		}
	}
}

// mustCompile checks that the file of the mutations type-checks with them, and keeps its lines.
func mustCompile(t *testing.T, mutations ...*mutation) {
	t.Helper()
	if len(mutations) == 0 {
		return
	}
	files, err := rewrite("sample", mutations)
	if err != nil {
		t.Fatal(err)
	}
	original := mutations[0].file
	text := files[original.name]
	if _, err := check("p", []*sourceFile{{name: original.name, text: text}}, imports); err != nil {
		t.Errorf("%v in:\n%s", err, text)
	}
	if bytes.Count(text, []byte("\n")) != bytes.Count(original.text, []byte("\n")) {
		t.Errorf("the number of lines has changed:\n%s", text)
	}
}
