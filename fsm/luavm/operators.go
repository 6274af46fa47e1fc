package luavm

import (
	"strings"

	"github.com/quorate/quorate/fsm/luavm/syntax"
)

// This file implements Lua 5.1's indexing, arithmetic, concatenation and comparisons for operands
// of any type, including metamethods. The interpreter loop calls it when its fast paths do not
// apply. The register of an operand lets an error message name the variable. Subtracting from fuel
// charges extra work to the script's budget of steps.

// The names of metamethods.
var (
	eventIndex    = Key("__index")
	eventNewIndex = Key("__newindex")
	eventCall     = Key("__call")
	eventConcat   = Key("__concat")
	eventNeg      = Key("__unm")
	eventEq       = Key("__eq")
	eventLt       = Key("__lt")
	eventLe       = Key("__le")

	arithmeticEvents = [...]Value{
		syntax.Add: Key("__add"), syntax.Sub: Key("__sub"), syntax.Mul: Key("__mul"),
		syntax.Div: Key("__div"), syntax.Mod: Key("__mod"), syntax.Pow: Key("__pow"),
	}
)

// maxChain bounds a chain of __index or __newindex tables.
const maxChain = 100

// powSteps is the extra cost of the ^ operator.
const powSteps = 2

// Metatable returns the metatable of any value, or nil.
func (s *State) Metatable(v Value) *Table {
	if t := v.Table(); t != nil {
		return t.meta
	}
	if v.IsString() {
		return s.StringMetatable
	}
	return nil
}

// Metafield returns a field of the metatable of v, or nil.
func (s *State) Metafield(v, name Value) Value {
	if meta := s.Metatable(v); meta != nil {
		return meta.Get(name)
	}
	return Value{}
}

// Index returns v[key], using metamethods.
func (s *State) Index(v, key Value) Value { return s.index(v, key, noRegister) }

// index is Index for a value that an instruction has found in a register.
func (s *State) index(v, key Value, register int) Value {
	for range maxChain {
		t := v.Table()
		if t != nil {
			if found := t.Get(key); !found.IsNil() || t.meta == nil {
				return found
			}
		}
		handler := s.Metafield(v, eventIndex)
		switch {
		case handler.IsNil() && t != nil:
			return Value{}
		case handler.IsNil():
			s.typeError("index", v, register)
		case handler.is(KindFunction):
			return s.Call1(handler, v, key)
		}
		v, register = handler, noRegister
		s.fuel--
	}
	s.fail("loop in gettable")
	return Value{}
}

// assign sets v[key], using metamethods. As in Redis, the key takes up space in a table even if a
// metamethod handles the assignment.
func (s *State) assign(v, key, value Value, register int) {
	for range maxChain {
		var slot *Value
		if t := v.Table(); t != nil {
			t.checkWritable()
			if slot = t.slot(t.prepare(key), value); !slot.IsNil() || t.meta == nil {
				*slot = value
				return
			}
		}
		handler := s.Metafield(v, eventNewIndex)
		switch {
		case handler.IsNil() && slot != nil:
			*slot = value
			return
		case handler.IsNil():
			s.typeError("index", v, register)
		case handler.is(KindFunction):
			s.Call1(handler, v, key, value)
			return
		}
		v, register = handler, noRegister
		s.fuel--
	}
	s.fail("loop in settable")
}

// binaryHandler returns the metamethod of a, or else that of b.
func (s *State) binaryHandler(a, b, event Value) Value {
	if handler := s.Metafield(a, event); !handler.IsNil() {
		return handler
	}
	return s.Metafield(b, event)
}

// arithmetic applies an operator to any two values, which come from the given registers.
func (s *State) arithmetic(op syntax.Op, a, b Value, registerA, registerB int) Value {
	x, numericA := s.ToNumber(a)
	y, numericB := s.ToNumber(b)
	if numericA && numericB {
		if op == syntax.Pow {
			s.fuel -= powSteps
		}
		return Number(op.Apply(x, y))
	}
	if handler := s.binaryHandler(a, b, arithmeticEvents[op]); !handler.IsNil() {
		return s.Call1(handler, a, b)
	}
	if numericA {
		a, registerA = b, registerB
	}
	s.typeError("perform arithmetic on", a, registerA)
	return Value{}
}

