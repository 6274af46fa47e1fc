package syntax

// This file parses Lua 5.1 expressions into a syntax tree, by precedence climbing. Errors must
// match those of Redis, whose compiler generates code while it parses. The parser therefore records
// the line that Redis would report for each operation, and counts the registers that unfinished
// lists would occupy (pending), to reject an overly long list at the same token.

const unaryPrecedence = 8

// binaryOperator returns an operator and how tightly it binds to its left and right. Tokens that
// are not binary operators have precedence zero.
func binaryOperator(kind string) (op Op, left, right int) {
	switch kind {
	case "or":
		return or, 1, 1
	case "and":
		return and, 2, 2
	case "==":
		return Eq, 3, 3
	case "~=":
		return Ne, 3, 3
	case "<":
		return Lt, 3, 3
	case "<=":
		return Le, 3, 3
	case ">":
		return Gt, 3, 3
	case ">=":
		return Ge, 3, 3
	case "..":
		return concat, 5, 4
	case "+":
		return Add, 6, 6
	case "-":
		return Sub, 6, 6
	case "*":
		return Mul, 7, 7
	case "/":
		return Div, 7, 7
	case "%":
		return Mod, 7, 7
	case "^":
		return Pow, 10, 9
	}
	return 0, 0, 0
}

func (p *parser) expr() Expr { return p.exprAbove(0) }

// exprAbove parses an expression whose operators bind more tightly than the given precedence.
func (p *parser) exprAbove(precedence int) Expr {
	p.descend()
	e := p.operand()
	for {
		op, left, right := binaryOperator(p.tok.kind)
		if left <= precedence {
			p.depth--
			return e
		}
		p.next()
		p.loadHere(e)
		other := p.exprAbove(right)
		e = binary(e, Link{Op: op, Right: other, Line: p.lastLine})
	}
}

// loadHere attributes the final lookup of e to the line of the token just consumed. Redis reports
// that line if an operator, a comma or a closing bracket follows the expression.
func (p *parser) loadHere(e Expr) {
	switch e := e.(type) {
	case *Global:
		e.Line = p.lastLine
	case *Suffixed:
		if !e.IsCall() {
			e.Suffixes[len(e.Suffixes)-1].KeyLine = p.lastLine
		}
	}
}

func (p *parser) exprList() []Expr {
	list := []Expr{p.expr()}
	for p.accept(",") {
		p.loadHere(list[len(list)-1])
		p.checkRegisters(len(list))
		p.fn.pending += len(list)
		e := p.expr()
		p.fn.pending -= len(list)
		list = append(list, e)
	}
	return list
}

func (p *parser) operand() Expr {
	switch p.tok.kind {
	case "-":
		return p.unary(Neg)
	case "not":
		return p.unary(Not)
	case "#":
		return p.unary(Len)
	case kindNumber, kindString, "nil":
		return p.literal(p.tok.value)
	case "true", "false":
		return p.literal(p.tok.kind == "true")
	case "...":
		if !p.fn.function.Variadic {
			p.fail("cannot use '...' outside a vararg function")
		}
		p.fn.function.ArgTable = false
		p.next()
		return &Vararg{}
	case "{":
		return p.table()
	case "function":
		p.next()
		return p.functionBody(false, p.line)
	}
	return p.suffixed()
}

func (p *parser) literal(value any) Expr {
	p.next()
	return &Literal{value}
}

func (p *parser) unary(op Op) Expr {
	p.next()
	x := p.exprAbove(unaryPrecedence)
	return unary(op, x, p.lastLine)
}

func (p *parser) primary() Expr {
	if p.tok.kind == kindName {
		return p.variable()
	}
	line := p.line
	if !p.accept("(") {
		p.fail("unexpected symbol")
	}
	e := p.expr()
	p.expectClosing(")", "(", line)
	p.loadHere(e)
	return &Paren{e}
}

func (p *parser) suffixed() Expr {
	e := p.primary()
	for {
		var s Suffix
		switch p.tok.kind {
		case ".":
			p.next()
			s = p.field()
		case "[":
			s.Key = p.bracketedKey()
			s.KeyLine = p.lastLine
		case ":":
			p.next()
			s = p.field()
			p.loadHere(e)
			p.arguments(&s)
		case "(", "{", kindString:
			p.arguments(&s)
		default:
			return e
		}
		e = withSuffix(e, s)
	}
}

func withSuffix(e Expr, s Suffix) Expr {
	chain, ok := e.(*Suffixed)
	if !ok {
		chain = &Suffixed{Base: e}
	}
	chain.Suffixes = append(chain.Suffixes, s)
	return chain
}

// field parses the name after a dot or a colon.
func (p *parser) field() Suffix {
	name := p.name()
	return Suffix{Key: &Literal{name}, KeyLine: p.lastLine}
}

func (p *parser) bracketedKey() Expr {
	p.expect("[")
	key := p.expr()
	p.expect("]")
	return key
}

func (p *parser) arguments(s *Suffix) {
	s.Call, s.CallLine = true, p.line
	switch p.tok.kind {
	case "{":
		s.Args = []Expr{p.table()}
	case kindString:
		s.Args = []Expr{p.literal(p.tok.value)}
	case "(":
		if p.line != p.lastLine {
			p.fail("ambiguous syntax (function call x new statement)")
		}
		p.next()
		if p.accept(")") {
			return
		}
		callee := 1
		if s.Key != nil {
			callee++ // self
		}
		p.fn.pending += callee
		s.Args = p.exprList()
		p.expectClosing(")", "(", s.CallLine)
		p.checkRegisters(len(s.Args))
		p.fn.pending -= callee
		p.loadHere(s.Args[len(s.Args)-1])
	default:
		p.fail("function arguments expected")
	}
}

func (p *parser) table() Expr {
	t, line := &Table{}, p.line
	var positional Expr // the previous element, if it had no key
	p.expect("{")
	for more := true; more && p.tok.kind != "}"; more = p.accept(",") || p.accept(";") {
		p.loadHere(positional)
		var f Field
		if p.tok.kind == "[" {
			f.Key = p.bracketedKey()
		} else if p.tok.kind == kindName && p.lookAhead() == "=" {
			f.Key = &Literal{p.name()}
		}
		if f.Key != nil {
			p.expect("=")
		}
		f.Value = p.expr()
		f.Line = p.lastLine
		if positional = nil; f.Key == nil {
			positional = f.Value
		}
		t.Fields = append(t.Fields, f)
	}
	p.expectClosing("}", "{", line)
	p.loadHere(positional)
	return t
}
