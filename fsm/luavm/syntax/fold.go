package syntax

import (
	"math"

	"github.com/quorate/quorate/fsm/luavm/fmath"
	"github.com/quorate/quorate/fsm/luavm/number"
)

// This file builds the syntax nodes of Lua's operators, and evaluates ("folds") constant
// expressions during parsing.
//
// Folding is visible to scripts: it decides which variable an error message names, and a function
// keeps only one of the constants 0 and -0. So exactly the expressions that Redis folds are folded.

// Apply computes an arithmetic operation, with the same result on every architecture.
func (op Op) Apply(a, b float64) float64 {
	var r float64
	switch op {
	case Add:
		r = a + b
	case Sub:
		r = a - b
	case Mul:
		r = a * b
	case Div:
		r = a / b
	case Mod:
		r = number.Mod(a, b)
	default:
		return fmath.Pow(a, b)
	}
	if math.IsNaN(r) {
		return number.PortableNaN(a, b)
	}
	return r
}

// Numeral returns the value of e if it is a constant number.
func Numeral(e Expr) (float64, bool) {
	if l, ok := Unwrap(e).(*Literal); ok {
		f, ok := l.Value.(float64)
		return f, ok
	}
	return 0, false
}

func unary(op Op, x Expr, line int) Expr {
	if f, ok := Numeral(x); ok && op == Neg {
		return &Literal{-f}
	}
	if l, ok := Unwrap(x).(*Literal); ok && op == Not {
		return &Literal{!l.Truthy()}
	}
	if op == Not {
		onlyTested(x)
	}
	return &Unary{Op: op, X: x, Line: line}
}

func binary(left Expr, link Link) Expr {
	switch op := link.Op; {
	case op <= Pow:
		return arithmetic(left, link)
	case op == and || op == or:
		return logical(left, op == or, link.Right)
	case op == concat:
		if right, ok := Unwrap(link.Right).(*Concat); ok {
			return &Concat{Parts: append([]Expr{left}, right.Parts...), Line: right.Line}
		}
		return &Concat{Parts: []Expr{left, link.Right}, Line: link.Line}
	}
	chain, ok := left.(*Comparison)
	if !ok {
		chain = &Comparison{First: left}
	}
	chain.Links = append(chain.Links, link)
	return chain
}

func arithmetic(left Expr, link Link) Expr {
	a, constantA := Numeral(left)
	b, constantB := Numeral(link.Right)
	if constantA && constantB && (b != 0 || link.Op != Div && link.Op != Mod) {
		if r := link.Op.Apply(a, b); !math.IsNaN(r) {
			return &Literal{r}
		}
	}
	chain, ok := left.(*Arithmetic)
	if !ok {
		chain = &Arithmetic{First: left}
	}
	chain.Links = append(chain.Links, link)
	return chain
}

func logical(left Expr, isOr bool, right Expr) Expr {
	if l, ok := Unwrap(left).(*Literal); ok && l.Truthy() != isOr {
		return &Paren{right}
	}
	if !isOr {
		onlyTested(left)
	}
	chain, ok := left.(*Logical)
	if !ok || chain.Or != isOr {
		chain = &Logical{Or: isOr, Operands: []Expr{left}}
	}
	chain.Operands = append(chain.Operands, right)
	return chain
}

// onlyTested replaces a constant at the end of a logical expression by true, if it is neither nil
// nor false. It is for places where only the truth of such a value matters.
func onlyTested(e Expr) {
	for chain, ok := Unwrap(e).(*Logical); ok; chain, ok = Unwrap(e).(*Logical) {
		e = chain.Operands[len(chain.Operands)-1]
	}
	if l, ok := Unwrap(e).(*Literal); ok && l.Truthy() {
		l.Value = true
	}
}
