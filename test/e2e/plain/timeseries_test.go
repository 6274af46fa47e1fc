package plain

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// With four shards, the tags a, b, c and d are in different ones.
var seriesSetup = [][2]string{
	{"TS.CREATE k{a} LABELS t raw room x", "OK"}, {"TS.CREATE k{b} LABELS t raw room y", "OK"},
	{"TS.CREATE sum{a} LABELS t sum", "OK"}, {"TS.CREATE sum{b} LABELS t sum", "OK"},
	{"TS.CREATERULE k{a} sum{a} AGGREGATION sum 10", "OK"}, {"TS.CREATERULE k{b} sum{b} AGGREGATION sum 10", "OK"},
	{"TS.MADD k{a} 1 1 k{b} 1 2 k{a} 11 3 k{b} 11 4", "[1 1 11 11]"},
}

var seriesQueries = [][2]string{
	{"TS.QUERYINDEX t=(raw,sum) room!=y", "[k{a} sum{a} sum{b}]"}, {"TS.QUERYINDEX t!=raw", "ERR TSDB: please provide"},
	{"TS.MGET FILTER t=sum", "[[sum{a} [] [0 1]] [sum{b} [] [0 2]]]"},
	{"TS.MGET LATEST SELECTED_LABELS room FILTER t=sum", "[[sum{a} [[room nil]] [10 3]] [sum{b} [[room nil]] [10 4]]]"},
	// Grafana sends a bucket size even without AGGREGATION.
	{"TS.MRANGE 0 5 0 WITHLABELS FILTER room=x", "[[k{a} [[t raw] [room x]] [[1 1]]]]"},
	{"TS.MREVRANGE - + COUNT 1 FILTER room=x", "[[k{a} [] [[11 3]]]]"},
	{
		"TS.MRANGE 0 99 AGGREGATION avg 10 WITHLABELS FILTER t=raw GROUPBY t REDUCE sum",
		"[[t=raw [[t raw] [__reducer__ sum] [__source__ k{a},k{b}]] [[0 3] [10 7]]]]",
	},
}

var seriesChanges = [][2]string{
	// A transaction that lacks a destination is rolled back, and then takes effect once.
	{"MULTI", "OK"}, {"INCR n{c}", "QUEUED"}, {"TS.INCRBY k{a} 1 TIMESTAMP 21", "QUEUED"},
	{"TS.INCRBY k{b} 1 TIMESTAMP 21", "QUEUED"}, {"EXEC", "[1 21 21]"},
	// EXISTS alone would not transfer the values of the destinations.
	{"MULTI", "OK"}, {"EXISTS sum{a} sum{b}", "QUEUED"}, {"TS.MADD k{a} 31 1 k{b} 31 1", "QUEUED"}, {"EXEC", "[2 [31 31]]"},
	{"EVAL return(redis.call('ts.madd','k{a}',41,2,'k{b}',41,2)) 1 n{c}", "[41 41]"},
	{"ONCE id TS.MADD k{a} 51 7 k{b} 51 8", "[51 51]"},
	{"TS.RANGE sum{a} - +", "[[0 1] [10 3] [20 4] [30 1] [40 2]]"}, {"TS.RANGE sum{b} - +", "[[0 2] [10 4] [20 5] [30 1] [40 2]]"},
	{"MULTI", "OK"}, {"TS.GET sum{a} LATEST", "QUEUED"}, {"TS.GET sum{b} LATEST", "QUEUED"}, {"EXEC", "[[50 7] [50 8]]"},
	{"WATCH sum{a}", "OK"}, {"TS.ADD k{a} 61 1", "61"}, {"MULTI", "OK"}, {"INCR n{c}", "QUEUED"}, {"EXEC", "nil"},

	{"MOVE k{a} 1", "ERR TSDB: a series with a compaction rule"}, {"COPY k{a} k{c}", "1"}, {"RENAME k{c} k{d}", "OK"},
	{"TS.QUERYINDEX room=x", "[k{a} k{d}]"}, {"PEXPIRE k{d} 1", "1"}, {"DEBUG SLEEP 0.01", "OK"},
	{"TS.QUERYINDEX room=x", "[k{a}]"}, {"SELECT 1", "OK"}, {"TS.QUERYINDEX room=x", "[]"}, {"SELECT 0", "OK"},
	{"MULTI", "OK"}, {"TS.QUERYINDEX room=y", "QUEUED"}, {"TS.GET k{a}", "QUEUED"}, {"EXEC", "[[k{b}] [61 1]]"},
	{"MULTI", "OK"}, {"TS.QUERYINDEX room=y", "QUEUED"}, {"TS.GET sum{a} LATEST", "QUEUED"},
	{"TS.GET sum{b} LATEST", "QUEUED"}, {"EXEC", "[[k{b}] [60 1] [50 8]]"},

	{"ACL SETUSER narrow on >password +@timeseries ~k{a} %W~k{b}", "OK"}, {"AUTH narrow password", "OK"},
	{"TS.QUERYINDEX t=raw", "[k{a}]"}, {"TS.MGET FILTER t=raw", "NOPERM"}, {"TS.MGET FILTER room=x", "[[k{a}"},
	{"TS.DELETERULE k{a} sum{a}", "NOPERM"}, {"TS.MADD k{a} 71 1 k{b} 71 1", "[71 71]"}, {"RESET", "RESET"},
	{"TS.MGET FILTER t=sum", "[[sum{a} [] [60 1]] [sum{b} [] [50 8]]]"}, {"FLUSHALL", "OK"}, {"TS.QUERYINDEX t=raw", "[]"},
}

