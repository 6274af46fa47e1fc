package arch

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// This file type-checks the declarations of a checkout without compiling it. Comparing source text
// would be simpler, but could not follow a type that has moved and left an alias. Packages of other
// modules and of the standard library are replaced by stubs, so the result does not depend on their
// versions, and omits the methods that they contribute.

const importPrefix = "github.com/quorate/quorate/"

// A sourceTree holds the packages of a checkout by import path.
type sourceTree struct {
	set      *token.FileSet
	files    map[string][]*ast.File
	used     map[string]map[string]int // Imported names, with their numbers of type parameters.
	packages map[string]*types.Package
	names    map[*types.TypeName]string
}

var pathDecoration = regexp.MustCompile(`[/.]v\d+$|\bgo-|-go\b|-`)

// packageName guesses the name of a package from its import path.
func packageName(importPath string) string {
	return path.Base(pathDecoration.ReplaceAllString(importPath, ""))
}

// parseTree reads the files below root that are built for linux/amd64, except tests and programs.
func parseTree(root string) (*sourceTree, error) {
	m := &sourceTree{
		set: token.NewFileSet(), files: map[string][]*ast.File{}, used: map[string]map[string]int{},
		packages: map[string]*types.Package{}, names: map[*types.TypeName]string{},
	}
	target := build.Default
	target.GOOS, target.GOARCH, target.CgoEnabled = "linux", "amd64", false
	return m, fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		full, base := filepath.Join(root, name), d.Name()
		if d.IsDir() {
			_, noModule := os.Stat(filepath.Join(full, "go.mod"))
			if noModule == nil || name == "test" || base == "testdata" || base == "node_modules" || base[0] == '.' {
				return fs.SkipDir
			}
			return nil
		}
		if path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		if built, err := target.MatchFile(filepath.Dir(full), base); !built {
			return err
		}
		f, err := parser.ParseFile(m.set, full, nil, parser.SkipObjectResolution)
		if err == nil && f.Name.Name != "main" {
			importPath := importPrefix + path.Dir(name)
			m.files[importPath] = append(m.files[importPath], f)
			m.noteUses(f)
		}
		return err
	})
}

// noteUses records which names a file takes from its imports.
func (m *sourceTree) noteUses(f *ast.File) {
	imports := map[string]map[string]int{}
	for _, i := range f.Imports {
		p := strings.Trim(i.Path.Value, `"`)
		if m.used[p] == nil {
			m.used[p] = map[string]int{}
		}
		if i.Name != nil {
			imports[i.Name.Name] = m.used[p]
		} else {
			imports[packageName(p)] = m.used[p]
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		parameters := 0
		switch x := n.(type) {
		case *ast.BlockStmt:
			return false
		case *ast.IndexExpr:
			n, parameters = x.X, 1
		case *ast.IndexListExpr:
			n, parameters = x.X, len(x.Indices)
		}
		if s, ok := n.(*ast.SelectorExpr); ok {
			if names := imports[types.ExprString(s.X)]; names != nil {
				names[s.Sel.Name] = max(names[s.Sel.Name], parameters)
			}
		}
		return true
	})
}

// Import checks the declarations of a package, or of a stub in which every name is a type.
func (m *sourceTree) Import(importPath string) (*types.Package, error) {
	if m.packages[importPath] == nil {
		files := m.files[importPath]
		if files == nil {
			stub := "package " + packageName(importPath)
			for name, n := range m.used[importPath] {
				if n > 0 {
					name += "[" + strings.Repeat("_ any,", n) + "]"
				}
				stub += "\ntype " + name + " interface{}"
			}
			f, err := parser.ParseFile(m.set, importPath, stub, 0)
			if err != nil {
				return nil, err
			}
			files = []*ast.File{f}
		}
		// Stubs cause errors in values.
		config := types.Config{Importer: m, IgnoreFuncBodies: true, Error: func(error) {}}
		m.packages[importPath], _ = config.Check(importPath, m.set, files, nil)
	}
	return m.packages[importPath], nil
}

// nameType makes signatures use dir.name for the type that it denotes, unless it has a name.
func (m *sourceTree) nameType(dir, name string) {
	pkg, err := m.Import(importPrefix + dir)
	if err != nil {
		return
	}
	if o := pkg.Scope().Lookup(name); o != nil {
		if t, ok := types.Unalias(o.Type()).(*types.Named); ok && m.names[t.Obj()] == "" {
			m.names[t.Obj()] = path.Base(dir) + "." + name
		}
	}
}

// show describes a type without the names of parameters and of types that programs cannot name.
func (m *sourceTree) show(t types.Type) string {
	var parts []string
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		name, pkg := m.names[t.Obj()], t.Obj().Pkg()
		if pkg == nil || m.files[pkg.Path()] == nil {
			name, _, _ = strings.Cut(types.TypeString(t, (*types.Package).Name), "[")
		} else if name == "" {
			return "_"
		}
		for argument := range t.TypeArgs().Types() {
			name += "[" + m.show(argument) + "]"
		}
		return name
	case *types.Pointer:
		return "*" + m.show(t.Elem())
	case *types.Slice:
		return "[]" + m.show(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), m.show(t.Elem()))
	case *types.Map:
		return "map[" + m.show(t.Key()) + "]" + m.show(t.Elem())
	case *types.Chan:
		return []string{"chan ", "chan<- ", "<-chan "}[t.Dir()] + m.show(t.Elem())
	case *types.Tuple:
		for v := range t.Variables() {
			parts = append(parts, m.show(v.Type()))
		}
		return strings.Join(parts, ",")
	case *types.Signature:
		parameters := m.show(t.Params())
		if t.Variadic() {
			parameters += "..."
		}
		return strings.TrimSuffix("func("+parameters+")("+m.show(t.Results())+")", "()")
	case *types.Struct:
		return "struct"
	case *types.Interface:
		for method := range t.Methods() { // A new method would break implementations.
			if method.Exported() {
				parts = append(parts, method.Name())
			}
		}
		return "interface{" + strings.Join(parts, ",") + "}"
	case *types.TypeParam:
		return fmt.Sprint("T", t.Index())
	case *types.Basic:
		if t.Kind() == types.Invalid {
			return "_"
		}
		return strings.Replace(types.Typ[t.Kind()].Name(), "uint8", "byte", 1)
	}
	return "_"
}

// fieldNames returns the names of the fields of t and of the structs that it embeds.
func fieldNames(t types.Type, depth int) (names []string) {
	if p, ok := t.Underlying().(*types.Pointer); ok {
		t = p.Elem()
	}
	if s, ok := t.Underlying().(*types.Struct); ok && depth > 0 {
		for f := range s.Fields() {
			if names = append(names, f.Name()); f.Embedded() {
				names = append(names, fieldNames(f.Type(), depth-1)...)
			}
		}
	}
	return names
}
