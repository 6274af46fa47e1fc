// Package filter evaluates the FILTER expressions of VSIM on the JSON attributes of elements.
//
// An expression is compiled to postfix form, so evaluation needs no recursion. Attributes are
// scanned as text for each evaluation. Storing them parsed would be faster, but VGETATTR must
// return the original text, which need not be valid JSON, so both forms would take memory.
package filter

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/luavm/fmath"
)

// A Filter is a compiled expression. It is not safe for concurrent use.
type Filter struct {
	program []instruction
	stack   []value
	budget  int64
	spent   int64
}

type instruction struct {
	op      opcode
	operand value // The literal, or the name of the field.
}

type opcode uint8

const (
	opLiteral opcode = iota
	opField
	opNot
	opOr
	opAnd
	opEqual
	opUnequal
	opIn
	opLess
	opAtMost
	opGreater
	opAtLeast
	opAdd
	opSubtract
	opMultiply
	opDivide
	opModulo
	opPower
)

type kind uint8

const (
	numberKind kind = iota
	stringKind
	listKind
	nullKind
)

type value struct {
	kind   kind
	number float64
	text   string
	list   []value
	index  *listIndex // Of a constant list, or nil.
}

func boolean(b bool) value {
	if b {
		return value{number: 1}
	}
	return value{}
}

func (v value) isTrue() bool { return v.number != 0 || v.text != "" || v.kind == listKind }

// bytesPerStep and the other costs are relative to a step, which is about one simple operation.
const bytesPerStep, stepsPerConversion, stepsPerPower = 4, 8, 32

// Spent returns the number of steps that all calls of Matches have taken.
func (f *Filter) Spent() int64 { return f.spent }

// Exhausted reports whether the budget has run out. The results of Matches are then invalid.
func (f *Filter) Exhausted() bool { return f.spent > f.budget }

// Matches reports whether the expression is true. It is false without attributes, and if any field
// of the expression is missing or is an object.
func (f *Filter) Matches(attributes string) bool {
	if attributes == "" {
		return false
	}
	f.stack = f.stack[:0]
	for i := range f.program {
		if f.spent++; f.Exhausted() || !f.execute(&f.program[i], attributes) {
			return false
		}
	}
	return f.stack[0].isTrue()
}

func (f *Filter) execute(in *instruction, attributes string) bool {
	switch top := len(f.stack) - 1; in.op {
	case opLiteral:
		f.stack = append(f.stack, in.operand)
	case opField:
		s := scanner{rest: attributes}
		v, ok := s.field(in.operand.text)
		f.spent += int64((len(attributes)-len(s.rest))/bytesPerStep + len(v.list)*stepsPerConversion)
		f.stack = append(f.stack, v)
		return ok
	case opNot:
		f.stack[top] = boolean(!f.stack[top].isTrue())
	default:
		f.stack = append(f.stack[:top-1], f.binary(in.op, f.stack[top-1], f.stack[top]))
	}
	return true
}

func (f *Filter) binary(op opcode, a, b value) value {
	switch op {
	case opOr:
		return boolean(a.isTrue() || b.isTrue())
	case opAnd:
		return boolean(a.isTrue() && b.isTrue())
	case opEqual:
		return boolean(f.equal(a, b))
	case opUnequal:
		return boolean(!f.equal(a, b))
	case opIn:
		return boolean(f.contains(b, a))
	default:
		return f.numeric(op, f.number(a), f.number(b))
	}
}

func (f *Filter) numeric(op opcode, a, b float64) value {
	switch op {
	case opLess:
		return boolean(a < b)
	case opAtMost:
		return boolean(a <= b)
	case opGreater:
		return boolean(a > b)
	case opAtLeast:
		return boolean(a >= b)
	case opAdd:
		return value{number: a + b}
	case opSubtract:
		return value{number: a - b}
	case opMultiply:
		return value{number: a * b}
	case opDivide:
		return value{number: a / b}
	case opModulo:
		_, high := math.Frexp(a)
		_, low := math.Frexp(b)
		f.spent += int64(max(high-low, 0)) // Mod takes a step for each bit of the quotient.
		return value{number: math.Mod(a, b)}
	default:
		f.spent += stepsPerPower
		return value{number: fmath.Pow(a, b)}
	}
}

// number converts a value. Anything that does not look like a number counts as zero.
func (f *Filter) number(v value) float64 {
	if v.kind != stringKind {
		return v.number
	}
	f.spent += int64(stepsPerConversion + len(v.text)/bytesPerStep)
	n, _ := strconv.ParseFloat(strings.TrimLeft(v.text, " \t\r\n"), 64) // Zero if malformed.
	return n
}

func (f *Filter) equal(a, b value) bool {
	switch f.spent++; {
	case a.kind == stringKind && b.kind == stringKind:
		f.spent += int64(min(len(a.text), len(b.text)) / bytesPerStep)
		return a.text == b.text
	case a.kind == nullKind || b.kind == nullKind:
		return a.kind == b.kind
	}
	return f.number(a) == f.number(b)
}

func (f *Filter) contains(whole, part value) bool {
	if whole.index != nil {
		return whole.index.contains(f, part)
	}
	if whole.kind == stringKind && part.kind == stringKind {
		f.spent += int64(len(whole.text) / bytesPerStep)
		return strings.Contains(whole.text, part.text)
	}
	return slices.ContainsFunc(whole.list, func(v value) bool { return f.Exhausted() || f.equal(part, v) })
}
