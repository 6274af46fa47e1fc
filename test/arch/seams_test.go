package arch

import (
	"go/ast"
	"maps"
	"slices"
	"testing"
)

// A type can become smaller by moving methods to one that points back to it, and nobody understands more of it than before. So what makes
// code hard to understand alone is counted here: types that need each other, and places that lock what belongs to another type. The numbers
// may only fall.

// inCircles is how many types of a package are in a circle: each has a field by which it reaches all others, and is reached by them.
var inCircles = map[string]int{
	"admin": 4, "aof": 2, "fsm": 13, "fsm/keyspace": 5, "fsm/lua": 4, "fsm/lua/lualib": 3,
	"node/forward": 5, "node/lending": 2, "transport": 7, "transport/peer": 11, "transport/peer/simnet": 5,
}

// lockedOutside is how many places of a package lock a mutex of another type than the one whose method they are in.
var lockedOutside = map[string]int{
	"admin": 4, "aof": 6, "follow": 1, "fsm": 11, "internal/nonblock": 4, "internal/slab": 2, "manager/trust": 3,
	"node/forward": 13, "node/lending": 9, "server/network": 1, "store": 16, "store/wal": 8, "tool/backup": 1, "transport": 41,
	"transport/peer": 7, "transport/peer/simnet": 8,
}

// TestSeams: see inCircles and lockedOutside.
func TestSeams(t *testing.T) {
	circles, locks := map[string]int{}, map[string]int{}
	for _, dir := range packageDirs(t) {
		fields, n := map[string][]string{}, 0
		for _, f := range parsePackage(t, dir) {
			ast.Inspect(f, func(n ast.Node) bool {
				if spec, ok := n.(*ast.TypeSpec); ok {
					fields[spec.Name.Name] = namedIn(spec.Type)
				}
				return true
			})
			for _, d := range f.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
					n += foreignLocks(fn)
				}
			}
		}
		if c := len(circular(fields)); c > 0 {
			circles[dir] = c
		}
		if n > 0 {
			locks[dir] = n
		}
	}
	compareDebt(t, "types in circles", circles, inCircles)
	compareDebt(t, "locks of other types", locks, lockedOutside)
}

// compareDebt fails where something has grown, and where the number that is allowed can be lowered.
func compareDebt(t *testing.T, what string, now, allowed map[string]int) {
	t.Helper()
	for _, dir := range slices.Sorted(maps.Keys(now)) {
		if now[dir] > allowed[dir] {
			t.Errorf("%s: %d %s, and %d are allowed: give the part what it needs as a small interface, or a method", dir, now[dir], what, allowed[dir])
		}
	}
	for dir, n := range allowed {
		if now[dir] < n {
			t.Errorf("%s: only %d %s are left: lower the number in seams_test.go from %d", dir, now[dir], what, n)
		}
	}
}

// namedIn returns the names of types that a struct holds or points to, but not what functions and interfaces in it mention: those are how a
// type says what it needs without knowing who has it.
func namedIn(typ ast.Expr) (names []string) {
	s, ok := typ.(*ast.StructType)
	if !ok {
		return nil
	}
	ast.Inspect(s, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field:
			ast.Inspect(n.Type, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.FuncType, *ast.InterfaceType, *ast.SelectorExpr:
					return false
				case *ast.Ident:
					names = append(names, n.Name)
				}
				return true
			})
			return false
		}
		return true
	})
	return names
}

// circular returns the types from which their own fields lead back to them by way of another type.
func circular(fields map[string][]string) (all []string) {
	for name := range fields {
		seen, next := map[string]bool{}, []string{name}
		for len(next) > 0 {
			from := next[len(next)-1]
			next = next[:len(next)-1]
			for _, to := range fields[from] {
				if to == name && from != name { // a list's element points to the next one, which is no circle of types
					all, next = append(all, name), nil
					break
				}
				if fields[to] != nil && !seen[to] {
					seen[to] = true
					next = append(next, to)
				}
			}
		}
	}
	return all
}

// foreignLocks counts the calls that lock something which isn't a field of the method's own receiver, or a variable.
func foreignLocks(fn *ast.FuncDecl) (n int) {
	own := ""
	if fn.Recv != nil && len(fn.Recv.List[0].Names) == 1 {
		own = fn.Recv.List[0].Names[0].Name
	}
	ast.Inspect(fn.Body, func(node ast.Node) bool {
		call, ok := node.(*ast.CallExpr)
		if !ok {
			return true
		}
		lock, ok := call.Fun.(*ast.SelectorExpr)
		if !ok || lock.Sel.Name != "Lock" && lock.Sel.Name != "RLock" {
			return true
		}
		if field, ok := lock.X.(*ast.SelectorExpr); ok {
			if of, ok := field.X.(*ast.Ident); !ok || of.Name != own {
				n++
			}
		}
		return true
	})
	return n
}
