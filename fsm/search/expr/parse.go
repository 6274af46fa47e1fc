// Package expr implements the expressions of APPLY and FILTER, and the values on which they operate.
//
// An expression is compiled into closures. Bytecode would run no faster at this size, and would need
// an interpreter of its own.
package expr

import (
	"fmt"
	"math"
	"regexp"
	"strings"

	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/text"
)

// An Expr computes a value from a row. It reports errors through m, and is safe for concurrent use.
type Expr func(m *meter.Meter, row []Value) Value

// Scope resolves the names in an expression.
type Scope struct {
	Property func(name string) (column int, err error) // For @name.
	Params   map[string]string                         // For $name.

	// AllowMissing makes a missing property no error. Whatever is computed from it is then missing
	// too, and a comparison with it is false.
	AllowMissing bool
}

const (
	maxDepth    = 128
	maxOperands = 4096
)

type parser struct {
	Scope
	source, rest    string
	depth, operands int
	err             error
}

// Parse compiles an expression.
func Parse(source string, scope Scope) (Expr, error) {
	p := parser{Scope: scope, source: source, rest: source}
	e := p.binary(0)
	if p.skipSpace(); p.rest != "" {
		p.unexpected()
	}
	return e, p.err
}

func (p *parser) fail(err error) {
	if p.err == nil && err != nil {
		p.rest, p.err = "", err
	}
}

func (p *parser) unexpected() {
	p.fail(fmt.Errorf("Syntax error at offset %d near '%.20s'", len(p.source)-len(p.rest), p.rest))
}

func (p *parser) skipSpace() { p.rest = strings.TrimLeft(p.rest, " \t\r\n") }

func (p *parser) accept(token string) (found bool) {
	p.skipSpace()
	p.rest, found = strings.CutPrefix(p.rest, token)
	return found
}

func (p *parser) expect(token string) {
	if !p.accept(token) {
		p.unexpected()
	}
}

func (p *parser) name() string {
	name, n := text.CutWord(p.rest)
	if p.rest = p.rest[n:]; n == 0 {
		p.unexpected()
	}
	return name
}

// binary parses operators whose precedence is at least the given one.
func (p *parser) binary(precedence int) Expr {
	p.depth++
	defer func() { p.depth-- }()
	if p.operands++; p.depth > maxDepth || p.operands > maxOperands {
		p.fail(fmt.Errorf("Syntax error: an expression can have %d levels and %d operands", maxDepth, maxOperands))
	}
	left := p.operand()
	for i := 0; i < len(operators); i++ {
		if op := operators[i]; op.precedence >= precedence && p.accept(op.token) {
			// Only "^" associates to the right.
			left, i = op.combine(left, p.binary(min(op.precedence+1, powerPrecedence))), -1
		}
	}
	return left
}

var numberPattern = regexp.MustCompile(`^[-+]?(?:(?i:inf(?:inity)?)\b|(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?)`)

func constant(v Value) Expr { return func(*meter.Meter, []Value) Value { return v } }

func (p *parser) operand() Expr {
	p.skipSpace()
	switch number := numberPattern.FindString(p.rest[:min(len(p.rest), math.MaxUint8)]); {
	case number != "":
		p.rest = p.rest[len(number):]
		x, _ := options.ParseNumber(number) // On overflow, it is infinite.
		return constant(Num(x))
	case p.accept("("):
		defer p.expect(")")
		return p.binary(0)
	case p.accept("!"):
		return not(p.binary(powerPrecedence))
	case p.accept("-"):
		return subtract(constant(Num(0)), p.binary(powerPrecedence))
	case p.accept(`"`):
		return p.quoted('"')
	case p.accept("'"):
		return p.quoted('\'')
	case p.accept("@"):
		return p.property(!p.AllowMissing)
	case p.accept("$"):
		name := p.name()
		value, ok := p.Params[name]
		if !ok {
			p.fail(fmt.Errorf("No such parameter `%.80s`", name))
		}
		return constant(Str(value))
	}
	return p.call(strings.ToLower(p.name()))
}

func (p *parser) quoted(quote byte) Expr {
	for i := 0; i < len(p.rest); i++ {
		switch p.rest[i] {
		case '\\':
			i++
		case quote:
			s := text.Unescape(p.rest[:i])
			p.rest = p.rest[i+1:]
			return constant(Str(s))
		}
	}
	p.unexpected()
	return nil
}

func (p *parser) property(required bool) Expr {
	name := p.name()
	column, err := p.Property(name)
	p.fail(err)
	missing := fmt.Errorf("Could not find the value for a parameter name, consider using EXISTS if applicable for %.80s", name)
	return func(m *meter.Meter, row []Value) Value {
		if required && row[column].Kind == Missing {
			m.Fail(missing)
		}
		m.Scanned(len(row[column].Str))
		return row[column]
	}
}

func (p *parser) call(name string) Expr {
	if name == "null" {
		return constant(null)
	}
	if !p.accept("(") {
		p.fail(fmt.Errorf("Unknown symbol '%.80s': write @name for a property, and quote strings", name))
	}
	var args []Expr
	for p.err == nil && !p.accept(")") {
		if len(args) > 0 {
			p.expect(",")
		}
		if name == "exists" && len(args) == 0 && p.accept("@") {
			args = append(args, p.property(false))
		} else {
			args = append(args, p.binary(0))
		}
	}
	e, err := bind(name, args)
	p.fail(err)
	return e
}
