package timeseries

import "math/bits"

// A bitWriter appends bits, starting with the highest of each byte. It keeps the incomplete byte
// outside data, so that it never changes a byte that a clone may share.
type bitWriter struct {
	data    []byte
	pending byte
	used    uint8 // The number of bits in pending.
}

// write appends the lowest n bits of v.
func (w *bitWriter) write(v uint64, n int) {
	for n > 0 {
		free := 8 - int(w.used)
		take := min(n, free)
		n -= take
		w.pending |= byte(v >> n & (1<<take - 1) << (free - take))
		if w.used += uint8(take); w.used == 8 {
			w.data, w.pending, w.used = append(w.data, w.pending), 0, 0
		}
	}
}

// signed appends the Elias delta code of v in zigzag form, plus one. Zero takes one bit. v must not
// be the lowest int64.
func (w *bitWriter) signed(v int64) {
	u := uint64(v<<1^v>>63) + 1
	n := bits.Len64(u)
	w.write(uint64(n), 2*bits.Len(uint(n))-1)
	w.write(u, n-1)
}

// A bitReader reads what a bitWriter has written. Past the end, it repeats the incomplete byte.
type bitReader struct {
	data    []byte
	pending byte
	at      int
}

func (r *bitReader) read(n int) (v uint64) {
	for n > 0 {
		b, left := r.pending, 8-r.at&7
		if r.at>>3 < len(r.data) {
			b = r.data[r.at>>3]
		}
		take := min(n, left)
		v = v<<take | uint64(b)>>(left-take)&(1<<take-1)
		r.at, n = r.at+take, n-take
	}
	return v
}

func (r *bitReader) signed() int64 {
	zeros := 0
	for r.read(1) == 0 && zeros < 6 {
		zeros++
	}
	n := min(int(1<<zeros|r.read(zeros)), 64) - 1
	u := (1<<n | r.read(n)) - 1
	return int64(u>>1) ^ -int64(u&1)
}
