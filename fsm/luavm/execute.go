package luavm

import (
	"math"

	"github.com/quorate/quorate/fsm/luavm/number"
	"github.com/quorate/quorate/fsm/luavm/syntax"
)

// This file has the interpreter loop for Lua scripts. instruction.go describes the opcodes; r holds
// the registers of the running function, and k its constants. Each instruction uses one step of
// fuel. When that runs out, refuel takes more from the script's budget or aborts the script.
// Counting steps instead of time makes every replica stop at the same instruction.

// execute runs the closure in the top frame until only the given number of frames is left, or until
// the coroutine yields. Calls between closures do not use the Go stack.
func (s *State) execute(depth int) {
	for len(s.frames) > depth && !s.yielding {
		f := &s.frames[len(s.frames)-1]
		in := s.executeSimple(f)
		if s.fuel < 0 {
			if s.refuel(); s.due {
				s.collect()
			}
		}
		if in != nil {
			s.executeGeneral(f, in)
		} else {
			f.pc = f.function.proto.code[f.pc-1].x
		}
	}
}

// executeSimple runs the common cases of instructions: those that cannot fail, call a function or
// move the stack. It returns the first instruction for which that is not enough, with f.pc after it.
// It returns nil at a jump that must be taken once the budget has been checked.
//
// The budget is checked only here at jumps and by the caller, which bounds the excess by the length
// of one function.
func (s *State) executeSimple(f *frame) *instruction {
	p := f.function.proto
	code, k, pc := p.code, p.constants, int(f.pc)
	r := (*[maxRegisters]Value)(s.stack[f.base:])
	for {
		in := &code[pc]
		pc++
		s.fuel--
		var result float64
		var holds bool
		switch in.op {
		case opMove:
			r[in.a] = r[in.b]
			continue
		case opConstant:
			r[in.a] = k[in.x]
			continue
		case opGetUpvalue:
			r[in.a] = *f.function.upvalues[in.b].value
			continue
		case opSetUpvalue:
			u := f.function.upvalues[in.b]
			s.Modify(u.id)
			*u.value = r[in.a]
			continue
		case opGetIndex:
			if t, key := r[in.b].Table(), r[in.c]; t != nil && key.IsNumber() {
				if i := arrayIndex(key) - 1; uint(i) < uint(len(t.array)) && (t.meta == nil || !t.array[i].IsNil()) {
					r[in.a] = t.array[i]
					continue
				}
			}
		case opSetIndex:
			if t, key := r[in.b].Table(), r[in.c]; t != nil && key.IsNumber() && t.meta == nil && t.id >= s.firstID {
				if i := arrayIndex(key) - 1; uint(i) < uint(len(t.array)) {
					t.array[i] = r[in.a]
					continue
				}
			}
		case opNot:
			r[in.a] = Bool(!r[in.b].Truthy())
			continue

		case opAdd:
			if a, b := r[in.b], r[in.c]; a.IsNumber() && b.IsNumber() {
				result = a.Float() + b.Float()
				goto computed
			}
		case opSub:
			if a, b := r[in.b], r[in.c]; a.IsNumber() && b.IsNumber() {
				result = a.Float() - b.Float()
				goto computed
			}
		case opMul:
			if a, b := r[in.b], r[in.c]; a.IsNumber() && b.IsNumber() {
				result = a.Float() * b.Float()
				goto computed
			}
		case opDiv:
			if a, b := r[in.b], r[in.c]; a.IsNumber() && b.IsNumber() {
				result = a.Float() / b.Float()
				goto computed
			}
		case opMod:
			if a, b := r[in.b], r[in.c]; a.IsNumber() && b.IsNumber() {
				result = number.Mod(a.Float(), b.Float())
				goto computed
			}
		case opAddConstant:
			if a := r[in.b]; a.IsNumber() {
				result = a.Float() + k[in.x].Float()
				goto computed
			}
		case opSubConstant:
			if a := r[in.b]; a.IsNumber() {
				result = a.Float() - k[in.x].Float()
				goto computed
			}
		case opMulConstant:
			if a := r[in.b]; a.IsNumber() {
				result = a.Float() * k[in.x].Float()
				goto computed
			}
		case opDivConstant:
			if a := r[in.b]; a.IsNumber() {
				result = a.Float() / k[in.x].Float()
				goto computed
			}
		case opModConstant:
			if a := r[in.b]; a.IsNumber() {
				result = number.Mod(a.Float(), k[in.x].Float())
				goto computed
			}

		case opJump:
			goto jump
		case opTest:
			holds = r[in.b].Truthy()
			goto tested
		case opEq:
			if a, b := r[in.b], r[in.c]; a.IsNumber() && b.IsNumber() {
				holds = a.Float() == b.Float()
				goto tested
			}
		case opLt:
			if a, b := r[in.b], r[in.c]; a.IsNumber() && b.IsNumber() {
				holds = a.Float() < b.Float()
				goto tested
			}
		case opLe:
			if a, b := r[in.b], r[in.c]; a.IsNumber() && b.IsNumber() {
				holds = a.Float() <= b.Float()
				goto tested
			}
		case opEqConstant:
			if a, b := r[in.b], k[in.c]; !b.IsString() {
				holds = a.ptr == b.ptr && (!a.IsNumber() || a.Float() == b.Float())
				goto tested
			}
		case opLtConstant:
			if a := r[in.b]; a.IsNumber() {
				holds = a.Float() < k[in.c].Float()
				goto tested
			}
		case opLeConstant:
			if a := r[in.b]; a.IsNumber() {
				holds = a.Float() <= k[in.c].Float()
				goto tested
			}
		case opGtConstant:
			if a := r[in.b]; a.IsNumber() {
				holds = a.Float() > k[in.c].Float()
				goto tested
			}
		case opGeConstant:
			if a := r[in.b]; a.IsNumber() {
				holds = a.Float() >= k[in.c].Float()
				goto tested
			}
		case opForStep:
			step, limit := r[in.a+2].Float(), r[in.a+1].Float()
			i := r[in.a].Float() + step
			if (step > 0 && i <= limit) || (!(step > 0) && i >= limit) {
				r[in.a].bits, r[in.a+3] = math.Float64bits(i), Number(i)
				goto jump
			}
			continue
		}
		f.pc = int32(pc)
		return in

	computed:
		if math.IsNaN(result) { // its bits depend on the processor
			f.pc = int32(pc)
			return in
		}
		r[in.a] = Number(result)
		continue

	tested:
		if holds != (in.a != 0) {
			continue
		}
	jump:
		if s.fuel < 0 {
			f.pc = int32(pc)
			return nil
		}
		pc = int(in.x)
	}
}

