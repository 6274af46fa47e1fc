package arch

import (
	"flag"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// exportedFile has one line for each name that releases export, in all packages that are not
// internal or tests. It covers 0.7.0 and all earlier releases, except for names that were removed
// before 0.6.0, and for the signatures that UPGRADING.md lists as changed.
const exportedFile = "testdata/exported.txt"

var recordFrom = flag.String("record-exported", "",
	"add the names of the release that is checked out in this directory to "+exportedFile)

var (
	privatePath = regexp.MustCompile(`/(internal|test)(/|$)`)
	typeLine    = regexp.MustCompile(`^(\S+): type (\w+) `)
)

// TestExportedStays checks that every released name still exists with the same signature.
func TestExportedStays(t *testing.T) {
	text, err := os.ReadFile(exportedFile)
	if err != nil {
		t.Fatal(err)
	}
	released := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
	if *recordFrom != "" {
		if gone := missing(t, *recordFrom, released); gone != nil {
			t.Fatalf("%s lacks names of earlier releases: %q", *recordFrom, gone)
		}
		// The first pass finds the type names that the second uses in signatures.
		released = exported(t, *recordFrom, exported(t, *recordFrom, nil))
		if err := os.WriteFile(exportedFile, []byte(strings.Join(released, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range missing(t, "../..", released) {
		t.Errorf("a released name is gone or has changed; keep an alias or a wrapper: %s", line)
	}
}

// TestExportedChanges checks which changes count as incompatible.
func TestExportedChanges(t *testing.T) {
	tree := func(source string) string {
		root := t.TempDir()
		for dir, text := range map[string]string{"p": source, "internal/q": "type U struct{ A int }"} {
			dir = filepath.Join(root, dir)
			if err := os.MkdirAll(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			text = "package " + filepath.Base(dir) + ";" + text
			if err := os.WriteFile(filepath.Join(dir, "a.go"), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		return root
	}
	for _, c := range []struct {
		before, after string
		breaks        bool
	}{
		{"const A = 1", "const B = 1", true},
		{"func F(a int)", "func F(b int); func G()", false},
		{"func F(int)", "func F(int64)", true},
		{"type T struct{ A int }", "type T struct{ A string }", true},
		{"type T int; func (T) M()", "type T int; func (*T) M()", true},
		{"type I interface{ M() }", "type I interface{ M(); N() }", true},
		{"type T struct{ A int }; func F(T)", `import "` + importPrefix + `internal/q"; type T = q.U; func F(q.U)`, false},
	} {
		old := tree(c.before)
		if gone := missing(t, tree(c.after), exported(t, old, exported(t, old, nil))); (gone != nil) != c.breaks {
			t.Errorf("from %q to %q: missing %q", c.before, c.after, gone)
		}
	}
}

// missing returns the released lines that the checkout in root lacks.
func missing(t *testing.T, root string, released []string) (gone []string) {
	now := exported(t, root, released)
	for _, line := range released {
		if _, found := slices.BinarySearch(now, line); !found {
			gone = append(gone, line)
		}
	}
	return gone
}

// exported returns the sorted lines for the checkout in root. Signatures call each type by its
// first name in released, wherever it is defined now.
func exported(t *testing.T, root string, released []string) (lines []string) {
	tree, err := parseTree(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range released {
		if m := typeLine.FindStringSubmatch(line); m != nil {
			tree.nameType(m[1], m[2])
		}
	}
	for _, importPath := range slices.DeleteFunc(slices.Sorted(maps.Keys(tree.files)), privatePath.MatchString) {
		pkg, err := tree.Import(importPath)
		if err != nil {
			t.Fatal(err)
		}
		add := func(parts ...string) {
			lines = append(lines, strings.TrimPrefix(importPath, importPrefix)+": "+strings.Join(parts, " "))
		}
		add("package", pkg.Name())
		for _, name := range pkg.Scope().Names() {
			if o := pkg.Scope().Lookup(name); o.Exported() {
				tree.describe(o, add)
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// describe calls add for an exported name, and for each of its fields and methods.
func (m *sourceTree) describe(o types.Object, add func(parts ...string)) {
	signature := func(t types.Type) string { return strings.TrimPrefix(m.show(t), "func") }
	switch t := o.Type(); o.(type) {
	case *types.Const:
		add("const", o.Name())
	case *types.Var:
		add("var", o.Name())
	case *types.Func:
		add("func", o.Name()+signature(t))
	case *types.TypeName:
		add("type", o.Name(), m.show(t.Underlying()))
		for _, name := range fieldNames(t, 5) {
			found, _, _ := types.LookupFieldOrMethod(t, true, nil, name)
			if f, ok := found.(*types.Var); ok && f.Exported() {
				add("field", o.Name()+"."+name, m.show(f.Type()))
			}
		}
		for name, receiver := range map[string]types.Type{o.Name(): t, "*" + o.Name(): types.NewPointer(t)} {
			for s := range types.NewMethodSet(receiver).Methods() {
				if s.Obj().Exported() {
					add("method", name+"."+s.Obj().Name()+signature(s.Type()))
				}
			}
		}
	}
}
