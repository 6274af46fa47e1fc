package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"slices"
)

// This file decides which changes can be made to the code. Each one wraps a statement or an
// expression and keeps its type, so any set of them compiles. The original code stays in place,
// which also keeps its variables and imports in use.

// A change is a possible mutation of one node of the syntax tree.
type change struct {
	node ast.Node
	// call is the function of package mutationswitch that implements the change. It receives the
	// node, or its two operands if the node is replaced.
	call     string
	replaces bool
	effect   string // Describes the change for the report.
}

// deletion is the call of a change that deletes a statement.
const deletion = "On"

// binaryChanges has the changes that replace a binary operation.
var binaryChanges = map[token.Token]change{
	token.LSS: {call: "Less", effect: "< becomes <="},
	token.LEQ: {call: "LessEqual", effect: "<= becomes <"},
	token.GTR: {call: "Greater", effect: "> becomes >="},
	token.GEQ: {call: "GreaterEqual", effect: ">= becomes >"},
	token.ADD: {call: "Add", effect: "the last term is not added"},
	token.SUB: {call: "Subtract", effect: "the last term is not subtracted"},
}

// A finder finds the changes in one type-checked package.
type finder struct{ info *types.Info }

// walk calls found for each change in a declaration, with the innermost statement that contains
// it. A change comes before all changes that it encloses.
func (f finder) walk(d ast.Decl, found func(ast.Stmt, change)) {
	ast.PreorderStack(d, nil, func(n ast.Node, parents []ast.Node) bool {
		if f.exempt(n) {
			return false
		}
		statement, ok := n.(ast.Stmt)
		if !ok {
			statement = innermost[ast.Stmt](parents)
		}
		if statement != nil {
			for _, c := range f.changes(n, parents) {
				c.node = n
				found(statement, c)
			}
		}
		return true
	})
}

// innermost returns the last of parents that is a T, or nil.
func innermost[T ast.Node](parents []ast.Node) (none T) {
	for _, p := range slices.Backward(parents) {
		if t, ok := p.(T); ok {
			return t
		}
	}
	return none
}

// exempt reports whether a node only serves logging, an error's text, an assertion or a fault
// point, or is a constant declaration.
func (f finder) exempt(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok == token.CONST
	case *ast.FuncDecl:
		return n.Recv != nil && n.Name.Name == "Error" && n.Type.Params.NumFields() == 0
	case *ast.BlockStmt:
		return len(n.List) > 0 && !slices.ContainsFunc(n.List, func(s ast.Stmt) bool { return !f.exempt(s) })
	case *ast.IfStmt:
		return f.exempt(n.Body) && (n.Else == nil || f.exempt(n.Else))
	case *ast.ExprStmt:
		pkg, name := f.callee(n.X)
		return pkg == "" && name == "panic" || slices.Contains([]string{"log", "slog", "go-hclog", "fault"}, pkg)
	}
	return false
}

// inErrorText reports whether a node with these parents is an argument of an error's constructor.
func (f finder) inErrorText(parents []ast.Node) bool {
	return slices.ContainsFunc(parents, func(p ast.Node) bool {
		pkg, name := f.callee(p)
		return pkg == "fmt" && name == "Errorf" || pkg == "errors" && name == "New"
	})
}

// callee returns the last element of the import path and the name of the function that n calls.
// The package of a built-in function is "".
func (f finder) callee(n ast.Node) (pkg, name string) {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return "", ""
	}
	id, _ := call.Fun.(*ast.Ident)
	if s, ok := call.Fun.(*ast.SelectorExpr); ok {
		id = s.Sel
	}
	o := f.info.Uses[id]
	if o == nil {
		return "", ""
	}
	if o.Pkg() != nil {
		pkg = path.Base(o.Pkg().Path())
	}
	return pkg, o.Name()
}

// changes returns the changes of one node. One that replaces the node comes last.
func (f finder) changes(n ast.Node, parents []ast.Node) []change {
	if s, ok := n.(ast.Stmt); ok && deletable(s, parents[len(parents)-1]) {
		return []change{{call: deletion, effect: "deleted"}}
	}
	e, ok := n.(ast.Expr)
	if !ok || !f.info.Types[e].IsValue() || f.info.Types[e].IsNil() || f.takesTypeFromContext(e) || f.inErrorText(parents) {
		return nil
	}
	changes := f.wrappers(e, parents)
	if b, ok := e.(*ast.BinaryExpr); ok && f.info.Types[e].Value == nil {
		c, ok := binaryChanges[b.Op]
		if ok && (f.is(e, types.IsInteger) || types.Identical(types.Default(f.info.TypeOf(e)), types.Typ[types.Bool])) {
			c.replaces = true
			changes = append(changes, c)
		}
	}
	return changes
}

