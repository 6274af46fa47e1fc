package plain

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// With four shards, the tags a, b and c are in different ones. The set v{a} starts with the element
// "x,y" at (x, y, 30) for all x below 40 and y below 50.
var vectorSetSteps = [][2]string{
	{"TYPE v{a}", "vectorset"}, {"VCARD v{a}", "2000"}, {"VSIM v{a} VALUES 3 7 9 30 COUNT 1", "[7,9]"},
	{`VADD v{a} VALUES 3 7.1 9 30 new NOQUANT SETATTR {"year":1999}`, "1"},
	{"VSIM v{a} ELE new COUNT 2", "[new 7,9]"}, {"VSIM v{a} ELE 39,49 FILTER .year<2000", "[new]"},
	{"COPY v{a} copy{a}", "1"}, {"VREM v{a} 7,9", "1"}, {"VSIM v{a} ELE new COUNT 2", "[new 8,9]"},
	{"VSIM copy{a} ELE new COUNT 2", "[new 7,9]"},
	{"RENAME copy{a} v{b}", "OK"}, {"VSIM v{b} ELE new COUNT 2", "[new 7,9]"}, {"VSIM copy{a} ELE new", "[]"},
	{"MULTI", "OK"}, {"VREM v{a} 8,9", "QUEUED"}, {"VSIM v{a} VALUES 3 7.8 9 30 COUNT 1 EF 1", "QUEUED"}, {"EXEC", "[1 [new]]"},
	{"MULTI", "OK"}, {"VSIM v{a} ELE new COUNT 1", "QUEUED"}, {"EXEC", "[[new]]"},
	// The undeclared key makes a shard roll the script back and run it again.
	{"EVAL return{redis.call('VREM',KEYS[1],'1,1'),redis.call('INCR','n{c}')} 1 v{a}", "[1 1]"},
	{"EVAL return(redis.call('SET','n{a}',#redis.call('VINFO',KEYS[1]))) 1 v{a}", "OK"}, {"GET n{a}", "18"},
	{"PEXPIREAT v{a} 1", "1"}, {"VADD v{a} VALUES 2 1 1 only", "1"}, {"VSIM v{a} VALUES 2 7 9", "[only]"},
}

func TestVectorSets(t *testing.T) {
	onPlainProcesses(t, func(t *testing.T, c *harness.Cluster, node, other int) {
		conn := e2e.DialNode(t, c, node)
		e2e.Pipelined(t, c.Addr(node), 2000, func(i int) []string {
			return strings.Fields(fmt.Sprintf("VADD v{a} VALUES 3 %d %d 30 %[1]d,%[2]d NOQUANT EF 40", i/50, i%50))
		})
		awaitLinked(t, conn, "v{a}")
		for i := range vectorSetSteps {
			expectSteps(t, conn, vectorSetSteps[i:i+1])
		}

		conn = e2e.DialNode(t, c, other)
		expectRaw(t, conn, "+OK\r\n", "RESTORE", "v{c}", "0", string(e2e.Do(t, conn, "DUMP", "v{b}").Str))
		awaitLinked(t, conn, "v{c}")
		expectSteps(t, conn, [][2]string{
			{"VSIM v{c} ELE new COUNT 2", "[new 7,9]"}, {"VSIM v{b} ELE 3,4 COUNT 1", "[3,4]"}, {"VLINKS v{c} new", "[[7,9 8,9 "},
			{"VREM v{c} 7,9", "1"}, {"VSIM v{c} ELE new COUNT 2", "[new 8,9]"}, {"DEL v{c}", "1"}, {"VSIM v{c} ELE new", "[]"},
		})
	})
}

func awaitLinked(t *testing.T, conn *wire.Conn, key string) {
	t.Helper()
	e2e.Eventually(t, "all vectors are linked", func() error {
		if info := oneLine(e2e.Do(t, conn, "VINFO", key)); !strings.HasSuffix(info, "hnsw-pending 0]") {
			return fmt.Errorf("VINFO replies %s", info)
		}
		return nil
	})
}

