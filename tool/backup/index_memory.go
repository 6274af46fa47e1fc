package backup

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/staging"
)

// Search indexes count towards maxmemory, but are in no file. A recent backup states their size, which
// holds only for the same documents in as many shards, because each shard has its own dictionaries. In any
// other case, the tool indexes a sample of each shard's documents.

// sampleKeys and sampleBytes limit the sum of those samples.
const sampleKeys, sampleBytes = 40_000, 32 << 20

// statedIndexes is what a backup says about the memory of its indexes.
type statedIndexes struct {
	bytes      int64
	shards     int
	incomplete bool // One was still being built.
	shrunk     bool // Documents have expired since.
}

func (s *statedIndexes) note(rec *rdb.Record) {
	if rec.Kind == rdb.AuxField && string(rec.Name) == staging.AuxIndexMemory {
		n, _ := keyspace.ParseInt(rec.Text)
		s.bytes, s.shards, s.incomplete = s.bytes+max(n, 0), s.shards+1, s.incomplete || n <= 0
	}
}

func (it *item) isDocument() bool {
	module, _ := it.value.RedisModule()
	return it.value.Kind() == keyspace.KindHash || module == "ReJSON"
}

// estimateIndexes returns the memory that the restored indexes need in each shard.
func (s *stagedRestore) estimateIndexes(ctx context.Context, owners []int) (sizes []int64, err error) {
	if sizes = make([]int64, len(s.shards)); len(s.indexes.create) == 0 {
		return sizes, nil
	}
	bounded := !s.stated.incomplete && s.stated.shards >= len(s.shards)
	exact := bounded && s.stated.shards == len(s.shards) && !s.stated.shrunk &&
		len(s.indexes.create) == len(s.done.Contents.Indexes)
	if exact {
		for slot, bytes := range s.needs.memory {
			sizes[owners[slot]] += bytes
		}
	} else {
		sizes, err = s.sampleIndexes(ctx, owners)
	}
	if total := max(sumOf(sizes), 1); exact || bounded && total > s.stated.bytes {
		for i, n := range sizes {
			sizes[i] = int64(float64(n) / float64(total) * float64(s.stated.bytes))
		}
	}
	return sizes, err
}

func sumOf(numbers []int64) (sum int64) {
	for _, n := range numbers {
		sum += n
	}
	return sum
}

// sampleIndexes reads the source, and extrapolates the memory of each shard's indexes from a sample.
func (s *stagedRestore) sampleIndexes(ctx context.Context, owners []int) (estimates []int64, err error) {
	stride := 1 + max(s.done.Keys/sampleKeys, sumOf(s.needs.memory[:])/sampleBytes)
	samples := make([]struct {
		seen   int64
		halves [2][]*item
	}, len(s.shards))
	s.show.begin("indexes", s.s.size)
	err = s.items(ctx)(func(it *item) error {
		if sample := &samples[owners[it.slot]]; it.isDocument() && !it.expired() {
			if sample.seen++; sample.seen%stride == 0 {
				half := &sample.halves[sample.seen/stride%2]
				*half = append(*half, it)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, sample := range samples {
		// Documents share words, so an index grows by less than a factor of two when they double.
		sizes := s.indexSizes(nil, sample.halves[0], sample.halves[1])
		half, whole := float64(max(sizes[1]-sizes[0], 1)), float64(max(sizes[2]-sizes[0], 1))
		estimates = append(estimates, sizes[0]+int64(whole*math.Pow(float64(stride), min(math.Log2(whole/half), 1))))
	}
	return estimates, nil
}

// indexSizes indexes one set of documents after the other, and returns the memory after each.
func (r *restoring) indexSizes(sets ...[]*item) (sizes []int64) {
	ks := keyspace.New(1, keyspace.DefaultLimits())
	defer ks.Drop()
	var indexes search.Indexes
	defer indexes.Close()
	for _, set := range sets {
		for _, it := range set {
			if it.db < keyspace.MostDatabases {
				ks.Set(it.db, uint16(it.slot), it.key, it.value, false)
				ks.Settle()
			}
		}
		indexes.Update(ks, r.indexes.create, time.Now().UnixMilli())
		indexes.Work(func() bool { return true })
		sizes = append(sizes, indexes.MemUsage())
	}
	return sizes
}

// awaitIndexes waits until the restored indexes are built, if that can make the server evict keys. It
// reports whether it can. A user without the permissions to ask does not wait.
func (r *restoring) awaitIndexes(ctx context.Context) (limited bool, err error) {
	if len(r.indexes.create) == 0 {
		return false, nil
	}
	building, began := slices.Clone(r.indexes.create), time.Now()
	err = r.top.anywhere(ctx, func(c *conn) error {
		limit, err := c.maxMemory()
		for limited = limit > 0; limited && len(building) > 0 && err == nil; {
			var info reply
			if err = c.enter(building[0].DB); err == nil {
				info, err = c.do("FT.INFO", building[0].Name)
			}
			switch indexing := info.Field("indexing"); {
			case isPassing(err):
			case indexing.Int != 1 && string(indexing.Text) != "1":
				building, err = building[1:], nil
			case !retry.Sleep(ctx, 50*time.Millisecond):
				err = ctx.Err()
			case time.Since(began) > keepAliveEvery:
				began = time.Now()
				r.show.say("building the search index %s: %s of 1", describeIndex(building[0]), info.Field("percent_indexed").Text)
			}
		}
		return err
	})
	return limited, err
}
