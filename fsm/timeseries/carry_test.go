package timeseries

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// TestLongRuleKeepsFewChunks includes a run of NaN values that is longer than a chunk.
func TestLongRuleKeepsFewChunks(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for a := range aggTWA + 1 {
		x, gap := newTrial(r, a, 60), r.Int64N(7000)
		for i := range int64(7000) {
			in := Sample{i, float64(r.IntN(100))}
			if gap < i && i < gap+3*chunkSamples {
				in.Value = math.NaN()
			}
			for _, c := range x.put(in, max(i-1, 0)) {
				x.destination.Apply(c)
			}
			if n := x.source.chunkCount(); n > 2 {
				t.Fatalf("%v: %d chunks at %d", a, n, i)
			}
		}
		x.check(t)
	}
}

func TestHeaderOfEarlierRegionKeepsCarry(t *testing.T) {
	key, c := []byte("s"), Defaults()
	c.Retention, c.Links = 10, Links{Self: key, Rules: []Rule{{Buckets: Buckets{Duration: 1e6}, Aggregator: aggSum}}}
	primary, secondary := New(c), New(c)
	for i := range int64(2000) {
		DialectAt(rules.TimeSeries).Apply(primary, Change{Sample: Sample{i, 1}})
		secondary.Apply(Change{Sample: Sample{i, 1}})
	}
	_, err := Replay(secondary, primary.HeaderCommand(key)[2:])
	noError(t, err)
	if got, _ := secondary.openBucket(key, nil); got.Value != 2000 || primary.Level() != Type.Level {
		t.Errorf("the sum is %v, and the primary's series needs level %d", got.Value, primary.Level())
	}
}
