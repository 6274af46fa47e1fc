package timeseries

import (
	"encoding/binary"
	"math/bits"
)

// This file has the bit streams in which a time series stores its compressed samples (chunk.go).
// Their variable-length code for integers gives small numbers few bits.

// A bitWriter appends bits, starting with the highest of each byte. It keeps the incomplete byte
// outside data, so that it never changes a byte that a clone may share.
type bitWriter struct {
	data    []byte
	pending byte
	used    uint8 // The number of bits in pending.
}

// write appends the lowest n bits of v.
func (w *bitWriter) write(v uint64, n int) {
	if n > peekBits {
		w.write(v>>32, n-32)
		n = 32
	}
	word := uint64(w.pending)<<56 | v<<(64-n)>>w.used
	for n += int(w.used); n >= 8; n, word = n-8, word<<8 {
		w.data = append(w.data, byte(word>>56))
	}
	w.pending, w.used = byte(word>>56), uint8(n)
}

// signed appends the Elias delta code of v in zigzag form, plus one. Zero takes one bit. v must not
// be the lowest int64.
func (w *bitWriter) signed(v int64) {
	u := uint64(v<<1^v>>63) + 1
	n := bits.Len64(u)
	w.write(uint64(n), 2*bits.Len(uint(n))-1)
	w.write(u, n-1)
}

// A bitReader reads what a bitWriter has written. Past the end, it returns arbitrary bits.
type bitReader struct {
	data    []byte
	pending byte
	at      int
}

// peekBits is the number of bits that one load provides at any position within a byte.
const peekBits = 57

// peek returns a word whose highest peekBits bits are the next ones.
func (r *bitReader) peek() uint64 {
	i := r.at >> 3
	if i+8 <= len(r.data) {
		return binary.BigEndian.Uint64(r.data[i:]) << (r.at & 7)
	}
	var end [8]byte
	end[copy(end[:], r.data[min(i, len(r.data)):])] = r.pending
	return binary.BigEndian.Uint64(end[:]) << (r.at & 7)
}

func (r *bitReader) read(n int) (v uint64) {
	if n > peekBits {
		v, n = r.read(n-32)<<32, 32
	}
	v |= r.peek() >> (64 - n)
	r.at += n
	return v
}

// ones counts and consumes the set bits up to a clear one, but no more than limit bits.
func (r *bitReader) ones(limit int) int {
	n := min(bits.LeadingZeros64(^r.peek()), limit)
	r.at += min(n+1, limit)
	return n
}

// shortShift leaves the first five bits of a word. If one is set, a code takes at most 39 bits.
const shortShift = 59

// shortSigned decodes such a code from the start of a word, and returns its length in bits.
func shortSigned(word uint64) (v int64, length int) {
	head := 2*bits.LeadingZeros64(word) + 1
	n := int(word >> (-head & 63))
	u := (word<<((head-1)&63)|1<<63)>>(-n&63) - 1
	return int64(u>>1) ^ -int64(u&1), head + n - 1
}

func (r *bitReader) signed() int64 {
	word := r.peek()
	if word>>shortShift != 0 {
		v, n := shortSigned(word)
		r.at += n
		return v
	}
	head := 2*min(bits.LeadingZeros64(word), 6) + 1
	n := min(max(int(word>>(64-head)), 1), 64) - 1
	r.at += head
	u := (1<<n | r.read(n)) - 1
	return int64(u>>1) ^ -int64(u&1)
}
