package vsetcmd

// This file converts the vectors of a vector set (VADD, VSIM) to and from their stored form.
// Quantization trades precision for memory: a component takes 32 bits, 8 bits or one.
//
// A vector is stored in the form that VEMB RAW returns: normalized, then quantized. In memory it is
// padded with zeros, which change no distance. Without them, the last components would bypass the
// SIMD kernels.

import (
	"encoding/binary"
	"math"

	"github.com/quorate/quorate/internal/vector/vectorset"
)

// A quantization is the format of the components. Its values are part of both encodings.
type quantization uint8

const (
	unquantized quantization = iota
	eightBits
	oneBit
)

var (
	quantizationOptions = []string{"NOQUANT", "Q8", "BIN"}
	quantizationNames   = []string{"f32", "int8", "bin"}

	le = binary.LittleEndian
)

// rawBytes returns the size of a vector without padding.
func (s *settings) rawBytes() int {
	return [...]int{unquantized: 4 * s.dim, eightBits: s.dim, oneBit: (s.dim + 63) / 64 * 8}[s.quantization]
}

func (s *set) raw(e *vectorset.Element) []byte { return e.Point.Blob()[:s.rawBytes()] }

func (s *set) newBlob() []byte { return make([]byte, s.Space().Dim*s.Space().Type.Size()) }

func fitsFloat32(x float64) bool { return math.Abs(x) <= math.MaxFloat32 }

func float32At(b []byte, i int) float32 { return math.Float32frombits(le.Uint32(b[4*i:])) }

// quantize returns an unnamed element for a vector of the set's dimension or input dimension. It
// returns false if the vector's length is not a finite float32.
func (s *set) quantize(v []float64) (e vectorset.Element, ok bool) {
	if len(v) == s.inputDim {
		v = project(v, s.dim)
	}
	var squares, largest float64
	for _, x := range v {
		squares += float64(x * x)
		largest = max(largest, math.Abs(x))
	}
	if !fitsFloat32(math.Sqrt(squares)) {
		return e, false
	}
	if e.Norm = float32(math.Sqrt(squares)); e.Norm == 0 {
		e.Norm = 1
	}
	if s.quantization == eightBits {
		e.Range = float32(largest) / e.Norm
	}
	blob := s.newBlob()
	for i, x := range v {
		switch unit := float32(x) / e.Norm; {
		case s.quantization == unquantized:
			le.PutUint32(blob[4*i:], math.Float32bits(unit))
		case s.quantization == eightBits && e.Range > 0:
			blob[i] = byte(int(math.Round(float64(float32(unit * (math.MaxInt8 / e.Range))))))
		case s.quantization == oneBit && unit > 0:
			blob[i/8] |= 1 << (i % 8)
		}
	}
	e.Point = s.Space().Point(blob)
	return e, true
}

// component approximately reverses quantize.
func (s *set) component(e *vectorset.Element, i int) float32 {
	switch blob := e.Point.Blob(); s.quantization {
	case unquantized:
		return float32At(blob, i) * e.Norm
	case eightBits:
		return float32(int8(blob[i])) * e.Range / math.MaxInt8 * e.Norm
	default:
		return float32(2*int(blob[i/8]>>(i%8)&1) - 1)
	}
}

// packScale returns the bits of an element's Range and Norm.
func packScale(e *vectorset.Element) uint64 {
	return uint64(math.Float32bits(e.Range))<<32 | uint64(math.Float32bits(e.Norm))
}

// restore validates the results of raw and packScale, and returns an unnamed element for them.
func (s *set) restore(raw []byte, scale uint64) (e vectorset.Element, ok bool) {
	e.Norm = math.Float32frombits(uint32(scale))
	if s.quantization == eightBits { // Otherwise, Redis writes arbitrary bits.
		e.Range = math.Float32frombits(uint32(scale >> 32))
	}
	if len(raw) != s.rawBytes() || e.Norm <= 0 || !fitsFloat32(float64(e.Norm)) || !fitsFloat32(float64(e.Range)) {
		return e, false
	}
	if used := s.dim % 64; s.quantization == oneBit && used > 0 && le.Uint64(raw[len(raw)-8:])>>used != 0 {
		return e, false
	}
	blob := s.newBlob()
	if copy(blob, raw); s.Space().Check(blob) != nil {
		return e, false
	}
	e.Point = s.Space().Point(blob)
	return e, true
}

// score converts a distance to a similarity from 0 (opposite) to 1 (same direction).
func (s *settings) score(distance float64) float64 {
	if s.quantization == oneBit {
		distance = 2 * distance / float64(s.dim)
	}
	return 1 - float64(float32(distance)/2)
}
