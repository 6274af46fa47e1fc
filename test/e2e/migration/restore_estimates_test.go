package migration

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestRestoreEstimatesIndexes restores documents whose index would not have the size that it had.
func TestRestoreEstimatesIndexes(t *testing.T) {
	t.Parallel()
	const documents = 4000
	source, r := e2e.StartStandalone(t).Addr(0), rand.New(rand.NewPCG(1, 1))
	mustSucceed(t, source, "FT.CREATE words SCHEMA text TEXT")
	e2e.Pipelined(t, source, documents, func(i int) []string {
		var text strings.Builder
		for range 20 {
			fmt.Fprint(&text, " w", r.IntN(10000))
		}
		return []string{"HSET", strconv.Itoa(i), "text", text.String()}
	})
	mustSucceed(t, source, "FT.SEARCH words w1")
	path := backUp(t, source)
	limit := fmt.Sprint("CONFIG SET maxmemory-policy allkeys-lru maxmemory ", e2e.InfoNumber(t, source, "memory", "used_memory")*9/8)
	mustSucceed(t, source, limit)
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", source, "--flush"}, "restored 4000 of 4000")

	sharded := e2e.StartStandalone(t, "--quorate-initial-groups", "4").Addr(0)
	awaitReplyWith(t, sharded, "INFO quorate", "shards:4")
	mustSucceed(t, sharded, limit, "SET old 1")
	e2e.MustFail(t, "nothing was changed", "restore", "--from", path, "--to", sharded, "--flush")

	// Most documents expire after the backup, half of them with their only field.
	mustSucceed(t, source, "CONFIG SET maxmemory 0")
	e2e.Pipelined(t, source, documents-10, func(i int) []string {
		if i%2 == 0 {
			return []string{"EXPIRE", strconv.Itoa(i), "3"}
		}
		return []string{"HEXPIRE", strconv.Itoa(i), "3", "FIELDS", "1", "text"}
	})
	path = backUp(t, source)
	awaitReplyWith(t, source, "DBSIZE", ":10\r\n")
	mustSucceed(t, source, "CONFIG SET maxmemory 2mb")
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", source, "--flush"}, "restored 10 of ")
}
