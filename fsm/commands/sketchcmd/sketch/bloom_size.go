package sketch

import (
	"math"

	"github.com/quorate/quorate/fsm/luavm/fmath"
)

// This file computes the bits and hashes that a Bloom filter needs for a requested capacity and
// error rate (BF.RESERVE). A full filter grows by adding a sub-filter, called a layer.
//
// A filter's false positive rate is at most the sum of its layers' rates. The usual series, 1/2 +
// 1/4 + 1/8 and so on, approaches the configured rate, so that chance pushes many filters above it.
// It also makes every layer cost one more hash than the one before. Here, the first layer gets 1/2
// and layer i gets 1/(4i(i+1)), which add up to 3/4. A filter with Redis's hash must grow exactly
// as in Redis, so it uses the usual series.

const (
	// Rates outside this range are rounded to it.
	minErrorRate, maxErrorRate = 1e-24, 0.25

	maxHashes      = 128  // More than the last layer needs at minErrorRate.
	maxRedisHashes = 1075 // For the smallest float64.
)

// BloomOptions are the parameters of a Bloom filter.
type BloomOptions struct {
	ErrorRate float64
	Capacity  int64 // Of the first layer.
	Expansion int64 // The factor between the capacities of layers, or 0 for a single layer.
	RedisHash bool  // See hash_redis.go.
}

// Bytes returns the size of a new filter, or some number above MaxBytes if it is too large.
func (o BloomOptions) Bytes() int64 {
	bytes, _ := o.normalized().layerSize(o.Capacity, 0)
	return bytes
}

// LayerRate returns the false positive rate for which layer i is sized.
func (o BloomOptions) LayerRate(i int) float64 {
	if o.RedisHash {
		return max(math.Ldexp(o.ErrorRate, -i-int(min(o.Expansion, 1))), math.SmallestNonzeroFloat64)
	}
	rate := min(max(o.ErrorRate, minErrorRate), maxErrorRate)
	switch {
	case o.Expansion == 0:
		return float64(rate * 0.75)
	case i == 0:
		return float64(rate / 2)
	}
	return rate / float64(4*i*(i+1))
}

// normalized returns the options that a new filter stores.
func (o BloomOptions) normalized() BloomOptions {
	if o.RedisHash {
		o.ErrorRate = min(o.ErrorRate, maxErrorRate)
	}
	return o
}

// layerSize returns the dimensions of layer i.
func (o BloomOptions) layerSize(capacity int64, i int) (bytes, hashes int64) {
	if !o.RedisHash {
		return bloomSize(capacity, o.LayerRate(i))
	}
	perItem := redisBitsPerItem(o.LayerRate(i))
	bits := max(math.Floor(float64(capacity)*perItem), 1)
	return 8 * int64(min(math.Ceil(bits/64), MaxBytes)), int64(math.Ceil(math.Ln2 * perItem))
}

// redisBitsPerItem divides by the square of ln 2, rounded so that the result equals Redis's.
func redisBitsPerItem(rate float64) float64 { return -fmath.Log(rate) / 0.480453013918201 }

// bloomSize solves rate = (1 - e^(-hashes*items/bits))^hashes for a whole number of hashes.
func bloomSize(capacity int64, rate float64) (bytes, hashes int64) {
	k := math.Round(-fmath.Log(rate) / math.Ln2)
	// False positives do not count toward the capacity, so a full layer has seen more items. The half
	// item and the extra bit make the formula an upper bound for small layers (Goel and Gupta, 2010).
	items := float64(float64(capacity)*(1+rate)) + 0.5
	bits := -k*items/fmath.Log(1-fmath.Pow(rate, 1/k)) + 1
	return 8 * int64(min(math.Ceil(bits/64), MaxBytes)), int64(k)
}
