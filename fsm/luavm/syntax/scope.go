package syntax

import (
	"fmt"
	"slices"
)

// This file resolves names while a Lua script is parsed. A name is a local variable, which has a
// register; an upvalue, which is a local variable captured from an enclosing function; or else a
// global. It also enforces Lua 5.1's limits for one function, with Redis's error messages.

// Limits of one function.
const (
	maxLocals    = 200
	maxUpvalues  = 60
	maxRegisters = 249
)

// scope holds the variables that are visible in the function being parsed.
type scope struct {
	function *Function
	outer    *scope
	locals   []*Local
	blocks   []*Block // those that are open, innermost last
	loops    int
	pending  int // registers that hold the functions and values of unfinished lists
}

func (p *parser) openFunction(f *Function) {
	p.fn = &scope{function: f, outer: p.fn}
	f.Body = p.openBlock()
}

func (p *parser) openBlock() *Block {
	b := &Block{Base: len(p.fn.locals)}
	p.fn.blocks = append(p.fn.blocks, b)
	return b
}

func (p *parser) closeBlock() {
	p.fn.locals = p.fn.locals[:p.fn.block().Base]
	p.fn.blocks = p.fn.blocks[:len(p.fn.blocks)-1]
}

func (s *scope) block() *Block { return s.blocks[len(s.blocks)-1] }

func (p *parser) checkLimit(s *scope, n, limit int, what string) {
	if n <= limit {
		return
	}
	where := "main function"
	if s.outer != nil {
		where = fmt.Sprintf("function at line %d", s.function.Line)
	}
	panic(&Error{p.line, fmt.Sprintf("%s has more than %d %s", where, limit, what)})
}

// checkRegisters fails where Redis does if a list needs n more registers than there are. It does
// not count the operands of operators, so the code generator has a limit of its own.
func (p *parser) checkRegisters(n int) {
	if len(p.fn.locals)+p.fn.pending+n > maxRegisters {
		p.fail("function or expression too complex")
	}
}

// announce adds a name to those that are about to be declared.
func (p *parser) announce(names []string, name string) []string {
	p.checkLimit(p.fn, len(p.fn.locals)+len(names)+1, maxLocals, "local variables")
	return append(names, name)
}

// declare brings variables into scope.
func (p *parser) declare(names []string) {
	for _, name := range names {
		p.fn.locals = append(p.fn.locals, &Local{Name: name, Register: len(p.fn.locals), block: p.fn.block()})
	}
}

// variable parses a name and returns the variable that it refers to.
func (p *parser) variable() Expr {
	name := p.name()
	if v := p.resolve(p.fn, name); v != nil {
		return v
	}
	return &Global{Name: name, Line: p.lastLine}
}

// resolve returns a *Local or an *Upvalue of s, or nil if the name is global.
func (p *parser) resolve(s *scope, name string) Expr {
	if s == nil {
		return nil
	}
	for _, local := range slices.Backward(s.locals) {
		if local.Name == name {
			return local
		}
	}
	var c Capture
	switch outer := p.resolve(s.outer, name).(type) {
	case *Local:
		outer.block.Captured = true
		c = Capture{Local: true, Index: outer.Register}
	case *Upvalue:
		c = Capture{Index: outer.Index}
	default:
		return nil
	}
	f := s.function
	index := slices.Index(f.Upvalues, c)
	if index < 0 {
		index = len(f.Upvalues)
		p.checkLimit(s, index+1, maxUpvalues, "upvalues")
		f.Upvalues = append(f.Upvalues, c)
	}
	return &Upvalue{Name: name, Index: index}
}
