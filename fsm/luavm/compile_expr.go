package luavm

import (
	"math/bits"

	"github.com/quorate/quorate/fsm/luavm/syntax"
)

// This file compiles Lua expressions to instructions for the register machine (instruction.go).
// Registers are allocated like a stack, and g.free is the first unused one. Scripts can observe the
// order of evaluation, the sizes of new tables and the variable names in error messages, so all of
// these follow the Lua compiler in Redis.

// push evaluates e into a new register.
func (g *generator) push(e syntax.Expr) operand {
	g.store(e, g.free)
	return operand{g.reserve(1), g.variableOf(e)}
}

// operand evaluates e into a new register, unless it is a local variable. As in Redis, the
// instruction that uses a local variable therefore sees changes that a later operand makes to it.
func (g *generator) operand(e syntax.Expr) operand {
	if local, ok := syntax.Unwrap(e).(*syntax.Local); ok {
		return operand{local.Register, g.variableOf(local)}
	}
	return g.push(e)
}

// variableOf returns the name that error messages give to the value of e.
func (g *generator) variableOf(e syntax.Expr) variable {
	switch e := syntax.Unwrap(e).(type) {
	case *syntax.Local:
		return variable{"local", e.Name}
	case *syntax.Upvalue:
		return variable{"upvalue", e.Name}
	case *syntax.Global:
		return variable{"global", e.Name}
	case *syntax.Suffixed:
		return g.resultOf(e.Suffixes[len(e.Suffixes)-1])
	case *syntax.Logical:
		last, _ := followJumps(e)
		return g.variableOf(last)
	}
	return variable{}
}

// followJumps finds the operand after which Redis names a logical expression: the last one, if it
// is reached when every short circuit is taken. So "a and b or c" is named c. If a short circuit
// leaves the expression, last is nil and truth is the value with which it does.
func followJumps(e syntax.Expr) (last syntax.Expr, truth bool) {
	switch e := syntax.Unwrap(e).(type) {
	case *syntax.Unary:
		if last, truth = followJumps(e.X); last == nil && e.Op == syntax.Not {
			return nil, !truth
		}
	case *syntax.Logical:
		for _, x := range e.Operands[:len(e.Operands)-1] {
			last, truth = followJumps(x)
			if l, ok := syntax.Unwrap(last).(*syntax.Literal); ok {
				truth = l.Truthy()
			} else if last != nil {
				truth = e.Or
			}
			if truth == e.Or {
				return nil, truth
			}
		}
		return followJumps(e.Operands[len(e.Operands)-1])
	}
	return e, false
}

func (g *generator) resultOf(s syntax.Suffix) variable {
	if s.Call {
		return variable{}
	}
	if name, ok := stringLiteral(s.Key); ok {
		return variable{"field", g.shown(name)}
	}
	return variable{"field", "?"}
}

// shown returns the name of a field as error messages show it.
func (g *generator) shown(name string) string {
	if g.lastNamed > 0 && g.constants[name] > g.lastNamed {
		return "?"
	}
	return name
}

func stringLiteral(e syntax.Expr) (string, bool) {
	if l, ok := syntax.Unwrap(e).(*syntax.Literal); ok {
		text, ok := l.Value.(string)
		return text, ok
	}
	return "", false
}

