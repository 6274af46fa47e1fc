package query

import (
	"strings"

	"github.com/quorate/quorate/fsm/search/text"
)

// This file decides how far "-", "~" and a field modifier extend. In dialect 2, each takes one
// operand. In dialect 1, they also take some of the text that follows, as in Redis.
//
// Redis extends them over conditions on other fields too. That is not copied, because
// "-@state:{deleted} @tenant:{a}" would then return the documents of all other tenants.

// operandOf parses what follows "-" (Not), "~" (Optional) or a field modifier (Word).
func (p *parser) operandOf(op Op) *Node {
	p.operators++
	defer func() { p.operators-- }()
	if p.checkDepth(p.operators, MaxDepth); p.Dialect > 1 || p.atField() {
		return p.unary()
	}
	children := []*Node{p.textUnion()}
	for !p.endsScope(op) {
		children = append(children, p.textUnion())
	}
	return p.join(And, children...)
}

// endsScope reports whether the next operand of an intersection is beyond the reach of op.
func (p *parser) endsScope(op Op) bool {
	return op == Word || p.atEnd() || p.atField() || p.at("~") ||
		op == Not && (p.atPhrase() || p.at("-") && !p.atNegativeNumber())
}

// textUnion parses alternatives, up to the first one that names a field.
func (p *parser) textUnion() *Node {
	alternatives := []*Node{p.unary()}
	for p.atEnd() {
		if start := p.rest; !p.accept("|") || p.atField() {
			p.rest = start
			break
		}
		alternatives = append(alternatives, p.unary())
	}
	return p.join(Or, alternatives...)
}

// atField reports whether the next operand has a condition on a field.
func (p *parser) atField() bool {
	if p.namesField == nil {
		p.namesField = markFields(p.source)
	}
	return p.namesField[p.offset()]
}

// markFields computes atField for all offsets at once, because each level of nesting asks again.
func markFields(source string) []bool {
	marks, quoted := make([]bool, len(source)+1), false
	var open []int // The groups that have no field so far.
	for i := 0; i < len(source); i++ {
		switch c := source[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted && indexUnescaped(source[i+1:], `"`) < len(source[i+1:])
		case c == '@':
			for _, start := range append(open, i) {
				marks[start] = true
			}
			open = open[:0]
		case quoted:
		case c == '{':
			i += indexUnescaped(source[i:], "}")
		case c == '(':
			open = append(open, i)
		case c == ')' && len(open) > 0:
			open = open[:len(open)-1]
		}
	}
	for i := len(source) - 1; i >= 0; i-- {
		marks[i] = marks[i] || marks[i+1] && text.IsSeparator(source[i]) && strings.IndexByte(`|)"*%\`, source[i]) < 0
	}
	return marks
}

// atPlainWord reports whether a word that is not a prefix starts exactly here.
func (s *scanner) atPlainWord() bool {
	ahead := *s
	return ahead.atWord() && ahead.word() != "" && !ahead.attached("*")
}
