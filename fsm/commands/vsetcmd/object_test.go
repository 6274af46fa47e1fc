package vsetcmd

import (
	"bytes"
	"encoding/hex"
	"math"
	"math/bits"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/test/seeds"
)

// These are the items in DUMP payloads of Redis 8.8, by the command that added the element "a".
var redisItems = map[string]string{
	"VADD k VALUES 3 1 2 -3.5 a": "02030202025001020205016205077b2278223a317d0503007f7f020702030280010000000201022002" +
		"0202813fa06e4d0000000002813f3504f33fb504f3050161050005032449810207020202800100000002010220020302813fa06e4d" +
		"0000000002813f57bb414084e7ee",
	"VADD k VALUES 3 1 2 -3.5 a NOQUANT M 8": "020302010248000200050161050cdc8c763edc8cf63e41bb57bf02060201028001000000" +
		"02000210020002804084e7ee",
	"VADD k VALUES 3 1 0 -3.5 a BIN": "020302020250020200050162050807000000000000000207020202800100000002010220020102" +
		"813faaaaab0000000002803fddb3d7050161050801000000000000000207020102800100000002010220020202813faaaaab000000" +
		"000281ffcd57e84068f6a9", // The unused range, a NaN, is from another payload.
	"VADD k REDUCE 2 VALUES 3 1 2 3 a NOQUANT": "020202010250000201020305183acd133f3acd133f3acd133f3acd133f3acd13bf3acd" +
		"133f0501610508e8dc723f9be8a13e0206020102800100000002000220020002804069b1e9",
}

func decodeRedis(text string) (keyspace.Object, error) {
	items, err := hex.DecodeString(text)
	if err != nil {
		return nil, err
	}
	partial, err := decode(redisVersion, nil, items)
	if err != nil {
		return nil, err
	}
	return decode(redisVersion, partial, nil)
}

func TestRedisLayout(t *testing.T) {
	for command, items := range redisItems {
		o, err := decodeRedis(items)
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		s := o.(*set)
		a, _ := parseAddition(bytes.Fields([]byte(command)))
		if s.settings != a.settings {
			t.Fatalf("%s: got %+v, want %+v", command, s.settings, a.settings)
		}
		e, _ := a.element(s)
		for i := range s.dim {
			if got, want := s.component(&e, i), s.component(s.Get("a"), i); math.Abs(float64(got-want)) > 1e-6 {
				t.Errorf("%s: component %d is %v, and %v in Redis", command, i, got, want)
			}
		}
		if _, err := decodeRedis(strings.Replace(items, "3acd13bf", "3acd133f", 1)); s.inputDim != 0 && err == nil {
			t.Errorf("%s: another matrix is accepted", command)
		}
	}
}

func randomVector(random *rand.Rand, dim int) []float64 {
	v := make([]float64, dim)
	for i := range v {
		v[i] = random.NormFloat64()
	}
	return v
}

func TestProjectionEqualsMatrixProduct(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.New(t), 0))
	for dim := 1; dim < 70; dim++ {
		v := randomVector(random, dim+random.IntN(100))
		for row, got := range project(v, dim) {
			want := 0.0
			for column, x := range v {
				want += x * float64(1-bits.OnesCount(uint(row&column))%2*2) / math.Sqrt(float64(len(v)))
			}
			if math.Abs(got-want) > 1e-9 {
				t.Fatalf("%d to %d, row %d: got %v, want %v", len(v), dim, row, got, want)
			}
		}
	}
}

func modelScore(q quantization, a, b []float64) float64 {
	var dot, normA, normB float64
	for i, x := range a {
		y := b[i]
		if q == oneBit {
			x, y = math.Copysign(1, x), math.Copysign(1, y)
		}
		dot, normA, normB = dot+x*y, normA+x*x, normB+y*y
	}
	return (1 + dot/math.Sqrt(normA*normB)) / 2
}

func TestScores(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.New(t), 0))
	for q, tolerance := range []float64{unquantized: 1e-6, eightBits: 0.01, oneBit: 1e-6} {
		for _, dim := range []int{1, 3, 32, 63, 64, 65, 300, maxDim} {
			s := newSet(settings{quantization: quantization(q), dim: dim, m: defaultM, ef: defaultBuildEF})
			a, b := randomVector(random, dim), randomVector(random, dim)
			x, _ := s.quantize(a)
			y, _ := s.quantize(b)
			y, ok := s.restore(s.raw(&y), packScale(&y))
			if !ok {
				t.Fatalf("%+v: a stored vector is refused", s.settings)
			}
			got, want := s.score(s.Space().Distance(x.Point, y.Point)), modelScore(s.quantization, a, b)
			if math.Abs(got-want) > tolerance {
				t.Errorf("%+v: got the score %v, want %v", s.settings, got, want)
			}
		}
	}
}