func TestVectorSetGraphSurvivesRestart(t *testing.T) {
	c := e2e.StartStandalone(t)
	e2e.Pipelined(t, c.Addr(0), 3000, func(i int) []string {
		return strings.Fields(fmt.Sprintf("VADD v VALUES 3 %d %d 30 %[1]d,%[2]d NOQUANT EF 40", i/50, i%50))
	})
	expectLinked := func(key, logged string) {
		t.Helper()
		e2e.Eventually(t, logged, func() error {
			if !regexp.MustCompile(logged).MatchString(c.LogTails(30)) {
				return errors.New(c.LogTails(30))
			}
			return nil
		})
		conn := e2e.DialNode(t, c, 0)
		awaitLinked(t, conn, key)
		expectSteps(t, conn, [][2]string{{"VSIM " + key + " VALUES 3 7 9 30 COUNT 1", "[7,9]"}})
	}
	expectLinked("v", "")
	e2e.Must(t, c.Terminate(0))
	e2e.Must(t, c.Restart(0))
	expectLinked("v", "loaded vector graph.*vectors=3000 pending=0")

	expectSteps(t, e2e.DialNode(t, c, 0), [][2]string{{"RENAME v w", "OK"}, {"VADD w VALUES 3 1 1 0 new NOQUANT", "1"}, {"SAVE", "OK"}})
	e2e.Must(t, c.Kill(0))
	e2e.Must(t, c.Restart(0))
	expectLinked("w", "loaded vector graph.*vectors=3001 pending=[01]\\b")

	e2e.Must(t, c.Terminate(0))
	files, err := filepath.Glob(filepath.Join(c.Node(0).Dir(), "*", "vector-sets", "*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got %v, %v, want one file", files, err)
	}
	e2e.Must(t, os.Truncate(files[0], 1000))
	e2e.Must(t, c.Restart(0))
	expectLinked("w", "cannot load vector graph")
}

// TestOnlyUnstoredSearchesUseTheGraph tells a scan from a search by the errors of a poor graph.
func TestOnlyUnstoredSearchesUseTheGraph(t *testing.T) {
	onPlainProcesses(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn, random := e2e.DialNode(t, c, node), e2e.NewRand(t)
		point := func() []string { return strings.Fields("VALUES 32 " + strings.Trim(fmt.Sprint(random.Perm(32)), "[]")) }
		e2e.Pipelined(t, c.Addr(node), 2000, func(i int) []string {
			return slices.Concat([]string{"VADD", "v{a}"}, point(), []string{fmt.Sprint("e", i), "M", "4", "EF", "4"})
		})
		awaitLinked(t, conn, "v{a}")
		const read, write = "return(redis.call(unpack(ARGV))) 1 v{a}", "redis.call('INCR','n{a}')"
		for form, wantExact := range map[string]bool{
			"EVAL_RO " + read + " @": false, "MULTI;INCR n{a};@;EXEC": false,
			"EVAL " + write + read + " @": true, "ONCE # MULTI;INCR n{a};EVAL_RO " + read + " @;EXEC": true,
			"ONCE # MULTI;INCR n{a};@;EXEC": true, "ONCE # MULTI;INCR n{b};@;EXEC": true,
		} {
			exact := true
			for range 5 {
				search, reply := "VSIM v{a} "+strings.Join(point(), " ")+" EF 1", ""
				for step := range strings.SplitSeq(strings.NewReplacer("@", search, "#", fmt.Sprint(random.Int())).Replace(form), ";") {
					reply = oneLine(e2e.Do(t, conn, strings.Fields(step)...))
				}
				if !strings.Contains(reply, "[e") {
					t.Fatalf("%s: %s", form, reply)
				}
				exact = exact && strings.Contains(reply, oneLine(e2e.Do(t, conn, strings.Fields(search+" TRUTH")...)))
			}
			if exact != wantExact {
				t.Errorf("%s: the results are exact: %v", form, exact)
			}
		}
	})
}
