package filter

import (
	"errors"
	"fmt"
	"strings"
)

// This file compiles the FILTER expression of VSIM, such as `.year > 2000 and .genre == "drama"`,
// which restricts a vector search by the JSON attributes of the elements. The parser uses
// precedence climbing, and emits a postfix program, so that evaluation needs no recursion.

const (
	maxBytes = 1 << 20
	maxDepth = 128
)

// These are the precedences of the operators, from the lowest.
const (
	disjunction = iota
	conjunction
	comparison
	sum
	product
	power
	negation
)

type operator struct {
	text       string
	op         opcode
	precedence int
}

// binaryOperators lists each operator before those that are prefixes of it.
var binaryOperators = []operator{
	{"or", opOr, disjunction}, {"||", opOr, disjunction},
	{"and", opAnd, conjunction}, {"&&", opAnd, conjunction},
	{"==", opEqual, comparison}, {"!=", opUnequal, comparison}, {"in", opIn, comparison},
	{"<=", opAtMost, comparison}, {"<", opLess, comparison},
	{">=", opAtLeast, comparison}, {">", opGreater, comparison},
	{"+", opAdd, sum}, {"-", opSubtract, sum}, {"**", opPower, power},
	{"*", opMultiply, product}, {"/", opDivide, product}, {"%", opModulo, product},
}

// Compile parses an expression. budget limits the steps of all its evaluations together.
func Compile(text string, budget int64) (*Filter, error) {
	if len(text) > maxBytes {
		return nil, fmt.Errorf("FILTER expression of %d bytes exceeds the limit of %d", len(text), maxBytes)
	}
	p := parser{scanner: scanner{rest: text}, near: text}
	ok := p.expression(disjunction, 0)
	if p.skipSpace(); !ok || p.rest != "" {
		return nil, errors.New("syntax error in FILTER expression near: " + p.near)
	}
	return &Filter{program: p.program, budget: budget}, nil
}

type parser struct {
	scanner
	program []instruction
	near    string // What an error quotes: the text from a bad literal on, or else all of it.
}

// expression parses operands that are joined by operators of at least the given precedence.
func (p *parser) expression(lowest, depth int) bool {
	if depth > maxDepth || !p.operand(depth) {
		return false
	}
	for {
		o, ok := p.operator(lowest)
		if !ok {
			return true
		}
		// Only the power operator associates to the right.
		if !p.expression(min(o.precedence+1, power), depth+1) {
			return false
		}
		p.program = append(p.program, instruction{op: o.op})
	}
}

func (p *parser) operator(lowest int) (operator, bool) {
	p.skipSpace()
	for _, o := range binaryOperators {
		if strings.HasPrefix(p.rest, o.text) {
			return o, o.precedence >= lowest && p.take(o.text)
		}
	}
	return operator{}, false
}

func (p *parser) operand(depth int) (ok bool) {
	var in instruction
	switch {
	case p.take("("):
		return p.expression(disjunction, depth+1) && p.take(")")
	case p.take("!") || p.take("not"):
		in.op, ok = opNot, p.expression(negation, depth+1)
	case p.take("."):
		in.op, in.operand.text, ok = opField, p.takeWhile(isNameByte), true
	default:
		if in.operand, ok = p.literal(false); !ok && p.rest != "" && p.rest[0] != ')' {
			p.near = p.rest
		}
	}
	p.program = append(p.program, in)
	return ok
}

func isNameByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || isDigit(c) || c == '_' || c == '-'
}
