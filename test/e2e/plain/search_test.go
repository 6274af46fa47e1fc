package plain

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// oneLine returns a reply with brackets around its aggregates.
func oneLine(r wire.Reply) string {
	if r.Null {
		return "nil"
	}
	if !r.IsAggregate() {
		return string(r.Str)
	}
	var items []string
	for _, e := range r.Elems {
		items = append(items, oneLine(e))
	}
	return "[" + strings.Join(items, " ") + "]"
}

// expectSteps pipelines commands, and compares the beginnings of their replies.
func expectSteps(t *testing.T, conn *wire.Conn, steps [][2]string) {
	t.Helper()
	for _, step := range steps {
		conn.Send(strings.Fields(step[0])...)
	}
	e2e.Must(t, conn.Flush())
	for _, step := range steps {
		reply, err := conn.Receive()
		if e2e.Must(t, err); !strings.HasPrefix(oneLine(reply), step[1]) {
			t.Errorf("%s: got %q, want %q", step[0], oneLine(reply), step[1])
		}
	}
}

// With four shards, the tags a, b, c and d are in different ones.
var searchSteps = [][2]string{
	{"HSET k{a} t red n 1", "2"},
	{"FT.SEARCH i *", "i: no such index"}, {"FT.DROPINDEX i", "Unknown Index name"},
	{"FT.CREATE i PREFIX 1 k SCHEMA t TAG", "OK"}, {"FT.CREATE i SCHEMA t TAG", "Index already exists"},
	{"FT.CREATE j SCHEMA s GEOSHAPE", "GEOSHAPE is not supported"},
	{"HSET k{b} t blue n 2", "2"}, {"HSET other t red", "1"}, {"COPY k{a} k{c}", "1"}, {"RENAME k{c} k{d}", "OK"},
	{"FT.SEARCH i @t:{red}", "[2 k{a} [t red n 1] k{d} [t red n 1]]"},
	{"FT.ALTER i SCHEMA ADD t TEXT", "Duplicate field"}, {"FT.ALTER i SCHEMA ADD NOINDEX TAG", "Cannot add the field"},
	{"FT.ALTER i SCHEMA ADD n NUMERIC", "OK"}, {"FT.ALIASADD live i", "OK"}, {"FT.ALIASADD live i", "Alias already exists"},
	{"FT.AGGREGATE live * GROUPBY 0 REDUCE SUM 1 @n AS sum", "[1 [sum 4]]"}, {"FT.TAGVALS i t", "[blue red]"},
	{"SWAPDB 0 1", "ERR SWAPDB is not allowed"},
	{"SELECT 1", "OK"}, {"FT._LIST", "[]"}, {"FT.CREATE i SCHEMA t TAG", "OK"}, {"FT.SEARCH i *", "[0]"},
	{"FLUSHDB", "OK"}, {"FT.SEARCH i *", "i: no such index"}, {"SELECT 0", "OK"},

	{"MULTI", "OK"}, {"FT.SEARCH i * LIMIT 0 0", "QUEUED"}, {"EXISTS k{a} k{b}", "QUEUED"}, {"EXEC", "[[3] 2]"},
	{"MULTI", "OK"}, {"DBSIZE", "QUEUED"}, {"FT.SEARCH i * LIMIT 0 0", "QUEUED"}, {"EXEC", "[4 [3]]"},
	{"MULTI", "OK"}, {"DEL k{a}", "QUEUED"}, {"FT.SEARCH i *", "QUEUED"}, {"EXEC", "EXECABORT"},
	{"WATCH other", "OK"}, {"HSET other n 1", "1"}, {"MULTI", "OK"}, {"FT.SEARCH i *", "QUEUED"}, {"EXEC", "nil"},
	{"EVAL return(redis.call('ft.search','i','*')) 0", "ERR This Redis command is not allowed from script"},
	{"ONCE id FT.SEARCH i *", "ERR ONCE"},

	{"ACL SETUSER reader on >password +@search %R~k*", "OK"}, {"ACL SETUSER narrow on >password +@search ~k{a}*", "OK"},
	{"AUTH reader password", "OK"}, {"FT.SEARCH i * LIMIT 0 0", "[3]"}, {"FT.DROPINDEX i DD", "NOPERM"},
	{"FT.CREATE all SCHEMA t TAG", "NOPERM"}, {"FT._DEFINITIONS", "NOPERM"},
	{"AUTH narrow password", "OK"}, {"FT.SEARCH live *", "NOPERM"}, {"FT.INFO i", "NOPERM"}, {"FT.ALIASDEL live", "NOPERM"},
	{"RESET", "RESET"}, {"ACL LOG 1", "[[count 3 reason key context toplevel object k* username narrow"},
}

