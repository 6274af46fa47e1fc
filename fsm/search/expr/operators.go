package expr

import (
	"fmt"
	"math"

	"github.com/quorate/quorate/fsm/search/meter"
)

// This file implements the operators for the APPLY and FILTER expressions of search queries, such
// as @price * 2 > 10 in FT.AGGREGATE. Each combines its operands into an Expr, a closure that is
// evaluated for each row. An operand is Missing if the row lacks that property. The meter limits
// the query's work, and records its first error.

const powerPrecedence = 6

var subtract = arithmetic(func(a, b float64) float64 { return a - b })

// operators lists the binary operators. A token precedes those that are its prefixes.
var operators = []struct {
	token      string
	precedence int
	combine    func(a, b Expr) Expr
}{
	{"||", 1, func(a, b Expr) Expr {
		return func(m *meter.Meter, row []Value) Value { return Bool(a(m, row).True() || b(m, row).True()) }
	}},
	{"&&", 2, func(a, b Expr) Expr {
		return func(m *meter.Meter, row []Value) Value { return Bool(a(m, row).True() && b(m, row).True()) }
	}},
	{"==", 3, equality(true)},
	{"!=", 3, equality(false)},
	{"<=", 3, ordering(func(c int) bool { return c <= 0 })},
	{">=", 3, ordering(func(c int) bool { return c >= 0 })},
	{"<", 3, ordering(func(c int) bool { return c < 0 })},
	{">", 3, ordering(func(c int) bool { return c > 0 })},
	{"+", 4, arithmetic(func(a, b float64) float64 { return a + b })},
	{"-", 4, subtract},
	{"*", 5, arithmetic(func(a, b float64) float64 { return a * b })},
	{"/", 5, arithmetic(func(a, b float64) float64 { return a / b })},
	{"%", 5, arithmetic(math.Mod)},
	{"^", powerPrecedence, arithmetic(math.Pow)},
}

// numberOf converts a value to a number, or fails the query.
func numberOf(m *meter.Meter, v Value) float64 {
	x, ok := v.Float()
	if !ok {
		m.Fail(fmt.Errorf("Could not convert value %.40q to a number", v.Text()))
	}
	return x
}

// anyMissing reports whether an operand is missing; see Scope.AllowMissing.
func anyMissing(a, b Value) bool { return a.Kind == Missing || b.Kind == Missing }

// not implements "!".
func not(e Expr) Expr {
	return func(m *meter.Meter, row []Value) Value {
		if v := e(m, row); v.Kind != Missing {
			return Bool(!v.True())
		}
		return Value{}
	}
}

func arithmetic(f func(a, b float64) float64) func(a, b Expr) Expr {
	return func(left, right Expr) Expr {
		return func(m *meter.Meter, row []Value) Value {
			a, b := left(m, row), right(m, row)
			if m.Work(1); anyMissing(a, b) {
				return Value{}
			}
			return Num(f(numberOf(m, a), numberOf(m, b)))
		}
	}
}

// numeric reports whether two values are compared as numbers.
func numeric(a, b Value) bool { return min(a.Kind, b.Kind) == Number }

func equality(want bool) func(a, b Expr) Expr {
	return func(left, right Expr) Expr {
		return func(m *meter.Meter, row []Value) Value {
			a, b := left(m, row), right(m, row)
			if m.Scanned(a.Size()); !numeric(a, b) {
				return Bool(!anyMissing(a, b) && (Compare(a, b) == 0) == want)
			}
			x, xOK := a.Float()
			y, yOK := b.Float()
			return Bool((xOK && yOK && x == y) == want)
		}
	}
}

func ordering(holds func(int) bool) func(a, b Expr) Expr {
	return func(left, right Expr) Expr {
		return func(m *meter.Meter, row []Value) Value {
			a, b := left(m, row), right(m, row)
			if m.Scanned(a.Size()); numeric(a, b) {
				a, b = Num(numberOf(m, a)), Num(numberOf(m, b))
			}
			return Bool(!anyMissing(a, b) && !math.IsNaN(a.Num) && !math.IsNaN(b.Num) && holds(Compare(a, b)))
		}
	}
}
