package arch

import (
	"go/ast"
	"testing"
)

// adapters are the types through which lower packages call a node.
var adapters = map[string]bool{"forwarding": true, "transactions": true, "shardOf": true, "lifecycle": true}

// TestPartsStandInOrder checks that node.newNode passes each part only parts that it has already
// created, so that they cannot depend on each other in a cycle. In package node, only adapters may
// hold a *Node. The import layers keep it from the parts in node/internal.
func TestPartsStandInOrder(t *testing.T) {
	made, given := map[string]bool{"openGroup": true}, 0 // openGroup is a method, not a part.
	for _, f := range parsePackage(t, "node") {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.TypeSpec:
				if s, ok := n.Type.(*ast.StructType); ok && !adapters[n.Name.Name] {
					for _, field := range s.Fields.List {
						if star, ok := field.Type.(*ast.StarExpr); ok && isNamed(star.X, "Node") {
							t.Errorf("%s has a *Node: give it the core, and of other parts the methods that it needs", n.Name.Name)
						}
					}
				}
			case *ast.FuncDecl:
				if n.Name.Name == "newNode" {
					given = checkOrder(t, n, made)
				}
				return false
			}
			return true
		})
	}
	if len(made) < 20 || given < 40 {
		t.Errorf("%d parts that are given %d others: this test doesn't see them any more", len(made), given)
	}
}

// checkOrder fails where a part gets one that is made later, and returns how often one gets another.
func checkOrder(t *testing.T, newNode *ast.FuncDecl, made map[string]bool) (given int) {
	for _, s := range newNode.Body.List {
		as, ok := s.(*ast.AssignStmt)
		if !ok {
			continue
		}
		part, ok := as.Lhs[0].(*ast.SelectorExpr)
		if !ok || !isNamed(part.X, "n") {
			continue
		}
		ast.Inspect(as.Rhs[0], func(n ast.Node) bool {
			if other, ok := n.(*ast.SelectorExpr); ok && isNamed(other.X, "n") {
				if given++; !made[other.Sel.Name] {
					t.Errorf("%s gets %s, which is made later: one of them has something that belongs to the other, or to neither", part.Sel.Name, other.Sel.Name)
				}
			}
			return true
		})
		made[part.Sel.Name] = true
	}
	return given
}

func isNamed(e ast.Expr, name string) bool {
	id, ok := e.(*ast.Ident)
	return ok && id.Name == name
}
