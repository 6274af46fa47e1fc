package plain

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

// TestExpiryKeepsUp sends commands that each add thousands of expiry times.
func TestExpiryKeepsUp(t *testing.T) {
	t.Parallel()
	const commands, each = 40, 5000
	for field, write := range map[string]string{
		"expired_keys":    "'SET', ARGV[1] .. i, 'v', 'PX', 1",
		"expired_subkeys": "'HSETEX', ARGV[1] .. i, 'PX', 1, 'FIELDS', 1, 'f', 'v'",
	} {
		addr := e2e.StartStandalone(t).Addr(0)
		conn, script := e2e.Dial(t, addr, e2e.Timeout), fmt.Sprintf("for i = 1, %d do redis.call(%s) end return 1", each, write)
		for i := range commands {
			e2e.Do(t, conn, "EVAL", script, "0", fmt.Sprint(i, ":"))
		}
		if left := commands*each - e2e.InfoNumber(t, addr, "stats", field); left > 4*each {
			t.Errorf("%s is behind by %d", field, left)
		}
	}
}

// TestSavePointsTakeTurns lets three nodes reach a save point together.
func TestSavePointsTakeTurns(t *testing.T) {
	c := e2e.StartPlainNodes(t)
	e2e.Pipelined(t, c.Addr(0), 100_000, func(i int) []string {
		return []string{"SET", strconv.Itoa(i), strings.Repeat("value", 100)}
	})
	info := func(node int, field string) int64 { return e2e.InfoNumber(t, c.Addr(node), "persistence", field) }
	saving := func(node int) bool { return info(node%3, "rdb_bgsave_in_progress") == 1 }
	for i := range 3 {
		e2e.Text(t, c.Addr(i), "CONFIG", "SET", "save", "1 50000")
	}
	e2e.Eventually(t, "all nodes have saved", func() (err error) {
		for i := range 3 {
			if saving(i) && saving(i+1) && saving(i) {
				t.Fatalf("node %d and the next one save at the same time", i)
			}
			if info(i, "rdb_changes_since_last_save") >= 50000 {
				err = errors.New("a node has not")
			}
		}
		return err
	})
}

// TestEvictionKeepsUp sends commands that each add more keys than the usual rounds of eviction remove.
func TestEvictionKeepsUp(t *testing.T) {
	t.Parallel()
	const limit = 4 << 20
	addr := e2e.StartStandalone(t, "--maxmemory", strconv.Itoa(limit), "--maxmemory-policy", "allkeys-lru",
		"--maxmemory-eviction-tenacity", "1").Addr(0)
	conn := e2e.Dial(t, addr, e2e.Timeout)
	for i := range 50 {
		e2e.Do(t, conn, "EVAL", "for i = 1, 5000 do redis.call('SET', ARGV[1] .. i, 'v') end return 1", "0", fmt.Sprint(i, ":"))
	}
	if used := e2e.InfoNumber(t, addr, "memory", "used_memory"); used > limit*3/2 {
		t.Errorf("%d bytes are used with a limit of %d", used, limit)
	}
}

// TestFullCacheBecomesIdle fills one of three shards. The other two have nothing to evict.
func TestFullCacheBecomesIdle(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t, "--maxmemory", "10mb", "--maxmemory-policy", "allkeys-lru")
	e2e.Must(t, c.Divide(t.Context(), 3))
	conn := e2e.Dial(t, c.Addr(0), e2e.Timeout)
	for i := range 600 {
		e2e.Do(t, conn, "SETRANGE", fmt.Sprint("{c}", i), "20000", "v")
	}
	var before time.Duration
	e2e.Must(t, poll.Every(t.Context(), time.Second, e2e.Timeout, func() error {
		total, err := harness.CPUTime(c.Pids())
		if err == nil && total-before > 30*time.Millisecond {
			err = fmt.Errorf("the idle server used %v of CPU time in a second", total-before)
		}
		before = total
		return err
	}))
}
