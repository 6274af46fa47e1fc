package backup

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/staging"
)

// Search indexes count towards maxmemory, but are in no file. A recent backup states their size, which
// holds only for the same documents in as many shards, because each shard has its own dictionaries. For any
// other case, and to divide that size among shards, the tool indexes a sample of each shard's documents.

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
	if len(s.indexes.create) == 0 {
		return make([]int64, len(s.shards)), nil
	}
	bounded := !s.stated.incomplete && s.stated.shards >= len(s.shards)
	exact := bounded && s.stated.shards == len(s.shards) && !s.stated.shrunk &&
		len(s.indexes.create) == len(s.done.Contents.Indexes)
	if exact && len(s.shards) == 1 {
		return []int64{s.stated.bytes}, nil
	}
	sizes, err = s.sampleIndexes(ctx, owners)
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

// A documentSample keeps every nth document of a shard, and doubles n whenever it is full.
type documentSample struct {
	kept        []*item
	seen, bytes int64
	doublings   int
}

func (d *documentSample) add(it *item, shards int) {
	if d.seen++; (d.seen-1)%(1<<d.doublings) != 0 {
		return
	}
	d.kept, d.bytes = append(d.kept, it), d.bytes+int64(it.value.MemUsage())
	if n := len(d.kept); n > 2 && (n > sampleKeys/shards || d.bytes > int64(sampleBytes/shards)) {
		d.kept, d.bytes, d.doublings = d.halves()[0], 0, d.doublings+1
		for _, kept := range d.kept {
			d.bytes += int64(kept.value.MemUsage())
		}
	}
}

func (d *documentSample) halves() (halves [2][]*item) {
	for i, it := range d.kept {
		halves[i%2] = append(halves[i%2], it)
	}
	return halves
}

// sampleIndexes reads the source, and extrapolates the memory of each shard's indexes from a sample.
func (s *stagedRestore) sampleIndexes(ctx context.Context, owners []int) (estimates []int64, err error) {
	schemas := map[int][]*schema.Schema{}
	for _, x := range s.indexes.create {
		if parsed, err := schema.Parse(x.Args); err == nil { // An invalid index takes no documents.
			schemas[x.DB] = append(schemas[x.DB], parsed)
		}
	}
	samples := make([]documentSample, len(s.shards))
	s.show.begin("indexes", s.s.size)
	err = s.items(ctx)(func(it *item) error {
		takes := func(x *schema.Schema) bool {
			return x.JSON != (it.value.Kind() == keyspace.KindHash) && x.Covers(string(it.key))
		}
		if it.isDocument() && !it.expired() && slices.ContainsFunc(schemas[it.db], takes) {
			samples[owners[it.slot]].add(it, len(samples))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, sample := range samples {
		// Documents share words, so an index grows by less than a factor of two when they double.
		halves, factor := sample.halves(), float64(max(sample.seen, 1))/float64(max(len(sample.kept), 1))
		sizes := s.indexSizes(nil, halves[0], halves[1])
		half, whole := float64(max(sizes[1]-sizes[0], 1)), float64(max(sizes[2]-sizes[0], 1))
		estimates = append(estimates, sizes[0]+int64(whole*math.Pow(factor, min(math.Log2(whole/half), 1))))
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
