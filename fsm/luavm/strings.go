package luavm

import (
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/luavm/number"
)

// This file creates and converts Lua strings, and charges the running script for them: Spend counts
// steps of work, and Allocate counts bytes. Either aborts a script that exceeds its limit. Charges
// never depend on the capacity of a reused buffer, because every replica must stop a script at the
// same point.

// Costs of strings.
const (
	stringBytes  = 8 // rounding by the allocator
	formatSteps  = 3
	extremeSteps = 500
)

// NewString returns text, which the caller has just allocated, as a Lua string and charges for it.
// If the text can be much longer than the function's input, use a Buffer instead.
func (s *State) NewString(text string) Value {
	s.AllocateValue(int64(len(text)) + stringBytes)
	s.Spend(int64(1 + len(text)/bytesPerStep))
	return String(text)
}

// SetStrings sets the first elements of t to copies of the given strings, in one allocation.
func (s *State) SetStrings(t *Table, texts [][]byte) {
	size := 0
	for _, text := range texts {
		size += len(text)
	}
	s.AllocateValue(int64(size))
	buf := make([]byte, 0, size)
	for i, text := range texts {
		buf = append(buf, text...)
		t.SetInt(i+1, ownedString(buf[len(buf)-len(text):]))
	}
}

// ToNumber converts a number or a numeric string.
func (s *State) ToNumber(v Value) (float64, bool) {
	if v.IsNumber() {
		return v.Float(), true
	}
	return s.parseNumber(v)
}

func (s *State) parseNumber(v Value) (float64, bool) {
	s.SpendBytes(len(v.Str()))
	f, ok := number.Parse(v.Str())
	if ok {
		s.SpendParsed(v.Str(), f)
	}
	return f, ok
}

// SpendParsed charges for a number that has been read from text. With an extreme exponent, that can
// take arithmetic on hundreds of digits.
func (h *heap) SpendParsed(text string, f float64) {
	underflow := f == 0 && (len(text) > 300 || strings.LastIndexByte(text, '-') > 0)
	if f = math.Abs(f); underflow || f > 1e50 || f < 1e-50 && f != 0 {
		h.Spend(extremeSteps)
	}
}

// ToText converts a string or a number.
func (s *State) ToText(v Value) (string, bool) {
	if v.IsNumber() {
		s.Spend(formatSteps)
		return s.NewString(number.Format(v.Float())).str(), true
	}
	return v.Str(), v.IsString()
}

// Buffer builds a string, and charges for it while it grows.
type Buffer struct {
	state *State
	bytes []byte
	paid  int64 // the length up to which the buffer has been charged
}

// freeBuffer is the length up to which a buffer is only charged when it is finished.
const freeBuffer = 1 << 10

// NewBuffer returns an empty buffer. Buffers may be nested.
func (s *State) NewBuffer() Buffer {
	b := Buffer{state: s, bytes: s.scratch[:0], paid: freeBuffer}
	s.scratch = nil
	return b
}

// reserve charges for n more bytes.
func (b *Buffer) reserve(n int) {
	if int64(len(b.bytes))+int64(n) > b.paid {
		b.pay(int64(len(b.bytes)) + int64(n))
	}
}

func (b *Buffer) pay(length int64) {
	if length > MaxString {
		b.state.Abort(ErrMemory)
	}
	length += min(length/4, 1<<20)
	b.state.AllocateValue(length - b.paid)
	b.state.Spend((length - b.paid) / bytesPerStep)
	b.paid = length
}

// Add appends text.
func (b *Buffer) Add(text string) {
	b.reserve(len(text))
	b.bytes = append(b.bytes, text...)
}

// AddBytes appends bytes.
func (b *Buffer) AddBytes(bytes ...byte) {
	b.reserve(len(bytes))
	b.bytes = append(b.bytes, bytes...)
}

// AddByte appends one byte.
func (b *Buffer) AddByte(c byte) {
	b.reserve(1)
	b.bytes = append(b.bytes, c)
}

// AddNumber appends a number with the given number of significant digits.
func (b *Buffer) AddNumber(f float64, digits int) {
	b.state.Spend(formatSteps)
	b.reserve(32)
	b.bytes = number.Append(b.bytes, f, digits)
}

// AddValue appends a string or a number. It reports false for other kinds.
func (b *Buffer) AddValue(v Value) bool {
	switch {
	case v.IsString():
		b.Add(v.str())
	case v.IsNumber():
		b.AddNumber(v.Float(), number.Digits)
	default:
		return false
	}
	return true
}

// Bytes returns the contents, which the caller may change in place.
func (b *Buffer) Bytes() []byte { return b.bytes }

// Len returns the number of bytes in the buffer.
func (b *Buffer) Len() int { return len(b.bytes) }

// Finish returns the contents as a Lua string. The buffer must not be used afterwards.
func (b *Buffer) Finish() Value {
	s, n := b.state, len(b.bytes)
	s.AllocateValue(int64(min(n, freeBuffer)) + stringBytes)
	s.Spend(int64(1 + min(n, freeBuffer)/bytesPerStep))
	if n > keptBytes/2 {
		return ownedString(b.bytes)
	}
	if cap(b.bytes) <= keptBytes {
		s.scratch = b.bytes
	}
	return String(string(b.bytes))
}