func (s *State) negate(v Value, register int) Value {
	if f, ok := s.ToNumber(v); ok {
		return Number(-f)
	}
	handler := s.Metafield(v, eventNeg)
	if handler.IsNil() {
		s.typeError("perform arithmetic on", v, register)
	}
	return s.Call1(handler, v, v)
}

// length is the # operator. In Lua 5.1 it has no metamethod for tables and strings, and no other
// value can have a metatable here.
func (s *State) length(v Value, register int) Value {
	if t := v.Table(); t != nil {
		return Int(t.Len())
	}
	if !v.IsString() {
		s.typeError("get length of", v, register)
	}
	return Int(len(v.str()))
}

// concat joins the registers from first to last, starting at the right, and overwrites them.
func (s *State) concat(base, first, last int) Value {
	isText := func(register int) bool {
		v := s.stack[base+register]
		return v.IsString() || v.IsNumber()
	}
	for last > first {
		from := last - 1
		var result Value
		if isText(from) && isText(last) {
			for from > first && isText(from-1) {
				from--
			}
			b := s.NewBuffer()
			for _, v := range s.stack[base+from : base+last+1] {
				b.AddValue(v)
			}
			result = b.Finish()
		} else {
			a, b := s.stack[base+from], s.stack[base+last]
			handler := s.binaryHandler(a, b, eventConcat)
			if handler.IsNil() && isText(from) {
				s.typeError("concatenate", b, last)
			} else if handler.IsNil() {
				s.typeError("concatenate", a, from)
			}
			result = s.Call1(handler, a, b)
		}
		s.stack[base+from], last = result, from
	}
	return s.stack[base+first]
}

// RawEqual reports whether two values are equal without using metamethods.
func (s *State) RawEqual(a, b Value) bool {
	switch {
	case a.IsNumber():
		return b.IsNumber() && a.Float() == b.Float()
	case a.IsString():
		if !b.IsString() || len(a.str()) != len(b.str()) {
			return false
		}
		s.fuel -= int64(len(a.str()) / bytesPerStep)
		return a.str() == b.str()
	}
	return a == b
}

// sharedHandler returns the metamethod for a comparison, which both operands must have in common.
func (s *State) sharedHandler(a, b, event Value) Value {
	if handler := s.Metafield(a, event); !handler.IsNil() && s.RawEqual(handler, s.Metafield(b, event)) {
		return handler
	}
	return Value{}
}

func (s *State) equal(a, b Value) bool {
	if s.RawEqual(a, b) {
		return true
	}
	if !a.is(KindTable) || !b.is(KindTable) {
		return false
	}
	handler := s.sharedHandler(a, b, eventEq)
	return !handler.IsNil() && s.Call1(handler, a, b).Truthy()
}

// Less is the < operator.
func (s *State) Less(a, b Value) bool {
	switch {
	case a.IsNumber() && b.IsNumber():
		return a.Float() < b.Float()
	case a.IsString() && b.IsString():
		return s.compareStrings(a, b) < 0
	case a.Kind() == b.Kind():
		if handler := s.sharedHandler(a, b, eventLt); !handler.IsNil() {
			return s.Call1(handler, a, b).Truthy()
		}
	}
	s.orderError(a, b)
	return false
}

func (s *State) lessOrEqual(a, b Value) bool {
	switch {
	case a.IsNumber() && b.IsNumber():
		return a.Float() <= b.Float()
	case a.IsString() && b.IsString():
		return s.compareStrings(a, b) <= 0
	case a.Kind() == b.Kind():
		if handler := s.sharedHandler(a, b, eventLe); !handler.IsNil() {
			return s.Call1(handler, a, b).Truthy()
		}
		if handler := s.sharedHandler(b, a, eventLt); !handler.IsNil() {
			return !s.Call1(handler, b, a).Truthy()
		}
	}
	s.orderError(a, b)
	return false
}

func (s *State) compareStrings(a, b Value) int {
	s.fuel -= int64(min(len(a.str()), len(b.str())) / bytesPerStep)
	return strings.Compare(a.str(), b.str())
}

// orderError raises the error for values that cannot be ordered. Redis tells two types apart by
// the third letter of their names, and so takes a string and a thread for the same type.
func (s *State) orderError(a, b Value) {
	x, y := a.Kind().String(), b.Kind().String()
	if x[2] == y[2] {
		s.fail("attempt to compare two " + x + " values")
	}
	s.fail("attempt to compare " + x + " with " + y)
}
