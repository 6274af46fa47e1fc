package arch

import (
	"bytes"
	"flag"
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// importable lists the library packages, which other programs may import. They keep every name that
// a release exported. exportedFile has one line for each of these names, as of commit 5640c24.
var importable = []string{
	"aof", "certs", "command", "config", "fsm/keyspace", "fsm/listpack", "fsm/rdb", "glob",
	"metrics", "resp", "server", "slots/hashslot",
}

const exportedFile = "testdata/exported.txt"

var recordFrom = flag.String("record-exported", "", "write testdata/exported.txt anew from a checkout of a release in this directory")

// TestExportedStays compares what importable packages export with the release.
func TestExportedStays(t *testing.T) {
	if *recordFrom != "" {
		if err := os.WriteFile(exportedFile, []byte(strings.Join(exported(t, *recordFrom), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(exportedFile)
	if err != nil {
		t.Fatal(err)
	}
	now := exported(t, filepath.Join("..", ".."))
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSuffix(line, "\n"); !slices.Contains(now, line) {
			t.Errorf("other programs may use this, and it is gone or has changed: %s", line)
		}
	}
}

// exported describes what the importable packages below root export.
func exported(t *testing.T, root string) (lines []string) {
	for _, dir := range importable {
		set := token.NewFileSet()
		files, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		add := func(parts ...string) { lines = append(lines, dir+": "+strings.Join(parts, " ")) }
		for _, path := range files {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			f, err := parser.ParseFile(set, path, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range f.Decls {
				exportedBy(set, d, add)
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

func exportedBy(set *token.FileSet, d ast.Decl, add func(parts ...string)) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if !d.Name.IsExported() {
			return
		}
		receiver := ""
		if d.Recv != nil {
			if receiver = source(set, d.Recv.List[0].Type); !ast.IsExported(strings.TrimLeft(receiver, "*")) {
				return
			}
		}
		add("func", receiver, d.Name.Name, signature(set, d.Type))
	case *ast.GenDecl:
		for _, s := range d.Specs {
			switch s := s.(type) {
			case *ast.ValueSpec:
				for _, name := range s.Names {
					if name.IsExported() {
						add(d.Tok.String(), name.Name)
					}
				}
			case *ast.TypeSpec:
				if s.Name.IsExported() {
					exportedType(set, s, add)
				}
			}
		}
	}
}

func exportedType(set *token.FileSet, s *ast.TypeSpec, add func(parts ...string)) {
	members, kind := (*ast.FieldList)(nil), ""
	switch t := s.Type.(type) {
	case *ast.StructType:
		members, kind = t.Fields, "struct"
	case *ast.InterfaceType:
		members, kind = t.Methods, "interface"
	default:
		kind = source(set, t)
	}
	add("type", s.Name.Name, kind)
	if members == nil {
		return
	}
	for _, m := range members.List {
		for _, name := range m.Names {
			if f, ok := m.Type.(*ast.FuncType); ok && kind == "interface" {
				add("method", s.Name.Name+"."+name.Name, signature(set, f))
			} else if name.IsExported() {
				add("field", s.Name.Name+"."+name.Name, source(set, m.Type))
			}
		}
	}
}

// signature has types only: parameters may get other names.
func signature(set *token.FileSet, f *ast.FuncType) string {
	var b strings.Builder
	for _, list := range []*ast.FieldList{f.Params, f.Results} {
		b.WriteString("(")
		if list != nil {
			for _, p := range list.List {
				for range max(len(p.Names), 1) {
					b.WriteString(source(set, p.Type) + ",")
				}
			}
		}
		b.WriteString(")")
	}
	return b.String()
}

func source(set *token.FileSet, n ast.Node) string {
	var b bytes.Buffer
	if err := printer.Fprint(&b, set, n); err != nil {
		panic(err) // never: it is a parsed tree
	}
	return strings.Join(strings.Fields(b.String()), " ")
}