// executeGeneral runs one instruction of the top frame. Any call may move the stack and the frames,
// so neither r nor f is used after one.
func (s *State) executeGeneral(f *frame, in *instruction) {
	p, base := f.function.proto, int(f.base)
	r := (*[maxRegisters]Value)(s.stack[base:])
	a := base + int(in.a)
	top := s.top // matters only after an instruction that has produced all its values
	s.top = base + p.registers
	var v Value
	switch in.op {
	case opGetGlobal:
		v = s.indexField(s.Globals.Value(), p.constants[in.x], noRegister)
	case opGetField:
		v = s.indexField(r[in.b], p.constants[in.x], int(in.b))
	case opGetIndex:
		v = s.index(r[in.b], r[in.c], int(in.b))
	case opMethod:
		r[in.a+1] = r[in.b]
		v = s.indexField(r[in.b], p.constants[in.x], int(in.b))
	case opNewTable:
		v = s.NewTable(int(in.x), 1<<in.b/2).Value()
	case opAdd, opSub, opMul, opDiv, opMod, opPow:
		v = s.arithmetic(syntax.Op(in.op-opAdd), r[in.b], r[in.c], int(in.b), int(in.c))
	case opAddConstant, opSubConstant, opMulConstant, opDivConstant, opModConstant, opPowConstant:
		v = s.arithmetic(syntax.Op(in.op-opAddConstant), r[in.b], p.constants[in.x], int(in.b), noRegister)
	case opNeg:
		v = s.negate(r[in.b], int(in.b))
	case opLen:
		v = s.length(r[in.b], int(in.b))
	case opConcat:
		v = s.concat(base, int(in.b), int(in.c))
	case opClosure:
		v = s.newClosure(p.children[in.x], f).Value()

	case opNil:
		clear(s.stack[a : a+int(in.b)])
		return
	case opSetGlobal:
		s.assign(s.Globals.Value(), p.constants[in.x], r[in.a], noRegister)
		return
	case opSetField:
		s.assign(r[in.b], p.constants[in.x], r[in.a], int(in.b))
		return
	case opSetIndex:
		s.assign(r[in.b], r[in.c], r[in.a], int(in.b))
		return
	case opSetList:
		r[in.a].Table().setList(int(in.x), s.stack[a+1:end(a+1, in.b, top)])
		return
	case opCall, opTailCall:
		s.top = end(a+1, in.b, top)
		if s.enter(a, count(in.c)) && in.op == opTailCall {
			s.replaceCaller()
		}
		return
	case opReturn:
		s.closeUpvalues(f.base)
		s.leave(a, end(a, in.b, top)-a)
		return
	case opVararg:
		s.copyVarargs(f, a, count(in.b))
		return
	case opClose:
		s.closeUpvalues(int32(a))
		return
	default:
		if s.jumps(in, base, p.constants) {
			s.frames[len(s.frames)-1].pc = in.x
		}
		return
	}
	s.stack[a] = v
}

