package main

import (
	"bytes"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const root = "../.."

func mustReadBugs(t *testing.T) []bug {
	t.Helper()
	bugs, err := readBugs(bugFiles)
	if err != nil || len(bugs) < 100 {
		t.Fatalf("read %d bugs: %v", len(bugs), err)
	}
	return bugs
}

// TestBugsFitTheSource checks, without compiling, that each original text occurs once, that no edits
// overlap, and that the changed files are valid Go syntax.
func TestBugsFitTheSource(t *testing.T) {
	files, err := plant(os.DirFS(root), mustReadBugs(t))
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution); err != nil {
			t.Errorf("with its bugs, %v", err)
		}
	}
}

func TestNamedTestsExist(t *testing.T) {
	module, sources := os.DirFS(root), map[string][]byte{}
	for _, b := range mustReadBugs(t) {
		for _, s := range b.tests {
			if sources[s.pkg] == nil {
				files, _ := fs.Glob(module, s.pkg+"/*_test.go") // A bad pattern finds no test.
				for _, file := range files {
					text, err := fs.ReadFile(module, file)
					if err != nil {
						t.Fatal(err)
					}
					sources[s.pkg] = append(sources[s.pkg], text...)
				}
			}
			for _, name := range s.names {
				if !bytes.Contains(sources[s.pkg], []byte("\nfunc "+name+"(")) {
					t.Errorf("%q: there is no %s in %s", b.sentence, name, s.pkg)
				}
			}
		}
	}
}

// TestFormat plants bugs in a small file, and checks the result or the error.
func TestFormat(t *testing.T) {
	expect := func(definition, want string) {
		t.Helper()
		module := fstest.MapFS{
			"bugs/a.txt": {Data: []byte(definition)},
			"p.go":       {Data: []byte("package p\nfunc f() {\n\tif a && b {\n\t\tc()\n\t}\n\tc()\n}\n")},
		}
		bugs, err := readBugs(module)
		var files map[string][]byte
		if err == nil {
			files, err = plant(module, bugs)
		}
		got := string(files["p.go"])
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q gives %q, want %q in it", definition, got, want)
		}
	}
	const x, y = "# Comment.\nbug: x\ntest: p TestP\nfile: p.go\n", "\nbug: y\ntest: p TestP\nfile: p.go\n"
	const second = "- && b\n+ && b || PLANTED\n"
	expect(x+second+y+"- if a\n+ if !PLANTED\n", `if !planted.On("y") && b || planted.On("x") {`)
	expect(x+"  b {\n+ if PLANTED { return }\n  c()\n", "b {\nif planted.On(\"x\") { return }\nc()\n\t}")
	expect(x+second, `package p; import "`+switchPackage)
	expect(x+"- d()\n+ PLANTED\n", "bugs/a.txt:4: the original text \"d()\" occurs 0 times")
	expect(x+"- c()\n+ PLANTED\n", "occurs 2 times")
	expect(x+"+ PLANTED\n", "adapt the bug")
	expect(x+second+y+"- a &&\n+ PLANTED &&\n", "overlaps")
	expect(x+second+x+second, "defined twice")
	expect(x+"- && b\n", "no edit with PLANTED")
	expect("bug: x\nfile: p.go\n"+second, "names no test")
	expect(x+"&& b\n", "bugs/a.txt:5: unexpected line")
	expect(second, "unexpected line")
}

// TestQuick builds with the overlay, and tries three bugs whose tests are fast.
func TestQuick(t *testing.T) {
	if testing.Short() {
		t.Skip("builds tests with another tag")
	}
	quick := []string{
		"a snapshot has what was written after it began",
		"a read draws from the random numbers of the writes in its entry",
		"the machine's time goes back with a leader whose clock is behind",
	}
	bugs := mustReadBugs(t)
	o, err := writeOverlay(root, t.TempDir(), bugs)
	if err != nil {
		t.Fatal(err)
	}
	chosen := slices.DeleteFunc(bugs, func(b bug) bool { return !slices.Contains(quick, b.sentence) })
	if err := measure(o, chosen); err != nil || len(chosen) != len(quick) {
		t.Errorf("%d of the %d bugs are defined: %v", len(chosen), len(quick), err)
	}
}