func TestSearchSessions(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, other int) {
		conn := e2e.DialNode(t, c, node)
		expectSteps(t, conn, searchSteps)
		first := e2e.Do(t, conn, strings.Fields("FT.AGGREGATE i * LOAD 1 __key WITHCURSOR COUNT 1")...)
		read := "FT.CURSOR READ i " + oneLine(first.Elems[1]) + " COUNT 5"
		e2e.Pipelined(t, c.Addr(node), 5000, func(i int) []string { return []string{"HSET", fmt.Sprint("k", i), "t", "x"} })
		expectSteps(t, e2e.DialNode(t, c, other), [][2]string{
			{"FT.DROPINDEX live DD", "OK"}, {"KEYS *", "[other]"},
			{"AUTH reader password", "OK"}, {read, "Cursor not found"}, {"RESET", "RESET"},
			{read, "[[3 [__key k{b}] [__key k{d}]] 0]"}, {read, "Cursor not found"},
		})
		expectSteps(t, conn, [][2]string{{"FT.SEARCH i *", "i: no such index"}})
		checkDropKeepsKeys(t, conn)
		checkCursorPermissions(t, conn, e2e.DialNode(t, c, other))
	})
}

func TestHybridHighlightAndSynonyms(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, other int) {
		conn := e2e.DialNode(t, c, node)
		expectSteps(t, conn, [][2]string{
			{"FT.CREATE i SCHEMA t TEXT v VECTOR FLAT 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2", "OK"},
			{"HSET a t red-bike v 1", "2"}, {"HSET b t bell v 2", "2"}, {"HSET c t bike v 4", "2"}, {"FT.SEARCH i cycle", "[0]"},
		})
		expectSteps(t, e2e.DialNode(t, c, other), [][2]string{{"FT.SYNUPDATE i g Cycle bike", "OK"}})
		expectSteps(t, conn, [][2]string{
			{"FT.SEARCH i cycle RETURN 1 t HIGHLIGHT", "[2 c [t <b>bike</b>] a [t red-<b>bike</b>]]"},
			{"DEBUG RELOAD", "OK"}, {"FT.SYNDUMP i", "[bike [g] cycle [g]]"},
			{"FT.HYBRID i SEARCH cycle VSIM @v $q KNN 2 K 2 COMBINE RRF 2 CONSTANT 0 PARAMS 2 q 0",
				"[total_results 3 results [[__key a __score 1.5] [__key c __score 1] [__key b __score 0.5]] warnings []"},
		})
	})
}

func TestIndexesSurviveReload(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		expectSteps(t, e2e.DialNode(t, c, node), [][2]string{
			{"FT.CREATE i SCHEMA t TAG", "OK"}, {"FT.ALIASADD live i", "OK"}, {"HSET k t red", "1"},
			{"DEBUG RELOAD", "OK"}, {"FT.SEARCH live @t:{red} NOCONTENT", "[1 k]"},
			{"DEBUG RELOAD NOSAVE", "OK"}, {"FT.SEARCH live @t:{red} NOCONTENT", "[1 k]"},
		})
	})
}

func TestIndexesCountTowardMaxMemory(t *testing.T) {
	const limit, keys = 6 << 20, 1000
	c := e2e.StartStandalone(t, "--maxmemory", fmt.Sprint(limit))
	conn, vector := e2e.DialNode(t, c, 0), strings.Repeat("v", 4096)
	e2e.Pipelined(t, c.Addr(0), keys, func(i int) []string { return []string{"HSET", fmt.Sprint(i), "v", vector} })
	expectSteps(t, conn, [][2]string{
		{"FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE INT8 DIM 4096 DISTANCE_METRIC L2", "OK"}, {"FT.SEARCH i * LIMIT 0 0", "[1000]"},
		{"SET a b", "OOM"}, {"FT.CREATE j SCHEMA t TAG", "OOM"}, {"CONFIG SET maxmemory-policy allkeys-lru", "OK"}, {"SET a b", "OK"},
	})
	e2e.Eventually(t, "eviction has freed just enough", func() error {
		if used := e2e.InfoNumber(t, c.Addr(0), "memory", "used_memory"); used > limit || used < limit*9/10 {
			return fmt.Errorf("%d bytes are used", used)
		}
		return nil
	})
}

