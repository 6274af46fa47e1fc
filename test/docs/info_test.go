package docs

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// redisInfo are the names of the fields that INFO of redis-server 7.0.15 can have, with N for a number or a name.
const redisInfo = "testdata/redis-7.0.15-info.txt"

// infoField is a field of INFO that Redis doesn't have.
type infoField struct{ section, name, meaning string }

// infoSource is what the package admin says of INFO.
type infoSource struct {
	set      *token.FileSet
	funcs    map[string]*ast.FuncDecl // those that write fields
	comments map[string]comment       // by "file:line" of their end
	sections [][2]string              // name, function
}

type comment struct {
	column int
	text   string
}

// infoFields returns the fields that only this server has, in the order in which the sections write them. Their meaning is
// the comment behind the call of fields.add, or above it. It is read from the source because many are shown at times only.
func infoFields(t *testing.T) (own []infoField) {
	redis := map[string]bool{}
	for name := range strings.FieldsSeq(read(t, "test/docs/"+redisInfo)) {
		redis[name] = true
	}
	src := readInfoSource(t)
	for _, s := range src.sections {
		src.walk(s[1], func(call *ast.CallExpr) {
			if name := fieldName(call.Args[0]); name != "" && !redis[name] {
				own = append(own, infoField{s[0], name, src.meaning(call)})
			}
		})
	}
	return own
}

func readInfoSource(t *testing.T) *infoSource {
	src := &infoSource{set: token.NewFileSet(), funcs: map[string]*ast.FuncDecl{}, comments: map[string]comment{}}
	files, err := filepath.Glob(filepath.Join(root, "admin/*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(src.set, name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range f.Comments {
			src.comments[src.line(c.End(), 0)] = comment{src.set.Position(c.Pos()).Column, strings.Join(strings.Fields(c.Text()), " ")}
		}
		for _, d := range f.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				for _, p := range d.Type.Params.List {
					if star, ok := p.Type.(*ast.StarExpr); ok && fmt.Sprint(star.X) == "fields" {
						src.funcs[d.Name.Name] = d
					}
				}
			case *ast.GenDecl:
				src.readSections(d)
			}
		}
	}
	return src
}

// readSections reads the variable sections: its elements are {name: "Server", write: infoServer}.
func (src *infoSource) readSections(d *ast.GenDecl) {
	for _, spec := range d.Specs {
		v, ok := spec.(*ast.ValueSpec)
		if !ok || v.Names[0].Name != "sections" {
			continue
		}
		for _, e := range v.Values[0].(*ast.CompositeLit).Elts {
			values := e.(*ast.CompositeLit).Elts
			if write, ok := values[1].(*ast.KeyValueExpr).Value.(*ast.Ident); ok {
				src.sections = append(src.sections, [2]string{fieldName(values[0].(*ast.KeyValueExpr).Value), write.Name})
			}
		}
	}
}

// line names the line of a position, or one near it.
func (src *infoSource) line(p token.Pos, shift int) string {
	at := src.set.Position(p)
	return fmt.Sprint(at.Filename, ":", at.Line+shift)
}

func (src *infoSource) meaning(call *ast.CallExpr) string {
	if behind := src.comments[src.line(call.End(), 0)]; behind.text != "" {
		return behind.text
	}
	above := src.comments[src.line(call.Pos(), -1)]
	if above.column != src.set.Position(call.Pos()).Column {
		return "" // it is behind the line above
	}
	return above.text
}

// walk finds the calls of fields.add in a function and in those that it gives its fields to.
func (src *infoSource) walk(function string, found func(*ast.CallExpr)) {
	ast.Inspect(src.funcs[function], func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		name := ""
		switch f := call.Fun.(type) {
		case *ast.Ident:
			name = f.Name
		case *ast.SelectorExpr:
			name = f.Sel.Name
		}
		if name == "add" && len(call.Args) == 2 {
			found(call)
		} else if src.funcs[name] != nil {
			src.walk(name, found)
		}
		return true
	})
}

// fieldName returns the name of a field as it is written in the source, with N for what is put in; "" if it is a variable.
func fieldName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		name, _ := strconv.Unquote(e.Value)
		return strings.ReplaceAll(name, "%d", "N")
	case *ast.BinaryExpr: // "group"+id
		return fieldName(e.X) + "N"
	case *ast.CallExpr: // fmt.Sprintf("slave%d", i)
		return fieldName(e.Args[0])
	}
	return ""
}

func renderInfo(t *testing.T, b *bytes.Buffer) {
	b.WriteString("\n## Fields of INFO\n\n" +
		"`INFO` has the following fields in addition to those of Redis 7.0.15. Some appear only if " +
		"the corresponding feature is in use.\n\n| Section | Field | Description |\n|---|---|---|\n")
	for _, f := range infoFields(t) {
		fmt.Fprintf(b, "| %s | `%s` | %s |\n", f.section, f.name, cell(f.meaning))
	}
}

// TestInfoFields: each field of INFO that only this server has says what it is.
func TestInfoFields(t *testing.T) {
	all := infoFields(t)
	for _, f := range all {
		if f.meaning == "" {
			t.Errorf("INFO %s: %s has no meaning; write a comment behind the line in admin that adds it", f.section, f.name)
		}
	}
	if len(all) < 40 {
		t.Errorf("only %d fields are found", len(all))
	}
}
