package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var serviceName = regexp.MustCompile(`^[Ss]vc[A-Z]`)

// TestServiceNumbersDiffer checks the constants of all packages in node. They share one port, where a
// second handler for a number would silently replace the first.
func TestServiceNumbersDiffer(t *testing.T) {
	names, fset := map[string]string{}, token.NewFileSet()
	check := func(block *ast.GenDecl) {
		var value string
		for i, spec := range block.Specs {
			c := spec.(*ast.ValueSpec)
			if len(c.Values) > 0 {
				value = types.ExprString(c.Values[0])
			}
			number, err := types.Eval(fset, nil, token.NoPos, strings.ReplaceAll(value, "iota", strconv.Itoa(i)))
			if !serviceName.MatchString(c.Names[0].Name) || err != nil { // An alias cannot be evaluated.
				continue
			}
			if other, taken := names[number.Value.String()]; taken {
				t.Errorf("%s and %s both have the number %v", other, c.Names[0], number.Value)
			}
			names[number.Value.String()] = c.Names[0].Name
		}
	}
	err := filepath.WalkDir("../../node", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		f, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		for i := 0; err == nil && i < len(f.Decls); i++ {
			if block, ok := f.Decls[i].(*ast.GenDecl); ok && block.Tok == token.CONST {
				check(block)
			}
		}
		return err
	})
	if err != nil || len(names) < 60 {
		t.Fatalf("found %d services: %v", len(names), err)
	}
}
