package vector

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/zeebo/xxh3"
)

// moderateBlob returns the same vector of ordinary magnitudes on every platform.
func moderateBlob(rng *rand.Rand, t Type, dim int) (blob []byte) {
	if t.Size() == 1 {
		return arbitraryBlob(rng, t, dim)
	}
	for range dim {
		blob, _ = t.Append(blob, float64(int32(rng.Uint64()))/1e9)
	}
	return blob
}

// arbitraryBlob returns any finite elements, including subnormal and huge ones.
func arbitraryBlob(rng *rand.Rand, t Type, dim int) (blob []byte) {
	for len(blob) < dim*t.Size() {
		if e := le.AppendUint64(nil, rng.Uint64())[:t.Size()]; t.firstNonFinite(e) < 0 {
			blob = append(blob, e...)
		}
	}
	return blob
}

func distanceOf(t Type, m Metric, a, b []byte) float64 {
	x := New(Params{Type: t, Dim: len(a) / t.Size(), Metric: m})
	defer x.Close()
	return x.Query(a).Distance(x.Add(b))
}

func TestKernelsAgreeBitForBit(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for typ := range Uint8 + 1 {
		fast, portable := fastestKernels(typ), portableKernels(typ)
		for dim := lanes; dim <= 2048; dim += lanes {
			a, b := moderateBlob(rng, typ, dim), moderateBlob(rng, typ, dim)
			a = append([]byte{0}, a...)[1:] // unaligned
			for _, pair := range [][2]kernel{{fast.dot, portable.dot}, {fast.l2, portable.l2}} {
				if got, want := pair[0](a, b, nil), pair[1](a, b, nil); math.Float64bits(got) != math.Float64bits(want) {
					t.Fatalf("%v, %d elements: got %x, want %x", typ, dim, got, want)
				}
			}
		}
	}
}

func TestDistancesAreTheSameOnEveryPlatform(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 1))
	var all []byte
	for typ := range Uint8 + 1 {
		for metric := range Cosine + 1 {
			for dim := 1; dim < 200; dim += 3 {
				for _, generate := range []func(*rand.Rand, Type, int) []byte{moderateBlob, arbitraryBlob} {
					d := distanceOf(typ, metric, generate(rng, typ, dim), generate(rng, typ, dim))
					if math.IsNaN(d) || math.IsInf(d, 0) && typ != Float64 {
						t.Fatalf("%v %v, %d elements: distance %v", typ, metric, dim, d)
					}
					all = le.AppendUint64(all, math.Float64bits(d))
				}
			}
		}
	}
	if got, want := xxh3.Hash(all), uint64(0x29c02c58701e8b89); got != want {
		t.Errorf("hash of all distances = %#x, want %#x", got, want)
	}
}

func TestDistancesMatchTheirDefinitions(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 1))
	for typ := range Uint8 + 1 {
		for _, dim := range []int{1, 3, 31, 32, 33, 100, 768} {
			a, b := moderateBlob(rng, typ, dim), moderateBlob(rng, typ, dim)
			var ab, aa, bb float64
			for i := range dim {
				x, y := typ.element(a, i), typ.element(b, i)
				ab, aa, bb = ab+x*y, aa+x*x, bb+y*y
			}
			for m, want := range []float64{aa - 2*ab + bb, 1 - ab, 1 - ab/math.Sqrt(aa*bb)} {
				if got := distanceOf(typ, Metric(m), a, b); math.Abs(got-want) > 1e-5*(1+math.Abs(want)) {
					t.Errorf("%v %v, %d elements: got %v, want %v", typ, Metric(m), dim, got, want)
				}
			}
		}
	}
}

func TestExtremeDistances(t *testing.T) {
	check := func(typ Type, m Metric, a, b, want float64) {
		t.Helper()
		fill := func(x float64) []byte { return bytes.Repeat(encode(typ, x), 1<<15) }
		if got := distanceOf(typ, m, fill(a), fill(b)); got != want {
			t.Errorf("%v %v of %v and %v = %v, want %v", typ, m, a, b, got, want)
		}
	}
	check(Float32, Cosine, 0, 0, 1)
	check(Float32, Cosine, 0, 1, 1)
	check(Float32, Cosine, 1e-40, -1e38, 2)
	check(Float64, Cosine, 1e-320, 1e308, 0)
	check(Float32, L2, 0x1p100, 0, 0x1p215)
	check(Float32, IP, 0x1p100, 0x1p100, -0x1p215)
	check(Int8, L2, -128, 127, 255*255<<15)
	check(Uint8, IP, 255, 255, 1-255*255<<15)
}

func BenchmarkDistance(b *testing.B) {
	for typ := range Uint8 + 1 {
		b.Run(typ.String(), func(b *testing.B) {
			f := newFixture(b, Params{Type: typ, Dim: 768, Metric: Cosine}, 1)
			q, id := f.Query(moderateBlob(f.rng, typ, 768)), f.Add(moderateBlob(f.rng, typ, 768))
			for b.Loop() {
				q.Distance(id)
			}
		})
	}
}