// end returns the position after n values that start at the given position.
func end(start int, n uint8, top int) int {
	if n == all {
		return top
	}
	return start + int(n)
}

// count converts the number of results in an instruction.
func count(n uint8) int {
	if n == all {
		return AllResults
	}
	return int(n)
}

// indexField is index for a constant string.
func (s *State) indexField(v, key Value, register int) Value {
	if t := v.Table(); t != nil && len(key.str()) < hashBytesPerStep {
		if at := t.findString(key); at != 0 && !t.nodes[at-1].value.IsNil() {
			return t.nodes[at-1].value
		}
		if t.meta == nil {
			return Value{}
		}
	}
	return s.index(v, key, register)
}

// jumps runs an instruction that may jump, and reports whether it does.
func (s *State) jumps(in *instruction, base int, k []Value) bool {
	r := (*[maxRegisters]Value)(s.stack[base:])
	var holds bool
	switch in.op {
	case opJump:
		return true
	case opForPrepare:
		s.prepareLoop(s.stack[base+int(in.a):])
		return true
	case opForIn:
		return s.iterate(base+int(in.a), int(in.b))
	case opEq:
		holds = s.equal(r[in.b], r[in.c])
	case opLt:
		holds = s.Less(r[in.b], r[in.c])
	case opLe:
		holds = s.lessOrEqual(r[in.b], r[in.c])
	case opEqConstant:
		holds = s.RawEqual(r[in.b], k[in.c])
	case opLtConstant, opLeConstant:
		s.orderError(r[in.b], k[in.c])
	case opGtConstant, opGeConstant:
		s.orderError(k[in.c], r[in.b])
	}
	return holds == (in.a != 0)
}

func (s *State) prepareLoop(r []Value) {
	for i, what := range [...]string{"initial value", "limit", "step"} {
		f, ok := s.ToNumber(r[i])
		if !ok {
			s.fail("'for' " + what + " must be a number")
		}
		r[i] = Number(f)
	}
	r[0] = Number(r[0].Float() - r[2].Float())
}

// iterate takes one step of the generic for loop at the given position, which has n variables, and
// reports whether the loop continues.
func (s *State) iterate(at, n int) bool {
	r := (*[6]Value)(s.stack[at:])
	f, t := r[0].Function(), r[1].Table()
	inline := f != nil && t != nil && n <= 2
	if inline && f.iterator == ipairsIterator && r[2].IsNumber() && r[2].Float() >= 0 && r[2].Float() < maxArray {
		i := int(r[2].Float()) + 1
		r[2], r[3], r[4] = Int(i), Int(i), t.GetInt(i)
		return !r[4].IsNil()
	}
	if inline && f.iterator == pairsIterator {
		if c, ok := t.cursorAt(r[2]); ok {
			r[3], r[4] = t.Next(&c)
			r[2] = r[3]
			return !r[2].IsNil()
		}
	}
	r[3], r[4], r[5] = r[0], r[1], r[2]
	s.top = at + 6
	s.Call(2, n)
	s.stack[at+2] = s.stack[at+3]
	return !s.stack[at+2].IsNil()
}

func (s *State) copyVarargs(f *frame, to, want int) {
	n := int(f.varargs)
	if want == AllResults {
		want = n
		s.Spend(int64(n) / valuesPerStep)
		s.need(to + n)
		s.top = to + n
	}
	copied := copy(s.stack[to:to+want], s.stack[int(f.base)-n:f.base])
	clear(s.stack[to+copied : to+want])
}