// deletable reports whether a statement is in a list, and declares nothing that others may need.
func deletable(s ast.Stmt, parent ast.Node) bool {
	switch p := parent.(type) {
	case *ast.BlockStmt, *ast.CaseClause:
	case *ast.CommClause:
		if s == p.Comm {
			return false
		}
	default:
		return false
	}
	switch s := s.(type) {
	case *ast.ExprStmt, *ast.IncDecStmt, *ast.SendStmt, *ast.GoStmt, *ast.DeferStmt:
		return true
	case *ast.AssignStmt:
		return s.Tok != token.DEFINE
	case *ast.BranchStmt:
		return s.Tok == token.BREAK || s.Tok == token.CONTINUE
	}
	return false
}

// wrappers returns the changes that follow from the role of an expression in its parent.
func (f finder) wrappers(e ast.Expr, parents []ast.Node) []change {
	var (
		negate  = change{call: "Negate", effect: "negated"}
		never   = change{call: "False", effect: "always false"}
		always  = change{call: "True", effect: "always true"}
		isConst = f.info.Types[e].Value != nil
		// A comparison would become a plain bool, which is not assignable to other boolean types.
		isBool = types.Identical(types.Default(f.info.TypeOf(e)), types.Typ[types.Bool])
	)
	switch p := parents[len(parents)-1].(type) {
	case *ast.IfStmt:
		if !isConst {
			return []change{negate, never}
		}
	case *ast.CaseClause:
		if s, ok := parents[len(parents)-3].(*ast.SwitchStmt); ok && s.Tag == nil && !isConst {
			return []change{negate, never}
		}
	case *ast.BinaryExpr:
		if p.Op == token.LAND && isBool && !isConst {
			return []change{always}
		}
		if p.Op == token.LOR && isBool && !isConst {
			return []change{never}
		}
	case *ast.ReturnStmt:
		results := f.signature(parents).Results()
		if results.Len() != len(p.Results) {
			return nil
		}
		if isBool {
			return []change{negate}
		}
		if types.Identical(results.At(slices.Index(p.Results, e)).Type(), types.Universe.Lookup("error").Type()) {
			return []change{{call: "NoError", effect: "nil is returned instead"}}
		}
	case *ast.KeyValueExpr:
		key, _ := p.Key.(*ast.Ident)
		if field, ok := f.info.Uses[key].(*types.Var); !ok || !field.IsField() || e != p.Value || isConst {
			return nil
		}
		effect := "field " + key.Name + " is not set"
		switch f.info.TypeOf(e).Underlying().(type) {
		case *types.Slice:
			return []change{{call: "Empty", effect: effect}}
		case *types.Basic, *types.Pointer:
			if isBool || !f.is(e, types.IsBoolean) {
				return []change{{call: "Zero", effect: effect}}
			}
		}
	}
	return nil
}

// signature returns the type of the innermost function among parents.
func (f finder) signature(parents []ast.Node) *types.Signature {
	if literal := innermost[*ast.FuncLit](parents); literal != nil {
		return f.info.TypeOf(literal).(*types.Signature)
	}
	return f.info.TypeOf(innermost[*ast.FuncDecl](parents).Name).(*types.Signature)
}

// is reports whether e has a basic type of the given kind.
func (f finder) is(e ast.Expr, kind types.BasicInfo) bool {
	t, ok := f.info.TypeOf(e).Underlying().(*types.Basic)
	return ok && t.Info()&kind != 0
}

// takesTypeFromContext reports whether e computes with a shift such as 1<<n, whose type would
// change if it became the argument of a generic function.
func (f finder) takesTypeFromContext(e ast.Expr) bool {
	switch e := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		return f.takesTypeFromContext(e.X)
	case *ast.BinaryExpr:
		if f.info.Types[e].Value != nil || e.Op == token.LAND || e.Op == token.LOR {
			return false
		}
		if (e.Op == token.SHL || e.Op == token.SHR) && f.info.Types[e.X].Value != nil {
			return true
		}
		return f.takesTypeFromContext(e.X) || f.takesTypeFromContext(e.Y)
	}
	return false
}