// store evaluates e into dst, which is a local variable or the first unused register. A variable is
// written only by the last instruction, because e may read it.
func (g *generator) store(e syntax.Expr, dst int) {
	temp := g.free
	switch e := syntax.Unwrap(e).(type) {
	case *syntax.Literal:
		g.emit(opConstant, dst, 0, 0, g.constant(e.Value))
	case *syntax.Local:
		g.move(dst, e.Register)
	case *syntax.Upvalue:
		g.emit(opGetUpvalue, dst, e.Index, 0, 0)
	case *syntax.Global:
		g.describe(e.Line)
		g.emit(opGetGlobal, dst, 0, 0, g.constant(e.Name))
	case *syntax.Vararg:
		g.emit(opVararg, dst, 1, 0, 0)
	case *syntax.Function:
		g.proto.children = append(g.proto.children, g.function(e))
		g.emit(opClosure, dst, 0, 0, len(g.proto.children)-1)
	case *syntax.Suffixed:
		g.suffix(g.prefix(e), e.Suffixes[len(e.Suffixes)-1], temp, dst, 1)
	case *syntax.Unary:
		x := g.operand(e.X)
		g.describe(e.Line, x)
		g.emit(opNeg+opcode(e.Op-syntax.Neg), dst, x.register, 0, 0)
	case *syntax.Arithmetic:
		g.arithmetic(e, dst)
	case *syntax.Concat:
		parts := make([]operand, len(e.Parts))
		for i, part := range e.Parts {
			parts[i] = g.push(part)
		}
		g.describe(e.Line, parts...)
		g.emit(opConcat, dst, temp, g.free-1, 0)
	case *syntax.Comparison:
		g.storeOutcome(g.comparison(e, true), dst)
	case *syntax.Logical:
		g.logical(e)
		g.move(dst, temp)
	case *syntax.Table:
		g.table(e)
		g.move(dst, temp)
	}
	g.free = temp
}

func (g *generator) move(dst, src int) {
	if dst != src {
		g.emit(opMove, dst, src, 0, 0)
	}
}

// keep releases the registers after the given one, which holds an intermediate result.
func (g *generator) keep(register int) operand {
	g.free = register
	return operand{register: g.reserve(1)}
}

func (g *generator) arithmetic(e *syntax.Arithmetic, dst int) {
	temp := g.free
	_, numeral := syntax.Numeral(e.First) // loaded last, which decides between 0 and -0 as in Redis
	var left operand
	if !numeral {
		left = g.operand(e.First)
	}
	for i, link := range e.Links {
		op, right, constant := opAdd+opcode(link.Op), operand{}, 0
		if f, ok := syntax.Numeral(link.Right); ok {
			op, constant = opAddConstant+opcode(link.Op), g.constant(f)
		} else {
			right = g.operand(link.Right)
		}
		if i == 0 && numeral {
			left = g.push(e.First)
		}
		target := temp
		if i == len(e.Links)-1 {
			target = dst
		}
		g.describe(link.Line, left, right)
		g.emit(op, target, left.register, right.register, constant)
		left = g.keep(temp)
	}
}

// logical evaluates e into a new register.
func (g *generator) logical(e *syntax.Logical) {
	temp := g.free
	var done []int
	for i, x := range e.Operands {
		g.free = temp
		if g.push(x); i < len(e.Operands)-1 {
			done = append(done, g.emit(opTest, bit(e.Or), temp, 0, 0))
		}
	}
	g.patch(g.here(), done...)
}

// prefix evaluates e without its last suffix.
func (g *generator) prefix(e *syntax.Suffixed) operand {
	temp := g.free
	x := g.operand(e.Base)
	for _, s := range e.Suffixes[:len(e.Suffixes)-1] {
		g.suffix(x, s, temp, temp, 1)
		x = operand{g.keep(temp).register, g.resultOf(s)}
	}
	return x
}

// suffix applies an index or a call to x, and puts the result into dst. It may use the registers
// from temp on. A call with another number of results than one must have temp as dst.
func (g *generator) suffix(x operand, s syntax.Suffix, temp, dst, results int) {
	name, named := stringLiteral(s.Key)
	if !s.Call {
		g.access(opGetIndex, dst, x, g.key(s.Key), s.KeyLine)
		return
	}
	callee := operand{g.keep(temp).register, x.variable}
	if named {
		g.reserve(1)
		g.describe(s.KeyLine, x)
		g.emit(opMethod, temp, x.register, 0, g.constant(name))
		callee.variable = variable{"method", g.shown(name)}
	} else {
		g.move(temp, x.register)
	}
	nargs := g.pushAll(s.Args)
	if nargs != all {
		nargs = g.free - temp - 1
	}
	g.describe(s.CallLine, callee)
	g.emit(opCall, temp, nargs, results, 0)
	g.move(dst, temp)
}

