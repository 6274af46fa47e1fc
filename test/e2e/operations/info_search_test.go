package operations

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

func TestInfoSearch(t *testing.T) {
	t.Parallel()
	c := e2e.StartPlainNodes(t)
	e2e.Must(t, c.Divide(t.Context(), 3))
	addr := c.Addr(0)
	expect := func(section string, lines ...string) {
		t.Helper()
		e2e.Eventually(t, "INFO "+section, func() error {
			info := strings.ReplaceAll(e2e.Text(t, addr, "INFO", section), "\r", "")
			for _, line := range lines {
				if !strings.Contains(info, "search_"+line+"\n") {
					return fmt.Errorf("no %q in\n%s", line, info)
				}
			}
			return nil
		})
	}
	for _, line := range []string{"FT.CREATE i SCHEMA n NUMERIC", "HSET a n 1", "HSET b n 2", "HSET c n x", "HSET d n x"} {
		e2e.AwaitText(t, addr, strings.Fields(line)...)
	}
	e2e.Reply(t, addr, strings.Fields("FT.AGGREGATE i * LOAD 1 n WITHCURSOR COUNT 1")...)
	e2e.Ask(addr, "FT.SEARCH", "i", "@n:[") // This is a syntax error.
	expect("everything", "number_of_indexes:1", "indexes_building:0", "indexes_broken:0", "failed_documents:2",
		"pending_vectors:0", "total_queries_processed:2", "failed_queries:1", "timed_out_queries:0", "open_cursors:1")
	memory := e2e.InfoNumber(t, addr, "search", "search_used_memory_indexes")
	if memory == 0 {
		t.Error("the index uses no memory")
	}
	expect("metrics", "indexes 1", "indexes_building 0", "indexes_broken 0", "failed_documents 2", "pending_vectors 0",
		"queries_total 2", "failed_queries_total 1", "timed_out_queries_total 0", "open_cursors 1")

	e2e.Reply(t, addr, "CONFIG", "RESETSTAT")
	expect("search", "number_of_indexes:1", "total_queries_processed:0", "failed_queries:0")
	e2e.Reply(t, addr, "FT.DROPINDEX", "i")
	expect("search", "number_of_indexes:0", "used_memory_indexes:0", "failed_documents:0")
}
