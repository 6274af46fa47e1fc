package jsoncmd

import (
	"errors"
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
)

// JSON.SET with FPHA lets a client choose the precision of arrays of numbers, from FP16 to FP64.
//
// The option FPHA rounds the floating-point arrays of a value, which are then stored as text like all
// others. A binary array would be smaller, but the RDB encoding has no place for its type.

// roundSteps is the price of rounding one number.
const roundSteps = 8

type floatFormat struct {
	name        string
	precision   int // In bits.
	minExponent int // That of the smallest positive number.
	largest     float64
}

var floatFormats = []floatFormat{
	{"FP16", 11, -24, 65504},
	{"BF16", 8, -133, 0x1.fep127},
	{"FP32", 24, -149, math.MaxFloat32},
	{"FP64", 53, -1074, math.MaxFloat64},
}

func formatNamed(name []byte) *floatFormat {
	for i := range floatFormats {
		if call.IsWord(name, floatFormats[i].name) {
			return &floatFormats[i]
		}
	}
	return nil
}

// roundArrays rounds the elements of each array in v that has only numbers and at least one Float.
func (f *floatFormat) roundArrays(v jsondoc.Value, b *jsonpath.Budget) jsondoc.Value {
	if !v.IsContainer() {
		return v
	}
	out, floats := jsondoc.NewBuilder(v.Kind()), isFloatArray(v)
	for _, m := range v.Members(0) {
		if floats {
			m.Value = f.round(m.Value.Float(), b)
		} else {
			m.Value = f.roundArrays(m.Value, b)
		}
		if !b.Visit(m) {
			return v
		}
		out.Add(m)
	}
	if v = out.Value(); v.Size() > jsondoc.MaxSize {
		b.Fail(jsondoc.ErrSize)
	}
	return v
}

func isFloatArray(v jsondoc.Value) (floats bool) {
	for _, m := range v.Members(0) {
		if m.Key != "" || !m.Value.IsNumber() {
			return false
		}
		floats = floats || m.Value.Kind() == jsondoc.Float
	}
	return floats
}

func (f *floatFormat) round(x float64, b *jsonpath.Budget) jsondoc.Value {
	b.Spend(roundSteps)
	_, exponent := math.Frexp(x)
	unit := max(exponent-f.precision, f.minExponent)
	switch x = math.Ldexp(math.RoundToEven(math.Ldexp(x, -unit)), unit); {
	case math.Abs(x) > f.largest:
		b.Fail(errors.New("value out of range for " + f.name))
	case f.largest <= math.MaxFloat32:
		x = shortest32(x)
	}
	return jsondoc.NewFloat(x)
}

// shortest32 keeps only the digits that identify a float32. 2^-12 lies halfway between two such numbers.
// Logs were written with the higher one, but since Go 1.27, package strconv chooses the lower.
func shortest32(x float64) float64 {
	if math.Abs(x) == 0x1p-12 {
		return math.Copysign(0.00024414063, x)
	}
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'e', -1, 32), 64)
	return x
}
