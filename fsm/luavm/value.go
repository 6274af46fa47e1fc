package luavm

import (
	"math"
	"unsafe"

	"github.com/quorate/quorate/fsm/luavm/number"
)

// Kind is the type of a Lua value.
type Kind uint8

// The types of Lua values. The only userdata is Null.
const (
	KindNil Kind = iota
	KindBool
	KindNumber
	KindString
	KindTable
	KindFunction
	KindThread
	KindUserdata
)

// String returns the name that Lua's type function gives to k.
func (k Kind) String() string {
	return [...]string{"nil", "boolean", "number", "string", "table", "function", "thread", "userdata"}[k]
}

// Value is a Lua value. The zero Value is nil. Compare values with RawEqual, not with ==.
//
// A Value is two words, so that neither numbers nor strings allocate when they are stored. For a
// number, ptr is the address of numberMark and bits is the float64. Otherwise the top four bits
// hold the Kind, and ptr points to the object or to the bytes of the string. A string has its length
// in the low 32 bits, and may cache its hash above them.
type Value struct {
	ptr  unsafe.Pointer
	bits uint64
}

const (
	kindShift  = 60
	hashShift  = 32
	hashedBit  = 1 << 59
	hashMask   = 1<<27 - 1
	lengthMask = 1<<32 - 1
)

// MaxString is the length of the longest string.
const MaxString = math.MaxInt32

// numberMark and the other marks identify values by their address.
var numberMark, falseMark, trueMark, nullMark, emptyMark byte

// Number returns a Lua number.
func Number(f float64) Value { return Value{unsafe.Pointer(&numberMark), math.Float64bits(f)} }

// Int returns a Lua number.
func Int(i int) Value { return Number(float64(i)) }

// Bool returns a Lua boolean.
func Bool(b bool) Value {
	if b {
		return object(KindBool, unsafe.Pointer(&trueMark))
	}
	return object(KindBool, unsafe.Pointer(&falseMark))
}

// Null returns the userdata that stands for JSON's null.
func Null() Value { return object(KindUserdata, unsafe.Pointer(&nullMark)) }

// String returns a Lua string that shares the memory of s. It charges nothing.
func String(s string) Value {
	if uint(len(s)-1) >= MaxString {
		if len(s) > 0 {
			panic(errLongString)
		}
		return object(KindString, unsafe.Pointer(&emptyMark))
	}
	return Value{unsafe.Pointer(unsafe.StringData(s)), uint64(KindString)<<kindShift | uint64(len(s))}
}

// Key returns a Lua string with its hash already computed, for use as a table key.
func Key(s string) Value { return String(s).hashed() }

func object(k Kind, p unsafe.Pointer) Value { return Value{p, uint64(k) << kindShift} }

// Value returns t as a Lua value.
func (t *Table) Value() Value { return object(KindTable, unsafe.Pointer(t)) }

// Value returns f as a Lua value.
func (f *Function) Value() Value { return object(KindFunction, unsafe.Pointer(f)) }

// Value returns c as a Lua value.
func (c *Coroutine) Value() Value { return object(KindThread, unsafe.Pointer(c)) }

// Kind returns the type of v.
func (v Value) Kind() Kind {
	if v.IsNumber() {
		return KindNumber
	}
	return Kind(v.bits >> kindShift)
}

func (v Value) is(k Kind) bool { return v.bits>>kindShift == uint64(k) && !v.IsNumber() }

// IsNil reports whether v is nil.
func (v Value) IsNil() bool { return v.ptr == nil }

// IsNumber reports whether v is a number.
func (v Value) IsNumber() bool { return v.ptr == unsafe.Pointer(&numberMark) }

// IsString reports whether v is a string.
func (v Value) IsString() bool { return v.is(KindString) }

// Truthy reports whether v is neither nil nor false.
func (v Value) Truthy() bool { return v.ptr != nil && v.ptr != unsafe.Pointer(&falseMark) }

// Float returns the value of a number. The result is meaningless for other kinds.
func (v Value) Float() float64 { return math.Float64frombits(v.bits) }

// Str returns the contents of a string, or "" for other kinds.
func (v Value) Str() string {
	if !v.IsString() {
		return ""
	}
	return v.str()
}

// str returns the contents of a value that is known to be a string.
func (v Value) str() string { return unsafe.String((*byte)(v.ptr), v.bits&lengthMask) }

// Table returns the table that v is, or nil.
func (v Value) Table() *Table {
	if !v.is(KindTable) {
		return nil
	}
	return (*Table)(v.ptr)
}

// Function returns the function that v is, or nil.
func (v Value) Function() *Function {
	if !v.is(KindFunction) {
		return nil
	}
	return (*Function)(v.ptr)
}

// Coroutine returns the coroutine that v is, or nil.
func (v Value) Coroutine() *Coroutine {
	if !v.is(KindThread) {
		return nil
	}
	return (*Coroutine)(v.ptr)
}

// Text returns a string, or a number converted to a string. It reports false for other kinds.
func (v Value) Text() (string, bool) {
	if v.IsNumber() {
		return number.Format(v.Float()), true
	}
	return v.Str(), v.IsString()
}

// hashed returns a string with its hash cached. The hash function is Redis's, because collisions
// decide where a table keeps its number keys.
func (v Value) hashed() Value {
	if v.bits&hashedBit != 0 {
		return v
	}
	s := v.str()
	h := uint32(len(s))
	for i := len(s) - 1; i >= 0; i-- {
		h ^= h<<5 + h>>2 + uint32(s[i])
	}
	v.bits |= hashedBit | uint64(h&hashMask)<<hashShift
	return v
}

// ownedString returns b as a string without copying it. Nothing may change b afterwards.
func ownedString(b []byte) Value { return String(unsafe.String(unsafe.SliceData(b), len(b))) }
