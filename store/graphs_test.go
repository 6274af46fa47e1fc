package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/fsm/search/schema"
)

// TestCongestedIndexDelaysWrites checks that only writes which add to a congested index wait, and
// only until the congestion ends or maxWriteDelay has passed.
func TestCongestedIndexDelaysWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openFailing(t, nil)
		indexes := []*search.Index{{Schema: &schema.Schema{Prefixes: []string{"doc:"}}}}
		const slack = 50 * time.Millisecond // An entry may wait for more clients.
		for line, waits := range map[string]bool{"HSET doc:1 f v": true, "HSET other f v": false, "HGET doc:1 f": false, "DEL doc:1": false} {
			for _, lasts := range []time.Duration{maxWriteDelay / 2, 2 * maxWriteDelay} {
				g.Search.graphs.congested.Store(&indexes)
				end, began := time.AfterFunc(lasts, func() { g.Search.graphs.congested.Store(nil) }), time.Now()
				must(t, errOf(doLines(g, line)))
				end.Stop()
				var want time.Duration
				if waits {
					want = min(lasts, maxWriteDelay)
				}
				if took := time.Since(began); took < want || took > want+slack {
					t.Errorf("%s takes %v in a congestion of %v, want %v", line, took, lasts, want)
				}
			}
		}
	})
}