// tableKey is a register, or a string constant.
type tableKey struct {
	index    int
	constant bool
}

func (g *generator) key(e syntax.Expr) tableKey {
	if name, ok := stringLiteral(e); ok {
		return tableKey{g.constant(name), true}
	}
	return tableKey{index: g.operand(e).register}
}

// access emits opGetIndex or opSetIndex, or the variant that follows it if the key is a constant.
func (g *generator) access(op opcode, register int, table operand, key tableKey, line int) {
	g.describe(line, table)
	if key.constant {
		g.emit(op+1, register, table.register, 0, key.index)
	} else {
		g.emit(op, register, table.register, key.index, 0)
	}
}

// isMultiple reports whether e can have any number of values.
func isMultiple(e syntax.Expr) bool {
	if s, ok := e.(*syntax.Suffixed); ok {
		return s.IsCall()
	}
	_, ok := e.(*syntax.Vararg)
	return ok
}

// spread evaluates a call or "..." into n registers from the first unused one, without allocating
// them.
func (g *generator) spread(e syntax.Expr, n int) {
	temp := g.free
	if call, ok := e.(*syntax.Suffixed); ok {
		g.suffix(g.prefix(call), call.Suffixes[len(call.Suffixes)-1], temp, temp, n)
	} else {
		g.emit(opVararg, temp, n, 0, 0)
	}
	g.free = temp
}

// pushAll evaluates all values of a list into new registers, and returns their number or all.
func (g *generator) pushAll(list []syntax.Expr) int {
	for i, e := range list {
		if i == len(list)-1 && isMultiple(e) {
			g.spread(e, all)
			return all
		}
		g.push(e)
	}
	return len(list)
}

// pushList evaluates a list into exactly n new registers, dropping values or adding nils.
func (g *generator) pushList(list []syntax.Expr, n int) {
	first, missing := g.free, n-len(list)
	for i, e := range list {
		if i == len(list)-1 && isMultiple(e) {
			g.spread(e, max(missing+1, 0))
			missing = 0
		} else {
			g.push(e)
		}
	}
	if missing > 0 {
		g.emit(opNil, g.free, missing, 0, 0)
	}
	g.free = first
	g.reserve(n)
}

// listBatch is the number of positional elements that a constructor stores at once. Scripts can
// observe it in constructors that also name the same positions as keys.
const listBatch = 50

// table evaluates a constructor into a new register.
func (g *generator) table(e *syntax.Table) {
	t := operand{register: g.reserve(1)}
	create := g.emit(opNewTable, t.register, 0, 0, 0)
	stored, pending, keys := 0, 0, 0
	flush := func(n int) {
		g.emit(opSetList, t.register, n, 0, stored)
		stored, pending = stored+pending, 0
		g.keep(t.register)
	}
	for i, f := range e.Fields {
		switch {
		case f.Key != nil:
			temp := g.free
			key := g.key(f.Key)
			g.access(opSetIndex, g.operand(f.Value).register, t, key, f.Line)
			g.free = temp
			keys++
		case i == len(e.Fields)-1 && isMultiple(f.Value):
			g.spread(f.Value, all)
			flush(all)
		default:
			g.push(f.Value)
			if pending++; pending == listBatch {
				flush(pending)
			}
		}
	}
	if pending > 0 {
		flush(pending)
	}
	g.proto.code[create].x = int32(roundSize(stored))
	g.proto.code[create].b = uint8(bits.Len(uint(ceilPow2(keys))))
}

// roundSize rounds the size of a constructor's array part up to four significant bits, as Redis
// does. The size affects the length of a table with holes.
func roundSize(n int) int {
	shift := max(bits.Len(uint(n))-4, 0)
	return (n + 1<<shift - 1) >> shift << shift
}
