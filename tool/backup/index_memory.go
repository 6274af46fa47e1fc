package backup

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/staging"
)

// This file accounts for the memory of search indexes (FT.CREATE) during a restore. A backup
// contains only their definitions, and the server builds their contents from the keys. The restore
// estimates their size in advance, to check that the data fits. If the server has a memory limit,
// it also waits for the builds, so that its final count of keys reflects any evictions.

// measureIndexes reads the source, and returns the memory of the indexes in each shard. They count towards
// maxmemory, but are in no file. owners has the shard of each slot, numbered from zero.
func (r *restoring) measureIndexes(ctx context.Context, indexes []catalog.Index, owners []int, shards int) ([]int64, error) {
	sizes, sizers := make([]int64, shards), make([]*search.Sizer, shards)
	if len(indexes) == 0 {
		return sizes, nil
	}
	for i := range sizers {
		sizers[i] = search.NewSizer(indexes, time.Now().UnixMilli())
	}
	r.show.begin("indexes", r.s.size)
	err := r.items(ctx)(func(it *item) error {
		sizers[owners[it.slot]].Add(it.db, string(it.key), &it.value, it.at)
		return nil
	})
	for i, sizer := range sizers {
		sizes[i] = sizer.Bytes()
	}
	return sizes, err
}

// awaitIndexes waits until the restored indexes are built, if the server has a memory limit and may
// therefore evict keys. limited reports whether there are such indexes and a limit. It does not
// wait if the user lacks the permissions to query the server.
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
			case time.Since(began) > staging.KeepAliveEvery:
				began = time.Now()
				r.show.say("building the search index %s: %s of 1", describeIndex(building[0]), info.Field("percent_indexed").Text)
			}
		}
		return err
	})
	return limited, err
}
