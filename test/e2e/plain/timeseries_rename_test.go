package plain

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

var ruleAcrossShards = [][2]string{
	{"TS.ADD k{a} 0 1", "0"}, {"TS.CREATE sum{b} LABELS t sum", "OK"}, {"TS.CREATERULE k{a} sum{b} AGGREGATION sum 2", "OK"},
}

// renameRound renames both keys of ruleAcrossShards in several ways, and adds the nth sample.
func renameRound(n int) [][2]string {
	latest := fmt.Sprintf("[[sum{c} [] [%d %d]]]", n-n%2, 1+n%2)
	return [][2]string{
		{"RENAME k{a} l{a}", "OK"}, {fmt.Sprint("TS.ADD l{a} ", n, " 1"), fmt.Sprint(n)},
		{"RENAMENX sum{b} sum{c}", "1"}, {"TS.MGET LATEST FILTER t=sum", latest},
		{"MULTI", "OK"}, {"TS.MGET LATEST FILTER t=sum", "QUEUED"}, {"EXEC", "[" + latest},
		{"MULTI", "OK"}, {"INCR n{d}", "QUEUED"}, {"EXISTS sum{c}", "QUEUED"}, {"RENAME l{a} k{d}", "QUEUED"},
		{"EXEC", fmt.Sprintf("[%d 1 OK]", n)},
		{"EVAL return(redis.call('rename','sum{c}','sum{b}')) 0", "OK"}, {fmt.Sprint("ONCE id", n, " RENAME k{d} k{a}"), "OK"},
	}
}

func TestRenameKeepsRule(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn := e2e.DialNode(t, c, node)
		expectSteps(t, conn, ruleAcrossShards)
		for n := range 4 {
			expectSteps(t, conn, renameRound(n+1))
		}
		expectSteps(t, conn, [][2]string{
			{"TS.RANGE sum{b} - +", "[[0 2] [2 2]]"}, // DEL alone would not transfer the value.
			{"MULTI", "OK"}, {"DEL sum{b}", "QUEUED"}, {"RENAME k{a} k{d}", "QUEUED"}, {"EXEC", "[1 OK]"},
		})
	})
}

func TestRenameKeepsRuleDuringMigration(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startPlainShards(t, 1)
		conn, divided := e2e.DialNode(t, c, 1), make(chan error, 1)
		expectSteps(t, conn, ruleAcrossShards)
		go func() { divided <- c.Divide(t.Context(), 3) }()
		for n, after := 1, 0; after < 3 && !t.Failed(); n, after = n+1, after+len(divided) {
			expectSteps(t, conn, renameRound(n))
		}
		e2e.Must(t, <-divided)
		e2e.AwaitEqualReplicas(t, c)
	})
}

func TestRenameKeepsRuleInOneSlot(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t, "--quorate-cross-slot", "yes")
		expectSteps(t, e2e.DialNode(t, c, 0), [][2]string{
			{"MULTI", "OK"}, {"TS.CREATE k{b}", "QUEUED"}, {"TS.CREATE sum{b}", "QUEUED"},
			{"TS.CREATERULE k{b} sum{b} AGGREGATION sum 2", "QUEUED"}, {"RENAME k{b} l{b}", "QUEUED"}, {"EXEC", "[OK OK OK OK]"},
			{"RENAME l{b} k{a}", "CROSSSLOT the source and destination"},
		})
	})
}
