package sketch

import (
	"math/bits"

	"github.com/zeebo/xxh3"
)

// This file has Quorate's own hash, which maps an item to its bits, buckets or counters in a
// probabilistic value such as a Bloom filter. Values with the option RedisHash use Redis's instead.
//
// An item is hashed once, and the 128 bits seed a generator that yields all its positions. Double
// hashing (a + i*b modulo the size) would save the mixing, but in a small array two items too often
// share all positions, which breaks low error rates.

// generator is SplitMix64. Its step must be odd.
type generator struct{ state, step uint64 }

const (
	goldenStep    = 0x9e3779b97f4a7c15
	goldenInverse = 0xf1de83e19937733d // Multiplying by it divides by goldenStep, modulo 2^64.
)

func hashItem(item []byte) generator {
	h := xxh3.Hash128(item)
	return generator{h.Lo, h.Hi | 1}
}

func (g *generator) next() uint64 {
	g.state += g.step
	return mix(g.state)
}

// below returns a number from 0 to n-1.
func (g *generator) below(n int64) int64 {
	hi, _ := bits.Mul64(g.next(), uint64(n))
	return int64(hi)
}

// fork derives a different generator for each n. The one for 0 is a copy of g.
func (g *generator) fork(n int) generator { return generator{g.state + uint64(n)*goldenStep, g.step} }

func mix(z uint64) uint64 {
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}
