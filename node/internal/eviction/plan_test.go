package eviction

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

func surveyOf(keys int, size int64, scores ...uint64) store.EvictionSurvey {
	bytes := int64(keys) * size
	var drawn []fsm.EvictionSample
	for _, score := range scores {
		drawn = append(drawn, fsm.EvictionSample{Score: score, Bytes: size})
	}
	return store.EvictionSurvey{MemoryUsage: store.MemoryUsage{Used: bytes, Keys: keys},
		Evictable: bytes, Drawn: drawn, Samples: 5, PerEntry: 1000}
}

// TestPlan checks how many bytes each of two shards is ordered to free, to within a fifth.
func TestPlan(t *testing.T) {
	oldTenth := append(slices.Repeat([]uint64{0}, 9), 9)
	for _, c := range []struct {
		name  string
		a, b  store.EvictionSurvey
		bytes int64
		want  [2]int64
	}{
		{"better candidates", surveyOf(1e6, 10, 9), surveyOf(1e6, 10, 8), 5000, [2]int64{5000, 0}},
		{"equal candidates", surveyOf(2e6, 10, 0), surveyOf(1e6, 10, 0), 12000, [2]int64{8000, 4000}},
		{"larger keys", surveyOf(1e6, 100, 0), surveyOf(1e6, 10, 0), 88000, [2]int64{80000, 8000}},
		{"a few old keys", surveyOf(1e6, 10, oldTenth...), surveyOf(1e6, 10, 5), 12000, [2]int64{3000, 9000}},
		{"more than one entry", surveyOf(2e6, 10, 0), surveyOf(1e6, 10, 0), 1e6, [2]int64{10000, 5000}},
		{"less than one key", surveyOf(10, 1e6, 9), surveyOf(10, 1e6, 0), 1, [2]int64{1, 0}},
		{"nothing", surveyOf(10, 10, 0), surveyOf(10, 10, 0), 0, [2]int64{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			surveys := []store.EvictionSurvey{c.a, c.b}
			for i, o := range plan(surveys, c.bytes) {
				if max(o.Bytes-c.want[i], c.want[i]-o.Bytes) > c.want[i]/5 || o.Bytes > 0 && o.Floor != surveys[i].Used-o.Bytes {
					t.Errorf("shard %d: %+v, want %d bytes", i, o, c.want[i])
				}
			}
		})
	}
}

// TestPlanWithLargeOldKeys checks that one key's worth of memory does not cost each shard a key.
func TestPlanWithLargeOldKeys(t *testing.T) {
	s := surveyOf(4, 1, 9, 0, 0, 0)
	s.Drawn[0].Bytes, s.Evictable = 1000, 1003
	orders := plan(slices.Repeat([]store.EvictionSurvey{s}, 16), 1000)
	if orders = slices.DeleteFunc(orders, func(o store.EvictionOrder) bool { return o.Bytes == 0 }); len(orders) != 1 {
		t.Errorf("orders: %+v", orders)
	}
}