func TestTimeSeriesSessions(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, other int) {
		conn := e2e.DialNode(t, c, node)
		expectSteps(t, conn, seriesSetup)
		expectSteps(t, e2e.DialNode(t, c, other), seriesQueries)
		expectSteps(t, conn, seriesChanges)
	})
}

func TestTimeSeriesSurviveReload(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		conn := e2e.DialNode(t, e2e.StartStandalone(t, "--enable-debug-command", "yes"), 0)
		expectSteps(t, conn, seriesSetup)
		expectSteps(t, conn, [][2]string{{"DEBUG RELOAD", "OK"}})
		expectSteps(t, conn, seriesQueries)
	})
}

func TestTimeSeriesInClusterMode(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t, "--quorate-cross-slot", "yes")
		for _, step := range seriesSetup {
			if got := oneLine(e2e.OnCluster(t, c.Addr(0), strings.Fields(step[0])...)); got != step[1] {
				t.Fatalf("%s: got %q, want %q", step[0], got, step[1])
			}
		}
		for _, conn := range e2e.DialAll(t, c) {
			expectSteps(t, conn, seriesQueries)
		}
		expectSteps(t, e2e.DialNode(t, c, 0), [][2]string{{"TS.CREATERULE k{a} k{b} AGGREGATION sum 1", "CROSSSLOT"}})
	})
}

