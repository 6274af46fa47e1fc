package luavm

import (
	"slices"

	"github.com/quorate/quorate/fsm/luavm/syntax"
)

// This file compiles Lua statements to instructions for the register machine (instruction.go).
// Registers are allocated like a stack, and g.free is the first unused one. Forward jumps are
// patched once their target is known. If a closure has captured a variable of a block, opClose
// moves it out of its register at the end of the block, or at a break.

// loop is the innermost loop around the statement being compiled.
type loop struct {
	blocks int // the number of open blocks outside its body
	breaks []int
}

// statements compiles the statements of a block, and leaves its variables allocated.
func (g *generator) statements(b *syntax.Block) {
	g.blocks = append(g.blocks, b)
	for _, s := range b.Stmts {
		g.statement(s)
	}
	g.blocks = g.blocks[:len(g.blocks)-1]
}

func (g *generator) block(b *syntax.Block) {
	g.statements(b)
	g.endScope(b)
}

func (g *generator) endScope(b *syntax.Block) {
	if b.Captured {
		g.emit(opClose, b.Base, 0, 0, 0)
	}
	g.free = b.Base
}

func (g *generator) statement(s syntax.Stmt) {
	switch s := s.(type) {
	case *syntax.Block:
		g.block(s)
	case *syntax.Declare:
		g.pushList(s.Values, s.Count)
	case *syntax.LocalFunction:
		g.push(s.Function)
	case *syntax.Assign:
		g.assign(s)
	case *syntax.Suffixed:
		g.spread(s, 0)
	case *syntax.If:
		g.branches(s)
	case *syntax.Return:
		g.returnValues(s.Values)
	case *syntax.Break:
		inner := g.blocks[g.loop.blocks:]
		if slices.ContainsFunc(inner, func(b *syntax.Block) bool { return b.Captured }) {
			g.emit(opClose, inner[0].Base, 0, 0, 0)
		}
		g.loop.breaks = append(g.loop.breaks, g.emit(opJump, 0, 0, 0, 0))
	default:
		g.loopStatement(s)
	}
}

func (g *generator) branches(s *syntax.If) {
	var done []int
	for i, b := range s.Blocks {
		var skip []int
		if i < len(s.Conds) {
			skip = g.jumpIf(s.Conds[i], false)
		}
		if g.block(b); i < len(s.Blocks)-1 {
			done = append(done, g.emit(opJump, 0, 0, 0, 0))
		}
		g.patch(g.here(), skip...)
	}
	g.patch(g.here(), done...)
}

func (g *generator) returnValues(values []syntax.Expr) {
	temp := g.free
	if len(values) == 1 && !isMultiple(values[0]) {
		g.emit(opReturn, g.operand(values[0]).register, 1, 0, 0)
	} else {
		n := g.pushAll(values)
		if len(values) == 1 && g.proto.code[g.here()-1].op == opCall {
			g.proto.code[g.here()-1].op = opTailCall
		}
		g.emit(opReturn, temp, n, 0, 0)
	}
	g.free = temp
}

func (g *generator) loopStatement(s syntax.Stmt) {
	outer, base := g.loop, g.free
	g.loop = &loop{blocks: len(g.blocks)}
	switch s := s.(type) {
	case *syntax.While:
		start := g.here()
		g.describe(s.Line)
		exits := g.jumpIf(s.Cond, false)
		g.block(s.Body)
		g.emit(opJump, 0, 0, 0, start)
		g.patch(g.here(), exits...)
	case *syntax.Repeat:
		g.repeat(s)
	case *syntax.NumericFor:
		g.push(s.Start)
		g.push(s.Limit)
		g.push(s.Step)
		g.describe(s.Line)
		start := g.forBody(opForPrepare, s.Body, 1)
		g.describe(s.Line)
		g.emit(opForStep, base, 0, 0, start)
	case *syntax.GenericFor:
		g.pushList(s.Values, 3)
		start := g.forBody(opJump, s.Body, s.Count)
		g.reserve(3) // for the call of the iterator
		g.describe(s.Line)
		g.emit(opForIn, base, s.Count, 0, start)
	}
	g.patch(g.here(), g.loop.breaks...)
	g.loop, g.free = outer, base
}

// forBody compiles the body of a for loop after an instruction that jumps over it. It returns the
// position of the body.
func (g *generator) forBody(entry opcode, body *syntax.Block, variables int) int {
	jump := g.emit(entry, g.free-3, 0, 0, 0)
	g.reserve(variables)
	g.block(body)
	g.patch(g.here(), jump)
	return jump + 1
}

func (g *generator) repeat(s *syntax.Repeat) {
	start := g.here()
	g.describe(s.Line)
	g.statements(s.Body)
	again := g.jumpIf(s.Cond, false)
	if !s.Body.Captured {
		g.patch(start, again...)
		return
	}
	g.endScope(s.Body)
	done := g.emit(opJump, 0, 0, 0, 0)
	g.patch(g.here(), again...)
	g.endScope(s.Body)
	g.emit(opJump, 0, 0, 0, start)
	g.patch(g.here(), done)
}

// target is the left side of an assignment. A table and its key have already been evaluated.
type target struct {
	expr  syntax.Expr
	table operand
	key   tableKey
}

// assign evaluates the targets and then the values from left to right, and stores from right to
// left.
func (g *generator) assign(s *syntax.Assign) {
	temp := g.free
	defer func() { g.free = temp }()
	targets := make([]target, len(s.Targets))
	for i, e := range s.Targets {
		targets[i].expr = e
		switch e := e.(type) {
		case *syntax.Suffixed:
			targets[i].table = g.prefix(e)
			targets[i].key = g.key(e.Suffixes[len(e.Suffixes)-1].Key)
		case *syntax.Local:
			g.preserve(e.Register, targets[:i])
		}
	}
	if len(targets) == 1 && len(s.Values) == 1 {
		if local, ok := s.Targets[0].(*syntax.Local); ok {
			g.store(s.Values[0], local.Register)
		} else {
			g.storeTarget(targets[0], g.operand(s.Values[0]).register, s.Line)
		}
		return
	}
	first := g.free
	g.pushList(s.Values, len(targets))
	for i, t := range slices.Backward(targets) {
		g.storeTarget(t, first+i, s.Line)
	}
}

// preserve copies a local variable that is about to be assigned, if earlier targets use it as their
// table or key.
func (g *generator) preserve(register int, earlier []target) {
	copied := false
	for i := range earlier {
		t := &earlier[i]
		if _, indexed := t.expr.(*syntax.Suffixed); !indexed {
			continue
		}
		if t.table.register == register {
			t.table.register, copied = g.free, true
		}
		if t.key == (tableKey{index: register}) {
			t.key.index, copied = g.free, true
		}
	}
	if copied {
		g.move(g.reserve(1), register)
	}
}

func (g *generator) storeTarget(t target, value, line int) {
	switch e := t.expr.(type) {
	case *syntax.Local:
		g.move(e.Register, value)
	case *syntax.Upvalue:
		g.emit(opSetUpvalue, value, e.Index, 0, 0)
	case *syntax.Global:
		g.describe(line)
		g.emit(opSetGlobal, value, 0, 0, g.constant(e.Name))
	default:
		g.access(opSetIndex, value, t.table, t.key, line)
	}
}
