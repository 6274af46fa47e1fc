// Package murmur implements two variants of Austin Appleby's MurmurHash2, in little-endian form.
package murmur

import "encoding/binary"

// The multipliers of the variants.
const (
	M32 = 0x5bd1e995
	M64 = 0xc6a4a7935bd1e995
)

// Sum32 returns the 32-bit MurmurHash2 of b.
func Sum32(b []byte, seed uint32) uint32 {
	h := seed ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		k := binary.LittleEndian.Uint32(b) * M32
		h = h*M32 ^ (k^k>>24)*M32
	}
	if len(b) > 0 {
		h = (h ^ uint32(tail(b))) * M32
	}
	h = (h ^ h>>13) * M32
	return h ^ h>>15
}

// Sum64 returns the MurmurHash64A of b.
func Sum64(b []byte, seed uint64) uint64 {
	h := seed ^ uint64(len(b))*M64
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * M64
		h = (h ^ (k^k>>47)*M64) * M64
	}
	if len(b) > 0 {
		h = (h ^ tail(b)) * M64
	}
	h = (h ^ h>>47) * M64
	return h ^ h>>47
}

func tail(b []byte) (n uint64) {
	for i, c := range b {
		n |= uint64(c) << (8 * i)
	}
	return n
}