// TestTimeSeriesDuringMigration also separates sources from their destinations.
func TestTimeSeriesDuringMigration(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startPlainShards(t, 1)
		conn, tags := e2e.DialNode(t, c, 1), []string{"{a}", "{b}", "{c}", "{d}"}
		for _, tag := range tags {
			expectSteps(t, conn, [][2]string{
				{"TS.ADD k" + tag + " 0 1 LABELS t raw", "0"}, {"TS.CREATE {a}sum" + tag + " LABELS t sum", "OK"},
				{"TS.CREATERULE k" + tag + " {a}sum" + tag + " AGGREGATION count 2", "OK"},
				{"TS.CREATE m" + tag + " LABELS t batch", "OK"}, {"TS.CREATE {b}all" + tag, "OK"},
				{"TS.CREATERULE m" + tag + " {b}all" + tag + " AGGREGATION count 1", "OK"},
			})
		}
		divided := make(chan error, 1)
		go func() { divided <- c.Divide(t.Context(), 3) }()
		const total = "TS.MRANGE - + AGGREGATION %s 1000000000 FILTER t=%s GROUPBY t REDUCE sum"
		n := 0
		for after := 0; after < 3 && !t.Failed(); after += len(divided) {
			var steps [][2]string
			for range 4 {
				n++
				for _, tag := range tags { // TS.INCRBY fails if the pipeline is reordered.
					steps = append(steps, [2]string{fmt.Sprint("TS.INCRBY k", tag, " 1 TIMESTAMP ", n), fmt.Sprint(n)})
				}
			}
			expectSteps(t, conn, append(steps, // A repeated sample would be refused as a duplicate.
				[2]string{fmt.Sprintf("TS.MADD m{a} %[1]d 1 m{b} %[1]d 1 m{c} %[1]d 1 m{d} %[1]d 1", n), fmt.Sprint([]int{n, n, n, n})},
				[2]string{fmt.Sprintf(total, "sum", "batch"), fmt.Sprintf("[[t=batch [] [[0 %d]]]]", n)},
				[2]string{strings.Replace(fmt.Sprintf(total, "sum", "sum"), "+", "+ LATEST", 1), fmt.Sprintf("[[t=sum [] [[0 %d]]]]", 4*(n+1))},
				[2]string{fmt.Sprintf(total, "last", "raw"), fmt.Sprintf("[[t=raw [] [[0 %d]]]]", 4*(n+1))},
				[2]string{fmt.Sprintf(total, "sum", "sum"), fmt.Sprintf("[[t=sum [] [[0 %d]]]]", 4*n)}))
		}
		e2e.Must(t, <-divided)
		expectSteps(t, conn, [][2]string{
			{"TS.GET {a}sum{b} LATEST", fmt.Sprintf("[%d 1]", n)}, {"TS.INFO k{b}", fmt.Sprint("[totalSamples ", n+1)},
			{"TS.INFO {b}all{a}", fmt.Sprint("[totalSamples ", n/4-1, " ")},
			{"TS.DELETERULE k{b} {a}sum{b}", "OK"},
			{"TS.CREATERULE k{b} {a}sum{b} AGGREGATION count 2", "OK"},
		})
		e2e.AwaitEqualReplicas(t, c)
	})
}

func TestBatchAcrossShardsTransfersNoSeries(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const samples = 10_000
		c := startPlainShards(t, 3)
		conn := e2e.DialNode(t, c, 1)
		for _, key := range []string{"a", "b", "c"} {
			e2e.Pipelined(t, c.Addr(1), samples, func(i int) []string {
				return []string{"TS.ADD", key, strconv.Itoa(i), "1", "ENCODING", "UNCOMPRESSED"}
			})
		}
		logBytes := func() (total int) {
			e2e.AwaitEqualReplicas(t, c)
			groups, err := e2e.GroupInfo(c.Addr(1))
			e2e.Must(t, err)
			for _, g := range groups {
				n, err := strconv.Atoi(g["log_bytes"])
				e2e.Must(t, err)
				total += n
			}
			return total
		}
		before := logBytes()
		expectSteps(t, conn, [][2]string{
			{"TS.MADD a 50000 1 b 50001 2 c 50002 3 a 50003 4", "[50000 50001 50002 50003]"},
			{"TS.GET a", "[50003 4]"}, {"TS.GET b", "[50001 2]"},
			{"TS.MADD a 60000 1 {b}missing 1 1 a 60001 1", "[60000 ERR TSDB: the key is not a TSDB key 60001]"},
		})
		if grown := logBytes() - before; grown <= 0 || grown > samples {
			t.Errorf("the logs have grown by %d bytes", grown)
		}
		expectSteps(t, conn, [][2]string{{"TS.MADD a 1 1 b 1", "ERR wrong number of arguments"}})
	})
}

func TestCrossSlotRuleRestoredIntoCluster(t *testing.T) {
	plain, c := e2e.StartStandalone(t), e2e.StartCluster(t)
	source, backup := e2e.DialNode(t, plain, 0), filepath.Join(t.TempDir(), "backup")
	expectSteps(t, source, [][2]string{{"TS.ADD a 1 1", "1"}, {"TS.CREATE b", "OK"}, {"TS.CREATERULE a b AGGREGATION sum 10", "OK"}})
	expect := func(want string, args ...string) {
		t.Helper()
		if got := oneLine(e2e.OnCluster(t, c.Addr(0), args...)); !strings.HasPrefix(got, want) {
			t.Fatalf("%s: got %q, want %q", args[0], got, want)
		}
	}
	e2e.MustRun(t, []string{"backup", "--from", plain.Addr(0), "--to", backup})
	binary, err := harness.Binary()
	e2e.Must(t, err)
	out, err := e2e.RunTool("", binary, "restore", "--from", backup, "--to", c.Addr(0), "--verify")
	if e2e.Must(t, err); strings.Count(out, `warning: the compaction rule from "a" to "b"`) != 2 {
		t.Errorf("both the restore and its verification must warn:\n%s", out)
	}
	e2e.Eventually(t, "the primary explains the failure", func() error {
		var replies []string
		for node := range 3 {
			reply, err := e2e.Ask(c.Addr(node), "TS.ADD", "a", "11", "1")
			replies = append(replies, fmt.Sprint(oneLine(reply), err))
		}
		if all := strings.Join(replies, "\n"); !strings.Contains(all, `a compaction rule links this series to "b"`) {
			return errors.New(all)
		}
		return nil
	})
	expect("OK", "CONFIG", "SET", "quorate-cross-slot", "yes")
	expect("OK", "TS.DELETERULE", "a", "b")
	expect("11", "TS.ADD", "a", "11", "1")
}

