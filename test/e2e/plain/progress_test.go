package plain

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestEveryClientProgresses searches for deadlocks and starvation. Each client repeats its commands until
// all clients have finished their rounds, so none can wait for the others to stop.
func TestEveryClientProgresses(t *testing.T) {
	c := e2e.StartPlainNodes(t)
	e2e.Must(t, c.Divide(t.Context(), 4))
	expectSteps(t, e2e.DialNode(t, c, 0), [][2]string{{"FT.CREATE i SCHEMA n NUMERIC", "OK"}, {"RPUSH l 1 2 3 4", "4"}})
	const listing, query = "MULTI; DBSIZE; GET z; EXEC", "MULTI; FT.SEARCH i *; SORT_RO l BY w*; PFCOUNT g; PFCOUNT g h; EXEC"
	for _, mix := range []struct {
		rounds  int
		clients []string
	}{
		{150, []string{"MSET {b}1 x c x", "MSET {b}2 x c x a x", "MGET {b}1 {b}2"}},
		{8, []string{listing, listing, listing, "INCR b", "MSET c 1 d 1 a 1", "MGET a b c", "FT.SEARCH i *"}},
		{8, []string{query, "WATCH y z; " + query, "DEL g; PFADD g 1", "MSET c 1 d 1 a 1"}},
		// A node runs only 512 calls of one kind for another. # stands for the client's number.
		{3, append(slices.Repeat([]string{"FT.SEARCH i * TIMEOUT 0"}, 600), listing)},
		{3, append(slices.Repeat([]string{"MSET {a}# 1 {b}# 1 {c}# 1"}, 600), listing)},
	} {
		var finished atomic.Int64
		var all sync.WaitGroup
		began := time.Now()
		for i, lines := range mix.clients {
			lines = strings.ReplaceAll(lines, "#", strconv.Itoa(i))
			conn := e2e.DialNode(t, c, 0)
			all.Go(func() {
				for round := 1; int(finished.Load()) < len(mix.clients) && !t.Failed(); round++ {
					for line := range strings.SplitSeq(lines, "; ") {
						if r, err := conn.Do(strings.Fields(line)...); err != nil || r.Kind == '-' || time.Since(began) > 2*e2e.Timeout {
							t.Errorf("round %d of %q has failed or is late: %q, %v", round, lines, r.Raw, err)
						}
					}
					if round == mix.rounds {
						finished.Add(1)
					}
				}
			})
		}
		all.Wait()
		t.Logf("%q took %v", slices.Compact(mix.clients), time.Since(began))
	}
}
