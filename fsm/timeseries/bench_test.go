package timeseries

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/resp"
)

const benchSamples = 100_000

func benchSeries() (*Series, *rand.Rand) {
	s, r := New(Defaults()), rand.New(rand.NewPCG(1, 0))
	for i := range int64(benchSamples) {
		s.Put(Sample{1000 * i, float64(200+r.IntN(3)) / 10})
	}
	return s, r
}

func BenchmarkRange(b *testing.B) {
	for _, options := range []string{"COUNT 10", "COUNT 10000", "COUNT 1000 AGGREGATION avg 10000"} {
		b.Run(options, func(b *testing.B) {
			s, r := benchSeries()
			w := &resp.Writer{Proto: 2}
			q, err := ParseRange(bytes.Fields([]byte("- + "+options)), false)
			for noError(b, err); b.Loop() && err == nil; {
				q.from = 1000 * r.Int64N(benchSamples/2)
				var rows Rows
				rows, err = q.Evaluate(s, new(FullBudget))
				w.Buf = w.Buf[:0]
				rows.Reply(w)
			}
			noError(b, err)
		})
	}
}

func BenchmarkLateSample(b *testing.B) {
	s, r := benchSeries()
	for b.Loop() {
		if in, put, _ := s.Resolve(Sample{1000 * r.Int64N(benchSamples), 20}, KeepLast); put {
			s.Put(in)
		}
	}
}
