package arch

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// TestFamiliesStandAlone checks that no command family imports another one, that only fsm/commands
// names the families, and that handlers leave the machine's side of package call alone.
func TestFamiliesStandAlone(t *testing.T) {
	for _, dir := range packageDirs(t) {
		for _, f := range parsePackage(t, dir) {
			for _, imp := range f.Imports {
				to := strings.TrimPrefix(strings.Trim(imp.Path.Value, `"`), module+"/")
				if family := familyOf(to); family != "" && family != "internal" &&
					family != familyOf(dir) && dir != "fsm/commands" {
					t.Errorf("%s imports %s: move shared code to fsm/commands/internal", dir, to)
				}
			}
			if familyOf(dir) == "" {
				continue
			}
			for n := range ast.Preorder(f) {
				if s, ok := n.(*ast.SelectorExpr); ok && lastName(s.X) == "call" &&
					slices.Contains([]string{"Bind", "Env", "Host", "HostOf"}, s.Sel.Name) {
					t.Errorf("%s uses call.%s, which is only for the machine", dir, s.Sel.Name)
				}
			}
		}
	}
}

// familyOf returns the directory of fsm/commands that contains dir, or "".
func familyOf(dir string) string {
	rest, ok := strings.CutPrefix(dir, "fsm/commands/")
	if !ok {
		return ""
	}
	family, _, _ := strings.Cut(rest, "/")
	return family
}

// TestKindSwitches checks that each switch over keyspace.Kind names all kinds or has a default, so
// that none is skipped by accident.
func TestKindSwitches(t *testing.T) {
	kinds, switches := valueKinds(t), 0
	for _, dir := range packageDirs(t) {
		if strings.HasPrefix(dir, "fsm/luavm") { // Lua values have kinds of their own.
			continue
		}
		for _, f := range parsePackage(t, dir) {
			function := ""
			for n := range ast.Preorder(f) {
				switch n := n.(type) {
				case *ast.FuncDecl:
					function = n.Name.Name
				case *ast.SwitchStmt:
					missing, hasDefault := unhandled(n, kinds)
					if len(missing) == len(kinds) {
						continue
					}
					if switches++; len(missing) > 0 && !hasDefault {
						t.Errorf("%s: a switch in %s ignores %v", dir, function, missing)
					}
				}
			}
		}
	}
	if switches < 15 {
		t.Errorf("found only %d switches over %v", switches, kinds)
	}
}

// valueKinds returns the names of the constants of keyspace.Kind.
func valueKinds(t *testing.T) (kinds []string) {
	for _, f := range parsePackage(t, "fsm/keyspace") {
		for n := range ast.Preorder(f) {
			if v, ok := n.(*ast.ValueSpec); ok && strings.HasPrefix(v.Names[0].Name, "Kind") {
				kinds = append(kinds, v.Names[0].Name)
			}
		}
	}
	return kinds
}

// unhandled returns the names that no case of s mentions, and whether s has a default.
func unhandled(s *ast.SwitchStmt, names []string) (missing []string, hasDefault bool) {
	missing = slices.Clone(names)
	for _, clause := range s.Body.List {
		values := clause.(*ast.CaseClause).List
		hasDefault = hasDefault || values == nil
		for _, v := range values {
			missing = slices.DeleteFunc(missing, func(name string) bool { return name == lastName(v) })
		}
	}
	return missing, hasDefault
}

// lastName returns the name of an identifier without its qualifier, or "" for another expression.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}
