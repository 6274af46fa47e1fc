package vector

import (
	"bytes"
	"math"
	"strings"
	"testing"
)

func TestNames(t *testing.T) {
	for want := range Uint8 + 1 {
		if got, ok := ParseType(strings.ToLower(want.String())); !ok || got != want {
			t.Errorf("ParseType(%v) = %v, %v", want, got, ok)
		}
	}
	if got, ok := ParseMetric("Cosine"); !ok || got != Cosine {
		t.Errorf("ParseMetric(Cosine) = %v, %v", got, ok)
	}
	if _, ok := ParseMetric("L1"); ok {
		t.Error("ParseMetric accepts L1")
	}
}

func TestAppend(t *testing.T) {
	check := func(typ Type, x float64, want ...byte) {
		t.Helper()
		if got, ok := typ.Append(nil, x); ok != (want != nil) || !bytes.Equal(got, want) {
			t.Errorf("%v.Append(%v) = %x, %v, want %x", typ, x, got, ok, want)
		}
	}
	check(Float32, math.MaxFloat32, 0xff, 0xff, 0x7f, 0x7f)
	check(Float32, 1e39)
	check(Float16, 1+0x1p-11, 0, 0x3c)
	check(Float16, 1+0x1p-11+0x1p-40, 1, 0x3c)
	check(Float16, 2-0x1p-12, 0, 0x40)
	check(Float16, 65519, 0xff, 0x7b)
	check(Float16, 65520)
	check(BFloat16, -1, 0x80, 0xbf)
	check(BFloat16, math.MaxFloat32)
	check(Int8, -128, 0x80)
	check(Int8, 128)
	check(Int8, 0.5)
	check(Uint8, 255, 0xff)
	check(Uint8, -1)
	for typ := range Uint8 + 1 {
		check(typ, math.NaN())
		check(typ, math.Inf(-1))
	}
}

func TestEvery16BitValue(t *testing.T) {
	for _, typ := range []Type{Float16, BFloat16} {
		for bits := range 1 << 16 {
			blob := le.AppendUint16(nil, uint16(bits))
			got, ok := typ.Append(nil, typ.element(blob, 0))
			if err := (Params{Type: typ, Dim: 1}).Check(blob); ok != (err == nil) || ok && !bytes.Equal(got, blob) {
				t.Fatalf("%v %x: encoded as %x, Check returns %v", typ, blob, got, err)
			}
		}
	}
}

func TestCheck(t *testing.T) {
	check := func(typ Type, blob []byte, valid bool) {
		t.Helper()
		if err := (Params{Type: typ, Dim: 2}).Check(blob); valid != (err == nil) {
			t.Errorf("%v %x: %v", typ, blob, err)
		}
	}
	check(Float32, encode(Float32, 1, math.MaxFloat32), true)
	check(Float32, encode(Float32, 1), false)
	check(Float32, le.AppendUint32(encode(Float32, 1), 0xff800000), false)
	check(Float64, encode(Float64, 1, math.MaxFloat64), true)
	check(Float64, le.AppendUint64(encode(Float64, 1), math.Float64bits(math.NaN())), false)
	check(Int8, []byte{0xff, 0xff}, true)
}
