package luavm

import "github.com/quorate/quorate/fsm/luavm/syntax"

// This file compiles Lua conditions to conditional jumps, so that "and", "or" and "not"
// short-circuit without computing a value. A jump is emitted before its target is known, and
// patched later. As in Redis, 0 and -0 share one constant in a function, and the first to be added
// stands for both, so the order in which constants are added matters.

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// jumpIf emits code that jumps if the truth of e equals when, and otherwise falls through. It
// returns the jumps, which the caller must patch.
func (g *generator) jumpIf(e syntax.Expr, when bool) []int {
	temp := g.free
	defer func() { g.free = temp }()
	switch e := syntax.Unwrap(e).(type) {
	case *syntax.Literal:
		if e.Truthy() != when {
			return nil
		}
		return []int{g.emit(opJump, 0, 0, 0, 0)}
	case *syntax.Unary:
		if e.Op == syntax.Not {
			return g.jumpIf(e.X, !when)
		}
	case *syntax.Comparison:
		return []int{g.comparison(e, when)}
	case *syntax.Logical:
		var decided []int // by an operand before the last
		last := len(e.Operands) - 1
		for _, x := range e.Operands[:last] {
			if f, ok := syntax.Numeral(x); ok && e.Or {
				g.constant(f) // Redis loads it, which decides between 0 and -0
			}
			decided = append(decided, g.jumpIf(x, e.Or)...)
		}
		jumps := g.jumpIf(e.Operands[last], when)
		if e.Or == when {
			return append(decided, jumps...)
		}
		g.patch(g.here(), decided...)
		return jumps
	}
	return []int{g.emit(opTest, bit(when), g.operand(e).register, 0, 0)}
}

// comparison emits code that ends with a jump, which is taken if the outcome of e equals when.
func (g *generator) comparison(e *syntax.Comparison, when bool) (jump int) {
	temp := g.free
	left := g.operand(e.First)
	last := len(e.Links) - 1
	for _, link := range e.Links[:last] {
		g.storeOutcome(g.compare(left.register, link, true), temp)
		left = g.keep(temp)
	}
	return g.compare(left.register, e.Links[last], when)
}

func (g *generator) compare(left int, link syntax.Link, when bool) (jump int) {
	op := link.Op
	if op == syntax.Ne {
		op, when = syntax.Eq, !when
	}
	if l, ok := syntax.Unwrap(link.Right).(*syntax.Literal); ok {
		_, numeral := l.Value.(float64)
		if k := g.constant(l.Value); k < maxRegisters && (numeral || op == syntax.Eq) {
			code := opEqConstant
			if op != syntax.Eq {
				code = opLtConstant + opcode(op-syntax.Lt)
			}
			g.describe(link.Line)
			return g.emit(code, bit(when), left, k, 0)
		}
	}
	right, code := g.operand(link.Right).register, opEq
	switch op {
	case syntax.Lt, syntax.Le:
		code = opLt + opcode(op-syntax.Lt)
	case syntax.Gt, syntax.Ge:
		code, left, right = opLt+opcode(op-syntax.Gt), right, left
	}
	g.describe(link.Line)
	return g.emit(code, bit(when), left, right, 0)
}

// storeOutcome stores true in dst if the jump just emitted is taken, and false otherwise.
func (g *generator) storeOutcome(jump, dst int) {
	g.emit(opConstant, dst, 0, 0, g.constant(false))
	done := g.emit(opJump, 0, 0, 0, 0)
	g.patch(g.here(), jump)
	g.emit(opConstant, dst, 0, 0, g.constant(true))
	g.patch(g.here(), done)
}