// TestEvictionCountsIndexedWords halves the limit of a cache whose memory is mostly unique tags.
func TestEvictionCountsIndexedWords(t *testing.T) {
	c := e2e.StartStandalone(t, "--maxmemory-policy", "allkeys-lru")
	e2e.Must(t, c.Divide(t.Context(), 4))
	used := func() int64 { return e2e.InfoNumber(t, c.Addr(0), "memory", "used_memory") }
	expectSteps(t, e2e.DialNode(t, c, 0), [][2]string{{"FT.CREATE i SCHEMA t TAG", "OK"}})
	e2e.Pipelined(t, c.Addr(0), 3000, func(i int) []string {
		return []string{"HSET", fmt.Sprint(i), "t", strings.ReplaceAll("a#,b#,c#,d#,e#,f#,g#,h#,i#,j#", "#", fmt.Sprint(i))}
	})
	limit := used() / 2
	e2e.Text(t, c.Addr(0), "CONFIG", "SET", "maxmemory", fmt.Sprint(limit))
	e2e.Eventually(t, "eviction has freed just enough", func() error {
		if now := used(); now > limit || now < limit*9/10 {
			return fmt.Errorf("%d of %d bytes are used", now, limit)
		}
		return nil
	})
}

func TestGraphSurvivesRestart(t *testing.T) {
	c := e2e.StartStandalone(t)
	expectSteps(t, e2e.DialNode(t, c, 0), [][2]string{{"FT.CREATE i SCHEMA v VECTOR HNSW 6 TYPE UINT8 DIM 4 DISTANCE_METRIC L2", "OK"}})
	e2e.Pipelined(t, c.Addr(0), 3000, func(i int) []string { return []string{"HSET", fmt.Sprint(i), "v", fmt.Sprintf("%04d", i)} })
	awaitLinked := func(logged string) {
		e2e.Eventually(t, "all vectors are linked", func() error {
			info, err := e2e.Ask(c.Addr(0), "FT.INFO", "i")
			if !strings.Contains(oneLine(info), "percent_indexed 1 pending_vectors 0") || !regexp.MustCompile(logged).MatchString(c.LogTails(30)) {
				return fmt.Errorf("%s, %v\n%s", oneLine(info), err, c.LogTails(30))
			}
			return nil
		})
		nearest := e2e.Reply(t, c.Addr(0), "FT.SEARCH", "i", "*=>[KNN 1 @v $q]", "PARAMS", "2", "q", "1234", "NOCONTENT", "DIALECT", "2")
		if got := oneLine(nearest); got != "[1 1234]" {
			t.Errorf("got %s", got)
		}
	}
	files := func() (found []string) {
		_ = filepath.WalkDir(c.Node(0).Dir(), func(path string, _ os.DirEntry, _ error) error {
			if filepath.Ext(path) == ".hnsw" {
				found = append(found, path)
			}
			return nil
		})
		return found
	}
	awaitLinked("")
	e2e.Must(t, c.Terminate(0))
	e2e.Must(t, c.Restart(0))
	awaitLinked(`loaded vector graph.*vectors=3000 pending=0`)

	e2e.Must(t, c.Kill(0))
	e2e.Must(t, os.Truncate(files()[0], 1000))
	e2e.Must(t, c.Restart(0))
	awaitLinked("cannot load vector graph")

	expectRaw(t, e2e.DialNode(t, c, 0), "+OK\r\n", "FT.DROPINDEX", "i")
	e2e.Eventually(t, "the file is deleted", func() error {
		if left := files(); left != nil {
			return fmt.Errorf("%s exists", left)
		}
		return nil
	})
}
