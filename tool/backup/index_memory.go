package backup

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/internal/retry"
)

// Search indexes count towards maxmemory, but are in no file. A recent backup states their size. For other
// sources, the tool indexes a sample of the documents.

// sampleKeys and sampleBytes limit that sample.
const sampleKeys, sampleBytes = 40_000, 32 << 20

// estimateIndexes sets r.indexMemory for the indexes that the restore creates, unless the backup states it.
func (r *restoring) estimateIndexes(ctx context.Context) error {
	if len(r.indexes.create) == len(r.done.Contents.Indexes) && r.indexMemory > 0 {
		return nil
	}
	if r.indexMemory = 0; len(r.indexes.create) == 0 {
		return nil
	}
	var bytes, seen int64
	for _, n := range r.needs.memory {
		bytes += n
	}
	stride := 1 + max(r.done.Keys/sampleKeys, bytes/sampleBytes)
	var halves [2][]*item
	r.show.begin("indexes", r.s.size)
	err := r.items(ctx)(func(it *item) error {
		if module, _ := it.value.RedisModule(); !it.expired() && (it.value.Kind() == keyspace.KindHash || module == "ReJSON") {
			if seen++; seen%stride == 0 {
				halves[seen/stride%2] = append(halves[seen/stride%2], it)
			}
		}
		return nil
	})
	// Documents share words, so an index grows by less than a factor of two when they double.
	sizes := r.indexSizes(nil, halves[0], halves[1])
	half, whole := float64(max(sizes[1]-sizes[0], 1)), float64(max(sizes[2]-sizes[0], 1))
	r.indexMemory = sizes[0] + int64(whole*math.Pow(float64(stride), min(math.Log2(whole/half), 1)))
	return err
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
