package timeseries

import (
	"math"
	"math/bits"
)

// This file compresses the samples of a time series without loss, by encoding each one relative to
// those before it.
//
// A timestamp is stored as the change of the interval. A value starts with one of these codes:
//
//	0      the previous value
//	10     a decimal with the current scale: the change of its digits
//	110    a decimal with another scale: the scale and its digits
//	111    any other value: the bits that differ from the previous one
//
// Gorilla compression has only the first and the last form. It does not suit measurements such as 21.3
// and 21.4, whose binary fractions differ in almost all bits.

var powersOfTen = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7}

const scaleBits, lengthBits = 3, 6

// A predictor is the state that the encoder and the decoder both derive from the previous samples.
type predictor struct {
	time, interval, digits int64
	value, scale           uint64
}

// decimal returns the digits of v at a scale, and whether they reproduce v exactly.
func decimal(v float64, scale uint64) (int64, bool) {
	if scaled := math.Round(v * powersOfTen[scale]); math.Abs(scaled) < 1<<50 {
		return int64(scaled), decimalBits(int64(scaled), scale) == math.Float64bits(v)
	}
	return 0, false
}

func decimalBits(digits int64, scale uint64) uint64 {
	return math.Float64bits(float64(digits) / powersOfTen[scale])
}

func (p *predictor) encode(w *bitWriter, s Sample) {
	w.signed(s.Time - p.time - p.interval)
	p.time, p.interval = s.Time, s.Time-p.time
	changed := p.value ^ math.Float64bits(s.Value)
	if p.value ^= changed; changed == 0 {
		w.write(0, 1)
	} else if !p.encodeDecimal(w, s.Value) {
		shift := bits.TrailingZeros64(changed)
		n := bits.Len64(changed >> shift)
		w.write(0b111, 3)
		w.write(uint64(shift), lengthBits)
		w.write(uint64(n-1), lengthBits)
		w.write(changed>>shift, n)
	}
}

func (p *predictor) encodeDecimal(w *bitWriter, v float64) bool {
	if digits, ok := decimal(v, p.scale); ok {
		w.write(0b10, 2)
		w.signed(digits - p.digits)
		p.digits = digits
		return true
	}
	for scale := range uint64(len(powersOfTen)) {
		if digits, ok := decimal(v, scale); ok {
			w.write(0b110, 3)
			w.write(scale, scaleBits)
			w.signed(digits)
			p.digits, p.scale = digits, scale
			return true
		}
	}
	return false
}

// decode reads a sample. The usual one, which has the previous interval and scale, takes one load.
// An unchanged interval is the single bit 1, so the patterns below are that bit followed by the
// value's code 0 or 10.
func (p *predictor) decode(r *bitReader) Sample {
	word := r.peek()
	switch change := word << 3; {
	case word>>62 == 0b10:
		r.at += 2
	case word>>61 == 0b110 && change>>shortShift != 0:
		v, n := shortSigned(change)
		p.digits, r.at = p.digits+v, r.at+3+n
		p.value = decimalBits(p.digits, p.scale)
	default:
		return p.decodeAny(r)
	}
	p.time += p.interval
	return Sample{p.time, math.Float64frombits(p.value)}
}

func (p *predictor) decodeAny(r *bitReader) Sample {
	p.interval += r.signed()
	p.time += p.interval
	switch r.ones(3) {
	case 1:
		p.digits += r.signed()
		p.value = decimalBits(p.digits, p.scale)
	case 2:
		p.scale, p.digits = r.read(scaleBits), r.signed()
		p.value = decimalBits(p.digits, p.scale)
	case 3:
		shift, n := r.read(lengthBits), int(r.read(lengthBits))+1
		p.value ^= r.read(n) << shift
	}
	return Sample{p.time, math.Float64frombits(p.value)}
}
