// Package xxh3 computes the XXH3 digest for DIGEST and its related conditions, IFDEQ and IFDNE. It
// uses the 64-bit variant without a seed or a custom secret.
//
// It is plain Go: what a condition decides is part of the replicated state, so there is one way for all processors.
package xxh3

import (
	"encoding/binary"
	"math/bits"
)

const (
	prime32x1 = 0x9E3779B1
	prime32x2 = 0x85EBCA77
	prime32x3 = 0xC2B2AE3D
	prime64x1 = 0x9E3779B185EBCA87
	prime64x2 = 0xC2B2AE3D27D4EB4F
	prime64x3 = 0x165667B19E3779F9
	prime64x4 = 0x85EBCA77C2B2AE63
	prime64x5 = 0x27D4EB2F165667C5
	mixer1    = 0x165667919E3779F9
	mixer2    = 0x9FB21C651E98DF25
)

// secret is the one that the algorithm's specification gives for those who have none.
var secret = [192]byte([]byte("" +
	"\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe\x7c\x01\x81\x2c\xf7\x21\xad\x1c\xde\xd4\x6d\xe9\x83\x90\x97\xdb\x72\x40\xa4\xa4\xb7\xb3\x67\x1f" +
	"\xcb\x79\xe6\x4e\xcc\xc0\xe5\x78\x82\x5a\xd0\x7d\xcc\xff\x72\x21\xb8\x08\x46\x74\xf7\x43\x24\x8e\xe0\x35\x90\xe6\x81\x3a\x26\x4c" +
	"\x3c\x28\x52\xbb\x91\xc3\x00\xcb\x88\xd0\x65\x8b\x1b\x53\x2e\xa3\x71\x64\x48\x97\xa2\x0d\xf9\x4e\x38\x19\xef\x46\xa9\xde\xac\xd8" +
	"\xa8\xfa\x76\x3f\xe3\x9c\x34\x3f\xf9\xdc\xbb\xc7\xc7\x0b\x4f\x1d\x8a\x51\xe0\x4b\xcd\xb4\x59\x31\xc8\x9f\x7e\xc9\xd9\x78\x73\x64" +
	"\xea\xc5\xac\x83\x34\xd3\xeb\xc3\xc5\x81\xa0\xff\xfa\x13\x63\xeb\x17\x0d\xdd\x51\xb7\xf0\xda\x49\xd3\x16\x55\x26\x29\xd4\x68\x9e" +
	"\x2b\x16\xbe\x58\x7d\x47\xa1\xfc\x8f\xf8\xb8\xd1\x7a\xd0\x31\xce\x45\xcb\x3a\x8f\x95\x16\x04\x28\xaf\xd7\xfb\xca\xbb\x4b\x40\x7e"))

// key returns the eight bytes of the secret at an offset.
func key(at int) uint64 { return read64(secret[at:]) }

func read64(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }

func read32(b []byte) uint64 { return uint64(binary.LittleEndian.Uint32(b)) }

// Sum64 returns the digest of b.
func Sum64(b []byte) uint64 {
	switch n := len(b); {
	case n == 0:
		return finish64(key(56) ^ key(64))
	case n <= 3:
		mixed := uint64(b[0])<<16 | uint64(b[n>>1])<<24 | uint64(b[n-1]) | uint64(n)<<8
		return finish64(mixed ^ (key(0)^key(4))&0xffffffff)
	case n <= 8:
		h := (read32(b[n-4:]) + read32(b)<<32) ^ key(8) ^ key(16)
		h ^= bits.RotateLeft64(h, 49) ^ bits.RotateLeft64(h, 24)
		h *= mixer2
		h ^= h>>35 + uint64(n)
		h *= mixer2
		return h ^ h>>28
	case n <= 16:
		low, high := read64(b)^key(24)^key(32), read64(b[n-8:])^key(40)^key(48)
		return finish(uint64(n) + bits.ReverseBytes64(low) + high + fold(low, high))
	case n <= 128:
		return finish(ends(b))
	case n <= 240:
		return medium(b)
	}
	return long(b)
}

// fold returns the two halves of the product, one xored with the other.
func fold(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}

// finish spreads what the last steps have left in a few bits.
func finish(h uint64) uint64 {
	h ^= h >> 37
	h *= mixer1
	return h ^ h>>32
}

// finish64 is finish as the older XXH64 has it.
func finish64(h uint64) uint64 {
	h ^= h >> 33
	h *= prime64x2
	h ^= h >> 29
	h *= prime64x3
	return h ^ h>>32
}

// mix16 mixes the sixteen bytes at the front of b with the secret from an offset on.
func mix16(b []byte, at int) uint64 { return fold(read64(b)^key(at), read64(b[8:])^key(at+8)) }

// ends mixes 17 to 128 bytes, in pairs from both ends towards the middle.
func ends(b []byte) uint64 {
	h := uint64(len(b)) * prime64x1
	for i := (len(b) - 1) / 32; i >= 0; i-- {
		h += mix16(b[16*i:], 32*i) + mix16(b[len(b)-16*(i+1):], 32*i+16)
	}
	return h
}

// medium mixes 129 to 240 bytes.
func medium(b []byte) uint64 {
	h := uint64(len(b)) * prime64x1
	for i := range 8 {
		h += mix16(b[16*i:], 16*i)
	}
	h = finish(h)
	for i := 8; i < len(b)/16; i++ {
		h += mix16(b[16*i:], 16*(i-8)+3)
	}
	return finish(h + mix16(b[len(b)-16:], 136-17))
}

const (
	stripe = 64
	block  = 16 * stripe // after which the lanes are scrambled
)

// lanes are the sums of a long input.
type lanes [8]uint64

// add adds a stripe, with the secret from an offset on.
func (l *lanes) add(b []byte, at int) {
	b, s := b[:stripe], secret[at:at+stripe]
	for i := range l {
		v := read64(b[8*i : 8*i+8])
		k := v ^ read64(s[8*i:8*i+8])
		l[i^1] += v
		l[i] += k & 0xffffffff * (k >> 32)
	}
}

func (l *lanes) scramble() {
	for i := range l {
		l[i] = (l[i] ^ l[i]>>47 ^ key(len(secret)-stripe+8*i)) * prime32x1
	}
}

// long mixes more than 240 bytes.
func long(b []byte) uint64 {
	l := lanes{prime32x3, prime64x1, prime64x2, prime64x3, prime64x4, prime32x2, prime64x5, prime32x1}
	rest := b
	for ; len(rest) > block; rest = rest[block:] {
		for i := range block / stripe {
			l.add(rest[stripe*i:], 8*i)
		}
		l.scramble()
	}
	for i := range (len(rest) - 1) / stripe {
		l.add(rest[stripe*i:], 8*i)
	}
	l.add(b[len(b)-stripe:], len(secret)-stripe-7)
	h := uint64(len(b)) * prime64x1
	for i := 0; i < len(l); i += 2 {
		h += fold(l[i]^key(11+8*i), l[i+1]^key(11+8*i+8))
	}
	return finish(h)
}