func TestScriptAppendsToLargeSeries(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const script = "for i = 1, 100000 do redis.call('TS.ADD', KEYS[1], i, 1, 'ENCODING', 'UNCOMPRESSED') end return 1"
		expectRaw(t, e2e.DialNode(t, e2e.StartStandalone(t), 0), ":1\r\n", "EVAL", script, "1", "k")
	})
}

const labelScript = "return(redis.call('ts.mget','FILTER','room=x')) "

var labelsOnOneShard = [][2]string{
	{"EVAL_RO " + labelScript + "0", "[[k{a} [] [11 3]]]"}, {"ONCE id EVAL " + labelScript + "1 n", "[[k{a} [] [11 3]]]"},
	{"EVAL redis.call('ts.create','new','LABELS','t','raw');" +
		"return(redis.call('rpush','found',unpack(redis.call('ts.queryindex','t=raw')))) 0", "3"},
	{"LRANGE found 0 -1", "[k{a} k{b} new]"},
	{"MULTI", "OK"}, {"TS.QUERYINDEX t=raw", "QUEUED"}, {"DEL new k{b}", "QUEUED"}, {"TS.ADD k{a} 12 1", "QUEUED"},
	{"TS.MRANGE 12 + FILTER t=raw", "QUEUED"}, {"EXEC", "[[k{a} k{b} new] 2 12 [[k{a} [] [[12 1]]]]]"},
	{"WATCH n", "OK"}, {"INCR n", "1"}, {"MULTI", "OK"}, {"TS.QUERYINDEX t=raw", "QUEUED"}, {"INCR n", "QUEUED"}, {"EXEC", "nil"},

	{"ACL SETUSER narrow on >password +@all ~sum{a} ~n", "OK"}, {"AUTH narrow password", "OK"},
	{"EVAL " + labelScript + "0", "NOPERM"},
	{"EVAL return(redis.call('incrby','n',#redis.call('ts.queryindex','t=sum'))) 0", "2"},
	{"MULTI", "OK"}, {"INCR n", "QUEUED"}, {"TS.QUERYINDEX t=sum", "QUEUED"}, {"TS.MGET FILTER t=sum", "QUEUED"},
	{"EXEC", "[3 [sum{a}] NOPERM"},
}

var labelsOnSeveralShards = [][2]string{
	{"EVAL_RO " + labelScript + "2 a b", "ERR This Redis command is not allowed from script on a server with several shards"},
	{"EVAL " + labelScript + "0", "ERR This Redis command is not allowed from script on a server with several shards"},
	{"MULTI", "OK"}, {"TS.QUERYINDEX room=y", "QUEUED"}, {"DEL k{a}", "QUEUED"},
	{"EXEC", "EXECABORT Transaction discarded because TS.QUERYINDEX cannot"}, {"EXISTS k{a}", "1"},
}

func TestLabelQueriesBesideWrites(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, other int) {
		conn, steps := e2e.DialNode(t, c, node), labelsOnOneShard
		if strings.HasSuffix(t.Name(), "shards") {
			steps = labelsOnSeveralShards
		}
		expectSteps(t, conn, seriesSetup)
		if expectSteps(t, conn, steps); node == other { // A node does not log the denials of forwarded commands.
			expectSteps(t, conn, [][2]string{{"ACL LOG 1", "[[count 1 reason key context multi object sum{b}"}})
		}
	})
}
