package jsonpath

import (
	"strings"

	"github.com/quorate/quorate/fsm/jsondoc"
)

// This file evaluates JSONPath filters, such as the condition in $.items[?(@.price < 10)]. A
// comparison is false if an operand matches several values. All work is charged in steps to a
// Budget, so that every replica ends an expensive command at the same point. Once the Budget has an
// error, the results are meaningless.

// A filter is a logical operator with terms, a comparison of two operands, or, without an operator,
// a test that the left operand exists.
type filter struct {
	op          string
	terms       []*filter
	left, right operand
}

// An operand is a literal, or a path from the root ($) or from the current value (@).
type operand struct {
	literal  jsondoc.Value
	segments []segment
	absolute bool
}

func (f *filter) holds(root, child jsondoc.Value, b *Budget) bool {
	w := walker{root: root, budget: b}
	return w.test(f, child)
}

func (w *walker) test(f *filter, current jsondoc.Value) bool {
	if !w.budget.Spend(1) {
		return false
	}
	switch f.op {
	case "!":
		return !w.test(f.terms[0], current)
	case "&&", "||":
		decisive := f.op == "||"
		for _, term := range f.terms {
			if w.test(term, current) == decisive {
				return decisive
			}
		}
		return !decisive
	case "":
		_, n := w.resolve(&f.left, current)
		return n > 0
	}
	left, n := w.resolve(&f.left, current)
	right, m := w.resolve(&f.right, current)
	return n <= 1 && m <= 1 && w.budget.compare(f.op, left, right)
}

// resolve returns a value of the operand, and counts its matches up to two.
func (w *walker) resolve(o *operand, current jsondoc.Value) (found jsondoc.Value, n int) {
	if o.literal.Exists() {
		return o.literal, 1
	}
	if o.absolute {
		current = w.root
	}
	w.walk(current, o.segments, 0, func(v jsondoc.Value, _ int) bool {
		found, n = v, n+1
		return n < 2
	})
	return found, n
}

func (b *Budget) compare(op string, x, y jsondoc.Value) bool {
	switch op {
	case "==":
		return b.Equal(x, y, false)
	case "!=":
		return !b.Equal(x, y, false)
	case "=~":
		return b.readStrings(x, y) && b.matches(x.Str(), y.Str())
	case ">", ">=":
		x, y = y, x
	}
	orEqual, order := len(op) == 2, 0
	switch {
	case x.IsNumber() && y.IsNumber() && b.Spend(numberSteps):
		order = jsondoc.CompareNumbers(x, y)
	case b.readStrings(x, y):
		order = strings.Compare(x.Str(), y.Str())
	default:
		return orEqual && b.Equal(x, y, false)
	}
	return order < 0 || orEqual && order == 0
}

const numberSteps = 2

// readStrings reports whether both values are strings, and charges for unescaping them.
func (b *Budget) readStrings(x, y jsondoc.Value) bool {
	return x.Kind() == jsondoc.String && y.Kind() == jsondoc.String && b.Spend(int64(x.Size()+y.Size())/8)
}

// Equal reports whether two values are equal, ignoring the order of members. If strict is set, an
// Int never equals a Float.
func (b *Budget) Equal(x, y jsondoc.Value, strict bool) bool {
	switch {
	case strict && x.Size() != y.Size():
		return false
	case !strict && x.IsNumber() && y.IsNumber():
		return b.Spend(numberSteps) && jsondoc.CompareNumbers(x, y) == 0
	case x.Kind() != y.Kind():
		return false
	case !x.IsContainer():
		return x.Size() == y.Size() && b.Scan(x.Size()) && x.String() == y.String()
	case !b.Search(x, "") || !b.Search(y, "") || x.Len() != y.Len():
		return false
	}
	var elements []jsondoc.Value
	for _, m := range y.Members(0) {
		if m.Key != "" {
			break
		}
		if elements = append(elements, m.Value); !b.Visit(m) || !b.Spend(matchSteps) {
			return false
		}
	}
	for at, m := range x.Members(0) {
		var other jsondoc.Value
		if m.Key == "" {
			other = elements[at]
		} else if b.Search(y, m.Key) {
			other, _ = y.Lookup(m.Key)
		}
		if !b.Visit(m) || !b.Equal(m.Value, other, strict) {
			return false
		}
	}
	return true
}
