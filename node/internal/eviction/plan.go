package eviction

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

// A node that exceeds maxmemory must decide which of its shards evict keys. Each shard's primary
// sends it a survey, a sample of keys scored by the eviction policy, and gets an order that states
// how much to free in one log entry.

// plan divides an eviction of about the given size among shards, as if their keys were in one
// keyspace. It returns an order for each survey. The orders add up to less if one shard reaches the
// number of keys that fit into one log entry.
//
// With a maxmemory-samples of n, Redis evicts from roughly the best nth of all keys. plan draws
// keys from that part, so each shard evicts in proportion to the keys that it has there.
func plan(surveys []store.EvictionSurvey, bytes int64) []store.EvictionOrder {
	var seed uint64
	samples := 1
	for _, s := range surveys {
		samples, seed = max(samples, s.Samples), seed+s.Index
	}
	r := rand.New(rand.NewPCG(seed, 0)) // Nodes with the same surveys then choose the same shards.
	best, least := bestCandidates(surveys, max(1/float64(samples), float64(bytes)/float64(evictable(surveys))))
	weights, total := make([]float64, len(best)), 0.0
	for i, c := range best {
		total += c.keys
		weights[i] = total
	}
	orders, drawn := make([]store.EvictionOrder, len(surveys)), make([]int, len(surveys))
	for bytes > 0 && len(surveys) > 0 {
		i, _ := slices.BinarySearch(weights, (1-r.Float64())*total)
		s, o := &surveys[i], &orders[i]
		size := min(max(int64(math.Round(best[i].bytes/best[i].keys)), 1), bytes)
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

func evictable(surveys []store.EvictionSurvey) (bytes int64) {
	for _, s := range surveys {
		bytes += s.Evictable
	}
	return bytes
}

// candidates is the estimated number and total size of some keys.
type candidates struct{ keys, bytes float64 }

// bestCandidates estimates which keys each shard has in the best fraction of all candidates, and
// returns the lowest score among those. Keys with that score count in part.
func bestCandidates(surveys []store.EvictionSurvey, fraction float64) (best []candidates, least uint64) {
	type sample struct {
		fsm.EvictionSample
		shard int
		keys  float64 // How many keys it stands for.
	}
	var all []sample
	var wanted float64
	for i, s := range surveys {
		wanted += fraction * float64(s.Keys)
		for _, drawn := range s.Drawn {
			all = append(all, sample{drawn, i, float64(s.Keys) / float64(len(s.Drawn))})
		}
	}
	slices.SortFunc(all, func(a, b sample) int { return cmp.Compare(b.Score, a.Score) })
	best = make([]candidates, len(surveys))
	for wanted > 0 && len(all) > 0 {
		least = all[0].Score
		tied, n := 0.0, 0
		for ; n < len(all) && all[n].Score == least; n++ {
			tied += all[n].keys
		}
		for _, s := range all[:n] {
			keys := s.keys * min(wanted/tied, 1)
			best[s.shard].keys += keys
			best[s.shard].bytes += keys * float64(s.Bytes)
		}
		wanted, all = wanted-tied, all[n:]
	}
	return best, least
}
