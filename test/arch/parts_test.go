package arch

import (
	"go/ast"
	"testing"
)

// adapters are types of package node by which packages below it see a node.
var adapters = map[string]bool{"forwarding": true, "transactions": true, "shardOf": true, "lifecycle": true}

// TestPartsStandInOrder: node.newNode makes the parts of a node one after the other, and gives each only parts that are there already. So two
// never wait for each other, and each can be understood with what stands above it. None has the node itself.
func TestPartsStandInOrder(t *testing.T) {
	made, given := map[string]bool{}, 0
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
			ref, ok := n.(*ast.UnaryExpr)
			if !ok {
				return true
			}
			if other, ok := ref.X.(*ast.SelectorExpr); ok && isNamed(other.X, "n") {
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
