package expr

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/internal/wire"
)

// Kind is the type of a Value.
type Kind uint8

// A reply omits a Missing value, and shows a Null one.
const (
	Missing Kind = iota
	Null
	Number
	String
	List
)

// A Value is one cell of a result. It is immutable, and its zero value is Missing.
type Value struct {
	Kind  Kind
	Num   float64
	Str   string // For a Number, its spelling in the document, or "".
	Items []Value
}

// Num returns a number.
func Num(x float64) Value { return Value{Kind: Number, Num: x} }

// Str returns a string.
func Str(s string) Value { return Value{Kind: String, Str: s} }

// ListOf returns a list.
func ListOf(items ...Value) Value { return Value{Kind: List, Items: items} }

// Bool returns 1 or 0.
func Bool(b bool) Value {
	if b {
		return Num(1)
	}
	return Num(0)
}

var null = Value{Kind: Null}

// Absent reports whether the value is Missing or Null.
func (v Value) Absent() bool { return v.Kind <= Null }

// Float converts the value to a number. As in Redis, the empty string is zero.
func (v Value) Float() (float64, bool) {
	if v.Kind == String && v.Str != "" {
		return options.ParseNumber(v.Str)
	}
	return v.Num, v.Kind == Number || v.Kind == String
}

// True reports whether the value passes a filter.
func (v Value) True() bool {
	if v.Kind == Number {
		return v.Num != 0
	}
	return v.Str != "" || len(v.Items) > 0
}

// Text returns a string or number as a reply shows it, and "" for other kinds.
func (v Value) Text() string {
	if v.Kind != Number || v.Str != "" {
		return v.Str
	}
	const digits = 12 // As in Redis.
	return FormatNumber(v.Num, digits)
}

// FormatNumber formats an integer that fits into 64 bits in full, and other numbers with the given
// significant digits, or exactly if that is -1.
func FormatNumber(x float64, digits int) string {
	switch {
	case math.IsNaN(x):
		return "nan"
	case math.IsInf(x, 1):
		return "inf"
	case math.IsInf(x, -1):
		return "-inf"
	case x == math.Trunc(x) && math.Abs(x) < math.MaxInt64:
		return strconv.FormatInt(int64(x), 10)
	}
	return strconv.FormatFloat(x, 'g', digits, 64)
}

// Canonical returns the same Value for all spellings of a number, and Null for Missing.
func (v Value) Canonical() Value {
	switch {
	case v.Kind == Missing:
		return null
	case v.Kind != Number:
		return v
	case v.Num == 0:
		return Num(0)
	case math.IsNaN(v.Num):
		return Num(math.NaN())
	}
	return Num(v.Num)
}

// Compare orders values by kind, and then by content.
func Compare(a, b Value) int {
	switch {
	case a.Kind != b.Kind:
		return cmp.Compare(a.Kind, b.Kind)
	case a.Kind == Number:
		return cmp.Compare(a.Num, b.Num)
	case a.Kind == String:
		return strings.Compare(a.Str, b.Str)
	}
	return slices.CompareFunc(a.Items, b.Items, Compare)
}

// Size estimates the value's memory in bytes.
func (v Value) Size() int {
	size := int(unsafe.Sizeof(v)) + len(v.Str)
	for i := range v.Items {
		size += v.Items[i].Size()
	}
	return size
}

// Append encodes the value for another node.
func (v Value) Append(dst []byte) []byte {
	switch dst = append(dst, byte(v.Kind)); v.Kind {
	case Number: // Reversing the bytes makes small integers short.
		dst = binary.AppendUvarint(dst, bits.ReverseBytes64(math.Float64bits(v.Num)))
		return wire.AppendBytes(dst, v.Str)
	case String:
		return wire.AppendBytes(dst, v.Str)
	case List:
		dst = binary.AppendUvarint(dst, uint64(len(v.Items)))
		for i := range v.Items {
			dst = v.Items[i].Append(dst)
		}
		return dst
	default:
		return dst
	}
}

// ReadValue decodes the result of Append. It reports an error through r.
func ReadValue(r *wire.Reader) Value { return readValue(r, 0) }

func readValue(r *wire.Reader, depth int) (v Value) {
	const deepest, prealloc = 1024, 64
	switch v.Kind = Kind(r.Byte()); {
	case v.Kind > List || depth > deepest:
		r.Fail()
	case v.Kind == Number:
		v.Num, v.Str = math.Float64frombits(bits.ReverseBytes64(r.Number())), string(r.Bytes())
	case v.Kind == String:
		v.Str = string(r.Bytes())
	case v.Kind == List:
		n := r.Count()
		for v.Items = make([]Value, 0, min(n, prealloc)); n > 0 && !r.Bad; n-- {
			v.Items = append(v.Items, readValue(r, depth+1))
		}
	}
	return v
}
