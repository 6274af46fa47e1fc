package plain

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// These tests cover what the client libraries in test/suites rely on.

// replyMember follows names through nested maps. It returns the zero Reply if one is missing.
func replyMember(r wire.Reply, names ...string) wire.Reply {
	if len(names) == 0 {
		return r
	}
	for i := 1; i < len(r.Elems); i += 2 {
		if string(r.Elems[i-1].Str) == names[0] {
			return replyMember(r.Elems[i], names[1:]...)
		}
	}
	return wire.Reply{}
}

func TestSearchClientsReadIndexStatistics(t *testing.T) {
	conn := e2e.DialNode(t, e2e.StartStandalone(t), 0)
	e2e.Do(t, conn, "HELLO", "3")
	expectRaw(t, conn, "+OK\r\n", strings.Fields("FT.CREATE i SCHEMA n NUMERIC t TEXT")...)
	expect := func(r wire.Reply, want string, names ...string) {
		t.Helper()
		if got := strings.TrimSpace(string(replyMember(r, names...).Raw)); got != want {
			t.Errorf("%q: got %q, want %q", names, got, want)
		}
	}
	read := func() (info, field wire.Reply) {
		t.Helper()
		e2e.Do(t, conn, "FT.SEARCH", "i", "*") // This waits until the index is built.
		info = e2e.Do(t, conn, "FT.INFO", "i")
		fields := replyMember(info, "field statistics").Elems
		if len(fields) != 2 {
			t.Fatalf("want the statistics of two fields, got %q", info.Raw)
		}
		return info, fields[0]
	}

	info, field := read()
	expect(info, ",nan", "records_per_doc_avg")
	expect(info, ",nan", "bytes_per_record_avg")
	expect(info, ",0", "gc_stats", "bytes_collected")
	expect(info, ":0", "dialect_stats", "dialect_4")
	expect(field, ":0", "Index Errors", "indexing failures")

	e2e.Do(t, conn, "HSET", "good", "t", "red bike")
	e2e.Do(t, conn, "HSET", "bad", "n", "many")
	info, field = read()
	expect(info, ",2", "records_per_doc_avg")
	expect(info, ":1", "Index Errors", "indexing failures")
	expect(field, "", "Index Errors")
}

func TestSearchClientsLoadInTransactionAndFilter(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn := e2e.DialNode(t, c, node)
		expectRaw(t, conn, "+OK\r\n", strings.Fields("FT.CREATE i SCHEMA metadata.kind TAG")...)
		e2e.Do(t, conn, "MULTI")
		for _, key := range []string{"a", "b", "c", "d"} {
			e2e.Do(t, conn, "HSET", key, "metadata.kind", "kind_"+key)
		}
		expectRaw(t, conn, "*4\r\n:1\r\n:1\r\n:1\r\n:1\r\n", "EXEC")

		const onlyB = "*2\r\n:1\r\n$1\r\nb\r\n"
		for _, q := range []struct{ dialect, query, want string }{
			{"2", `@metadata.kind:{kind_b}`, onlyB},
			{"2", `@metadata\.kind:{kind_b}`, onlyB},
			{"1", `@metadata\.kind:(@metadata\.kind:{kind_b})`, onlyB},
			{"1", `@metadata\.kind:kind_b`, "*1\r\n:0\r\n"},
		} {
			expectRaw(t, conn, q.want, "FT.SEARCH", "i", q.query, "NOCONTENT", "DIALECT", q.dialect)
		}
		if r, err := conn.Do("FT.SEARCH", "i", `@metadata\.kind:kind_b`, "DIALECT", "2"); !r.IsError() {
			t.Errorf("dialect 2 accepts a word for a tag field: %q, %v", r.Raw, err)
		}
	})
}

func TestSearchClientsReadPastAFullPage(t *testing.T) {
	conn := e2e.DialNode(t, e2e.StartStandalone(t), 0)
	expectRaw(t, conn, "+OK\r\n", strings.Fields("FT.CREATE i SCHEMA t TAG")...)
	e2e.Do(t, conn, "HSET", "a", "t", "x")
	e2e.Do(t, conn, "HSET", "b", "t", "y")
	open := func(count string) string {
		return string(e2e.Do(t, conn, "FT.AGGREGATE", "i", "*", "WITHCURSOR", "COUNT", count).Elems[1].Str)
	}
	if id := open("3"); id != "0" {
		t.Errorf("cursor %s remains after a partial page", id)
	}
	expectRaw(t, conn, "+OK\r\n", "FT.CURSOR", "DEL", "i", open("2"))

	id := open("1")
	expectRaw(t, conn, "*2\r\n*2\r\n:2\r\n*0\r\n:"+id+"\r\n", "FT.CURSOR", "READ", "i", id)
	expectRaw(t, conn, "*2\r\n*1\r\n:0\r\n:0\r\n", "FT.CURSOR", "READ", "i", id)
	if r, err := conn.Do("FT.CURSOR", "DEL", "i", id); string(r.Str) != "Cursor does not exist" {
		t.Errorf("deleting an exhausted cursor: %q, %v", r.Raw, err)
	}
}

func TestSearchClientsPageThroughResults(t *testing.T) {
	conn := e2e.DialNode(t, e2e.StartStandalone(t), 0)
	for _, step := range [][2]string{
		{"FT.CREATE i SCHEMA n NUMERIC", "+OK"},
		{"FT.CONFIG SET MAXSEARCHRESULTS -1", "+OK"},
		{"FT.CONFIG GET MAXSEARCHRESULTS", "unlimited"},
		{"FT.SEARCH i * LIMIT 0 5000000", ":0"},
		{"FT.CONFIG SET MAXAGGREGATERESULTS 5", "+OK"},
		{"FT.AGGREGATE i * LIMIT 0 6", "LIMIT exceeds maximum of 5"},
		{"FT.CONFIG SET MAXAGGREGATERESULTS -1", "+OK"},
		{"FT.AGGREGATE i * LIMIT 0 6", ":0"},
		{"HSET k n 1", ":1"},
	} {
		if got, err := conn.Do(strings.Fields(step[0])...); !strings.Contains(string(got.Raw), step[1]) {
			t.Fatalf("%s: got %q, %v, want %q", step[0], got.Raw, err, step[1])
		}
	}
	first := e2e.Do(t, conn, strings.Fields("FT.AGGREGATE i * WITHCOUNT WITHCURSOR COUNT 1")...)
	cursor := strings.Trim(string(first.Elems[1].Raw), ":\r\n")
	expectRaw(t, conn, "*2\r\n*1\r\n:1\r\n:0\r\n", "FT.CURSOR", "READ", "i", cursor)
}
