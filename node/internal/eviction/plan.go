package eviction

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/quorate/quorate/store"
)

// plan divides an eviction of about the given size among shards, as if their keys were in one
// keyspace. It returns an order for each survey. They cover less if a shard would need a second entry.
//
// With a maxmemory-samples of n, Redis evicts from roughly the best nth of all keys. plan draws keys
// from that part, so each shard gives in proportion to its good candidates.
func plan(surveys []store.EvictionSurvey, bytes int64, r *rand.Rand) []store.EvictionOrder {
	var evictable int64
	samples := 1
	for _, s := range surveys {
		evictable, samples = evictable+s.Evictable, max(samples, s.Samples)
	}
	weights, least := bestCandidates(surveys, max(1/float64(samples), float64(bytes)/float64(evictable)))
	for i := 1; i < len(weights); i++ {
		weights[i] += weights[i-1]
	}
	orders, drawn := make([]store.EvictionOrder, len(surveys)), make([]int, len(surveys))
	for bytes > 0 && len(surveys) > 0 {
		i, _ := slices.BinarySearch(weights, (1-r.Float64())*weights[len(weights)-1])
		s, o := &surveys[i], &orders[i]
		size := min(max(s.Evictable/int64(s.Keys), 1), bytes)
		if bytes -= size; drawn[i] == 0 {
			size -= size / 2 // The primary rounds up to whole keys.
		}
		o.Bytes += size
		o.Floor, o.Least = s.Used-o.Bytes, least
		if drawn[i]++; drawn[i] >= s.PerEntry {
			break
		}
	}
	return orders
}

// bestCandidates estimates how many keys each shard has in the best fraction of all candidates, and
// returns the lowest score among those. Keys with that score count in part.
func bestCandidates(surveys []store.EvictionSurvey, fraction float64) (keys []float64, least uint64) {
	type sample struct {
		shard int
		score uint64
		keys  float64 // How many keys it stands for.
	}
	var all []sample
	var wanted float64
	for i, s := range surveys {
		wanted += fraction * float64(s.Keys)
		for _, score := range s.Scores {
			all = append(all, sample{i, score, float64(s.Keys) / float64(len(s.Scores))})
		}
	}
	slices.SortFunc(all, func(a, b sample) int { return cmp.Compare(b.score, a.score) })
	keys = make([]float64, len(surveys))
	for wanted > 0 && len(all) > 0 {
		least = all[0].score
		tied, n := 0.0, 0
		for ; n < len(all) && all[n].score == least; n++ {
			tied += all[n].keys
		}
		for _, s := range all[:n] {
			keys[s.shard] += s.keys * min(wanted/tied, 1)
		}
		wanted, all = wanted-tied, all[n:]
	}
	return keys, least
}
