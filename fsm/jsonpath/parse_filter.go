package jsonpath

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/fsm/jsondoc"
)

// This file parses the condition of a JSONPath filter, such as @.price < 10 && !@.sold in
// $.items[?(@.price < 10 && !@.sold)], by recursive descent. From the lowest precedence, the levels
// are ||, &&, ! and comparisons. A path without a comparison tests whether it has a match.

func (p *parser) filter() *filter {
	if p.nesting++; p.nesting > maxNesting {
		p.fail("filters can be nested at most 32 levels deep")
	}
	f := p.chain("||", func() *filter { return p.chain("&&", p.condition) })
	p.nesting--
	if c := p.peek(); c != 0 && c != ')' && c != ']' && c != ',' {
		op, _, _ := strings.Cut(p.in[p.at:], " ")
		p.fail(fmt.Sprintf("the operator %.16q is not supported", op))
	}
	return f
}

// chain parses terms that are joined by op.
func (p *parser) chain(op string, term func() *filter) *filter {
	terms := []*filter{term()}
	for p.token(op) {
		terms = append(terms, term())
	}
	if len(terms) == 1 {
		return terms[0]
	}
	return &filter{op: op, terms: terms}
}

func (p *parser) condition() (f *filter) {
	p.countPart()
	negated := p.token("!")
	if p.token("(") {
		f = p.filter()
		p.expect(")")
	} else {
		f = p.comparison()
	}
	if negated {
		return &filter{op: "!", terms: []*filter{f}}
	}
	return f
}

func (p *parser) comparison() *filter {
	f := &filter{left: p.operand()}
	for _, op := range [...]string{"==", "!=", "<=", ">=", "<", ">", "=~"} {
		if p.token(op) {
			f.op, f.right = op, p.operand()
			return f
		}
	}
	if f.left.literal.Exists() {
		p.fail("expected a comparison")
	}
	return f
}

func (p *parser) operand() operand {
	switch c := p.peek(); c {
	case '@', '$':
		p.at++
		return operand{absolute: c == '$', segments: p.segments(nil)}
	case '"', '\'':
		return operand{literal: jsondoc.NewString(p.quoted())}
	}
	start := p.at
	if p.word(); p.accept(".") {
		p.word()
	}
	literal, err := jsondoc.Parse([]byte(p.in[start:p.at]))
	if err != nil || literal.IsContainer() {
		p.at = start
		p.fail("expected a path, a string, a number, true, false or null")
	}
	return operand{literal: literal}
}
