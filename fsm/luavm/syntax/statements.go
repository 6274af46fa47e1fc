package syntax

// statements parses statements into the innermost open block.
func (p *parser) statements() {
	p.descend()
	b := p.fn.block()
	for last := false; !last && !p.atBlockEnd(); p.accept(";") {
		last = p.tok.kind == "return" || p.tok.kind == "break"
		b.Stmts = append(b.Stmts, p.statement())
	}
	p.depth--
}

func (p *parser) atBlockEnd() bool {
	switch p.tok.kind {
	case "else", "elseif", "end", "until", kindEOF:
		return true
	}
	return false
}

// block parses a block that begins with the given variables in scope.
func (p *parser) block(names ...string) *Block {
	b := p.openBlock()
	p.declare(names)
	p.statements()
	p.closeBlock()
	return b
}

func (p *parser) loopBody(names ...string) *Block {
	p.fn.loops++
	b := p.block(names...)
	p.fn.loops--
	return b
}

func (p *parser) statement() Stmt {
	line := p.line
	switch {
	case p.accept("if"):
		return p.ifStatement(line)
	case p.accept("while"):
		s := &While{Cond: p.expr(), Line: line}
		p.expect("do")
		s.Body = p.loopBody()
		p.expectClosing("end", "while", line)
		return s
	case p.accept("do"):
		b := p.block()
		p.expectClosing("end", "do", line)
		return b
	case p.accept("for"):
		return p.forStatement(line)
	case p.accept("repeat"):
		return p.repeatStatement(line)
	case p.accept("function"):
		return p.functionStatement(line)
	case p.accept("local"):
		return p.localStatement()
	case p.accept("return"):
		if p.atBlockEnd() || p.tok.kind == ";" {
			return &Return{}
		}
		values := p.exprList()
		p.checkRegisters(len(values))
		return &Return{Values: values}
	case p.accept("break"):
		if p.fn.loops == 0 {
			p.fail("no loop to break")
		}
		return &Break{}
	}
	return p.callOrAssignment()
}

func (p *parser) ifStatement(line int) Stmt {
	s := &If{}
	for more := true; more; more = p.accept("elseif") {
		s.Conds = append(s.Conds, p.expr())
		p.expect("then")
		s.Blocks = append(s.Blocks, p.block())
	}
	if p.accept("else") {
		s.Blocks = append(s.Blocks, p.block())
	}
	p.expectClosing("end", "if", line)
	return s
}

func (p *parser) repeatStatement(line int) Stmt {
	s := &Repeat{Body: p.openBlock(), Line: line}
	p.fn.loops++
	p.statements()
	p.expectClosing("until", "repeat", line)
	s.Cond = p.expr()
	p.fn.loops--
	p.closeBlock()
	return s
}

// loopRegisters is the number of hidden variables of a for loop.
const loopRegisters = 3

func (p *parser) forStatement(line int) (s Stmt) {
	first := p.name()
	numeric := p.tok.kind == "="
	if !numeric && p.tok.kind != "," && p.tok.kind != "in" {
		p.fail("'=' or 'in' expected")
	}
	names := p.announce(make([]string, loopRegisters), first)
	p.openBlock()
	if numeric {
		s = p.numericFor(names)
	} else {
		s = p.genericFor(names)
	}
	p.closeBlock()
	p.expectClosing("end", "for", line)
	return s
}

func (p *parser) numericFor(names []string) Stmt {
	p.expect("=")
	s := &NumericFor{Start: p.expr(), Step: &Literal{1.0}}
	p.expect(",")
	s.Limit = p.expr()
	if p.accept(",") {
		s.Step = p.expr()
	}
	p.expect("do")
	s.Line = p.lastLine
	s.Body = p.forBody(names)
	return s
}

func (p *parser) genericFor(names []string) Stmt {
	for p.accept(",") {
		names = p.announce(names, p.name())
	}
	p.expect("in")
	s := &GenericFor{Count: len(names) - loopRegisters, Line: p.line}
	s.Values = p.exprList()
	p.expect("do")
	s.Body = p.forBody(names)
	return s
}

func (p *parser) forBody(names []string) *Block {
	p.declare(names[:loopRegisters])
	return p.loopBody(names[loopRegisters:]...)
}

func (p *parser) functionStatement(line int) Stmt {
	target, method := p.variable(), false
	for !method && (p.tok.kind == "." || p.tok.kind == ":") {
		method = p.tok.kind == ":"
		p.next()
		target = withSuffix(target, p.field())
	}
	return &Assign{Targets: []Expr{target}, Values: []Expr{p.functionBody(method, line)}, Line: line}
}

func (p *parser) localStatement() Stmt {
	if p.accept("function") {
		p.declare(p.announce(nil, p.name()))
		return &LocalFunction{p.functionBody(false, p.line)}
	}
	var names []string
	for more := true; more; more = p.accept(",") {
		names = p.announce(names, p.name())
	}
	s := &Declare{Count: len(names)}
	if p.accept("=") {
		s.Values = p.exprList()
	}
	p.declare(names)
	return s
}

func (p *parser) callOrAssignment() Stmt {
	target := p.suffixed()
	if call, ok := target.(*Suffixed); ok && call.IsCall() {
		return call
	}
	s := &Assign{}
	for {
		if !assignable(target) {
			p.fail("syntax error")
		}
		s.Targets = append(s.Targets, target)
		if !p.accept(",") {
			break
		}
		target = p.suffixed()
		p.checkLimit(p.fn, len(s.Targets), MaxDepth-p.depth, "variables in assignment")
	}
	p.expect("=")
	s.Values = p.exprList()
	s.Line = p.lastLine
	return s
}

func assignable(e Expr) bool {
	switch e := e.(type) {
	case *Local, *Upvalue, *Global:
		return true
	case *Suffixed:
		return !e.IsCall()
	}
	return false
}

// functionBody parses the parameters and the block of a function.
func (p *parser) functionBody(method bool, line int) *Function {
	f := &Function{Line: line}
	p.openFunction(f)
	p.expect("(")
	var names []string
	if method {
		names = append(names, "self")
	}
	for more := p.tok.kind != ")"; more; more = !f.Variadic && p.accept(",") {
		switch {
		case p.tok.kind == kindName:
			names = p.announce(names, p.name())
		case p.accept("..."):
			names = p.announce(names, "arg")
			f.Variadic, f.ArgLocal, f.ArgTable = true, true, true
		default:
			p.fail("<name> or '...' expected")
		}
	}
	if f.Params = len(names); f.ArgLocal {
		f.Params--
	}
	p.declare(names)
	p.expect(")")
	p.statements()
	p.expectClosing("end", "function", line)
	p.fn = p.fn.outer
	return f
}
